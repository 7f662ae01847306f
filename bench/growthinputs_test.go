package bench_test

import (
	"bytes"
	"fmt"
	"image"
	"image/jpeg"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var (
	_ = registerGrowth("brackets", measureBrackets)
	_ = registerGrowth("images", measureImages)
)

func measureBrackets(t testing.TB, e effort) []row {
	allocatedMB := func(document string) float64 {
		data := []byte(document)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := spec.Parse("spec", data)
		runtime.ReadMemStats(&after)
		if err == nil {
			t.Fatal("the Spec was accepted")
		}
		return float64(after.TotalAlloc-before.TotalAlloc) / 1e6
	}
	large, small := e.alternate(
		func() float64 { return allocatedMB(strings.Repeat("[", 1_000_000)) },
		func() float64 { return allocatedMB(strings.Repeat("[", 10_000)) })
	return []row{atMost("Memory allocated to reject a Spec of 1 MB of `[`, against 10 KB", large/small, 5, times).with("%.1f MB against %.1f", large, small)}
}

// measureImages compares two chats with the same photos. Those of the longer one must be scaled, because it has more than 20.
func measureImages(t testing.TB, e effort) []row {
	e.rounds = min(e.rounds, 3)
	endpoint := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, `data: {"choices":[{"delta":{"content":"Seen."},"finish_reason":"stop"}]}`+"\n\ndata: [DONE]\n\n")
	}))
	defer endpoint.Close()
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "journal.db"))
	must(t, err)
	defer store.Close()
	photos := make([]model.Part, 21)
	for i := range photos {
		photos[i] = newPhoto(t, i)
	}
	followUp := func(photos []model.Part) func() float64 {
		first, _ := runAfterRestart(t, store, endpoint.URL, psych.Attach(photos...))
		return func() float64 {
			_, used := runAfterRestart(t, store, endpoint.URL, psych.Following(first))
			return used
		}
	}
	scaled, whole := e.alternate(followUp(photos), followUp(photos[:20]))
	return []row{atMost("CPU of a message after a restart, in a chat with 21 large images, against 20", scaled/whole, 2, times).
		with("%.0f ms against %.0f", scaled, whole)}
}

// newPhoto returns a JPEG image of 12 megapixels, which differs for each seed.
func newPhoto(t testing.TB, seed int) model.Part {
	pixels := image.NewGray(image.Rect(0, 0, 4000, sized(16, 3000)))
	for i := range pixels.Pix {
		x := i % pixels.Stride
		y := i / pixels.Stride
		pixels.Pix[i] = byte(x/3 + y/5 + seed + x*y%7)
	}
	var data bytes.Buffer
	must(t, jpeg.Encode(&data, pixels, nil))
	return model.Part{Type: model.PartImage, MediaType: "image/jpeg", Data: data.Bytes()}
}

// runAfterRestart executes a Run in a new runtime, and returns its ID and its CPU time in ms.
func runAfterRestart(t testing.TB, store journal.Store, modelURL string, option psych.StartOption) (string, float64) {
	agents, err := psych.New(psych.Options{
		Store:  store,
		Model:  psych.OpenAI(modelURL, nil),
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
	})
	must(t, err)
	defer agents.Close(t.Context())
	version, err := spec.New(spec.Spec{Name: "bench", Model: spec.Model{Model: "none"}})
	must(t, err)
	before := ownCPUMS(t)
	run, err := agents.Start(t.Context(), psych.Scope{Tenant: "acme", Principal: "ann"}, version, "Look.", option)
	must(t, err)
	_, err = run.Wait(t.Context())
	must(t, err)
	return run.ID(), ownCPUMS(t) - before
}
