package bench_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/spec"
)

const deltaInterval = 25 * time.Millisecond

var (
	_          = registerGroup("events", measureEvents)
	eventsRole = registerRole("events", serveEvents)
)

// serveEvents serves the HTTP API. Its arguments are a database file and a model's URL.
func serveEvents(args []string) error {
	ctx := context.Background()
	store, err := sqlite.Open(ctx, args[0])
	if err != nil {
		return err
	}
	runtime, err := psych.New(psych.Options{
		Store: store, Model: psych.OpenAI(args[1], nil),
		Egress: egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true},
	})
	if err != nil {
		return err
	}
	version, err := psych.ParseSpec("chat.yaml", []byte("{name: chat, model: m}"))
	if err != nil {
		return err
	}
	server, err := httpapi.New(httpapi.Options{
		Runtime: runtime, Access: access.Known{"token": {Scope: psych.Scope{Tenant: "acme", Principal: "ann"}}}, Burst: 1000,
		Specs: func() map[string]spec.Version { return map[string]spec.Version{"chat": version} },
	}).Listen(ctx, httpapi.Listening{Address: "127.0.0.1:0"})
	if err != nil {
		return err
	}
	go runtime.Serve(ctx)
	fmt.Println(server.Address())
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// measureEvents times each text delta from the model's write to the client's read. The text of a delta is the
// time at which it was sent. The model and the clients run in this process, so they share a monotonic clock.
func measureEvents(t testing.TB, e effort) []row {
	streams, deltas := sized(4, 200), sized(4, 160)
	e.rounds = sized(1, 3)
	medians := e.alternateAll(func() []float64 {
		all, cpu := deltaLatencies(t, streams, deltas)
		return []float64{all[len(all)*99/100], all[len(all)/2], float64(cpu.Microseconds()) / float64(len(all))}
	})[0]
	return []row{atMost(fmt.Sprintf("Text delta from model to client, p99, %d Runs with one stream each", streams), medians[0], 20, "ms").
		with("p50 %.2f ms; %d deltas per second and Run; %.0f µs of server CPU per delta; one node, SQLite", medians[1], time.Second/deltaInterval, medians[2])}
}

// deltaLatencies returns the sorted latencies of one round, in milliseconds, and the server's CPU time.
func deltaLatencies(t testing.TB, streams, deltas int) ([]float64, time.Duration) {
	epoch := time.Now()
	model := httptest.NewServer(timestampModel(epoch, streams, deltas))
	t.Cleanup(model.Close)
	server := startRole(t, eventsRole, filepath.Join(t.TempDir(), "events.db"), model.URL)
	address := server.readLine(t)
	latencies := make([][]float64, streams)
	var clients sync.WaitGroup
	for i := range streams {
		clients.Go(func() {
			var err error
			if latencies[i], err = readTimestamps(address, epoch); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
	all := slices.Concat(latencies...)
	if len(all) != streams*deltas {
		t.Fatalf("received %d deltas, want %d", len(all), streams*deltas)
	}
	slices.Sort(all)
	return all, server.cpu(t)
}

// timestampModel returns a model endpoint that streams timestamps as text deltas. It starts responding only
// after the requests for all streams have arrived.
func timestampModel(epoch time.Time, streams, deltas int) http.HandlerFunc {
	var arrived atomic.Int64
	start := make(chan struct{})
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if arrived.Add(1) == int64(streams) {
			close(start)
		}
		select {
		case <-start:
		case <-r.Context().Done():
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		time.Sleep(rand.N(deltaInterval))
		ticks := time.Tick(deltaInterval)
		for range deltas {
			fmt.Fprintf(w, `data: {"choices":[{"index":0,"delta":{"content":"%d "}}]}`+"\n\n", time.Since(epoch))
			w.(http.Flusher).Flush()
			<-ticks
		}
		fmt.Fprint(w, `data: {"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}`+"\n\ndata: [DONE]\n\n")
	}
}

// readTimestamps streams one Run and checks that its deltas add up to its result.
func readTimestamps(address string, epoch time.Time) (latencies []float64, err error) {
	request, _ := http.NewRequest("POST", "http://"+address+"/v1/runs", strings.NewReader(`{"spec":"chat","input":"go","stream":true}`))
	request.Header = http.Header{"Authorization": {"Bearer token"}, "Content-Type": {"application/json"}}
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	var text strings.Builder
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		now, event := time.Since(epoch), gjson.Parse(strings.TrimPrefix(lines.Text(), "data: "))
		switch kind, content := event.Get("type").Str, event.Get("text").Str; {
		case kind == "run_finished" && content == text.String():
			return latencies, nil
		case kind == "text_delta":
			text.WriteString(content)
			for word := range strings.FieldsSeq(content) {
				sent, _ := strconv.ParseInt(word, 10, 64)
				latencies = append(latencies, (now-time.Duration(sent)).Seconds()*1000)
			}
		}
	}
	return nil, fmt.Errorf("%s: the stream did not end with the streamed text", response.Status)
}
