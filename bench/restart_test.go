package bench_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var _ = registerGroup("restart", measureRestart)

// restartFigures describes the time from a restart until every interrupted Run has sent its model request.
type restartFigures struct {
	duration, slowestChat, cpu time.Duration
	peakMB                     float64
}

func (f restartFigures) String() string {
	return fmt.Sprintf("slowest chat %.2f s; all Runs resumed in %.1f s, with %.1f s of CPU and at most %.0f MB",
		f.slowestChat.Seconds(), f.duration.Seconds(), f.cpu.Seconds(), f.peakMB)
}

// measureRestart restarts a server that executes many Runs of one tenant, while another tenant chats.
func measureRestart(tb testing.TB, _ effort) []row {
	t := tb.(*testing.T)
	t.Setenv("GOGC", "") // the server would inherit a setting that is meant for the compiler
	binary := runtimeBinary(t)
	database := startDatabase(t)
	var small, large restartFigures
	t.Run("small", func(t *testing.T) { small = restartWith(t, binary, database.Database(), 1) })
	t.Run("large", func(t *testing.T) { large = restartWith(t, binary, database.Database(), sized(20, 48_000)) })
	slowest := atMost("Another tenant's slowest chat while 500 Runs of a 1 MB Spec resume", large.slowestChat.Seconds(), 2, "s")
	return []row{slowest.with("1 MB Spec: %s<br>Small Spec: %s", large, small)}
}

// restartWith measures one restart. The Runs' Spec allows the given number of tools to a sub-agent, which is never called.
func restartWith(t *testing.T, binary, database string, tools int) (figures restartFigures) {
	runs := sized(3, 500)
	model := &restartModel{}
	endpoint := httptest.NewServer(model)
	t.Cleanup(endpoint.Close)
	tokens := fmt.Sprintf("- {sha256: \"%x\", tenant: noisy, principal: ann, roles: [operator, admin]}\n", sha256.Sum256([]byte("psych_noisy"))) +
		fmt.Sprintf("- {sha256: \"%x\", tenant: quiet, principal: bob}\n", sha256.Sum256([]byte("psych_quiet")))
	config := fmt.Sprintf("store: %q\ntoken_store: memory\nmodel: {api: openai, base_url: %q}\nserve: {drain: 1s}\n", database, endpoint.URL)
	send := func(ctx context.Context, server hop, tenant, method, path, body string) ([]byte, error) {
		server.token = "psych_" + tenant
		return server.send(ctx, method, path, http.Header{"Content-Type": {"application/json"}}, body)
	}

	first := startServerFor(t, binary, tokens, config, "")
	_, err := send(t.Context(), *first, "noisy", http.MethodPut, "/v1/specs/long", specAllowing(t, tools, endpoint.URL+"/unused"))
	must(t, err)
	concurrently(t, 1, runs, func(ctx context.Context) error {
		_, err := send(ctx, *first, "noisy", http.MethodPost, "/v1/runs", `{"spec":"long","input":"`+interruptedInput+`"}`)
		return err
	})
	must(t, syscall.Kill(first.pid, syscall.SIGTERM))
	_, err = io.Copy(io.Discard, first.stdout) // until the process exits
	must(t, err)
	model.isRestarted.Store(true)

	second := startServerFor(t, binary, tokens, config, "")
	started := time.Now()
	for figures.slowestChat == 0 || model.resumed.Load() < int64(runs) {
		if time.Since(started) > testenv.HangTimeout {
			t.Fatalf("only %d of %d Runs have resumed", model.resumed.Load(), runs)
		}
		sent := time.Now()
		events, err := send(t.Context(), *second, "quiet", http.MethodPost, "/v1/runs", `{"spec":"dev","input":"Hello","stream":true}`)
		must(t, err)
		if !bytes.Contains(events, []byte(`"state":"completed"`)) {
			t.Fatalf("the other tenant's chat did not complete: %s", events)
		}
		figures.slowestChat = max(figures.slowestChat, time.Since(sent))
		time.Sleep(50 * time.Millisecond)
	}
	figures.duration = time.Since(started)
	figures.cpu = second.cpu(t)
	figures.peakMB = second.peakMB(t)
	return figures
}

// interruptedInput is the message of the Runs that the restart interrupts.
const interruptedInput = "Wait for the restart"

// restartModel holds the requests with interruptedInput until isRestarted is set, and responds to all others immediately.
type restartModel struct {
	isRestarted atomic.Bool
	// resumed counts the requests with interruptedInput since then.
	resumed atomic.Int64
}

func (m *restartModel) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // a truncated request has no effect
	if bytes.Contains(body, []byte(interruptedInput)) {
		if !m.isRestarted.Load() {
			<-r.Context().Done()
			return
		}
		m.resumed.Add(1)
	}
	chunks := newChunkWriter(w)
	chunks.delta(`"content":"Hello"`)
	chunks.finish("stop", len(body)/4)
}

// specAllowing returns the Spec "long", whose sub-agent has a server at url and the given number of names in allow.
func specAllowing(t testing.TB, tools int, url string) string {
	var own, public []string
	for i := range tools {
		own = append(own, fmt.Sprint("t", i))
		public = append(public, fmt.Sprint("s__t", i))
	}
	type object = map[string]any
	definition, err := json.Marshal(object{"name": "long", "model": "m", "agents": []object{{
		"name": "child", "description": "d", "allow": public,
		"spec": object{"model": "m", "mcp_servers": []object{{"name": "s", "url": url, "allow": own}}},
	}}})
	must(t, err)
	return string(definition)
}

// peakMB returns the highest resident set size that the process has had.
func (p *process) peakMB(t testing.TB) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid))
	must(t, err)
	_, after, _ := strings.Cut(string(status), "\nVmHWM:")
	var kilobytes float64
	_, err = fmt.Sscan(after, &kilobytes)
	must(t, err)
	return kilobytes / 1024
}
