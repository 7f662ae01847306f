package tenants_test

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// With stallBudget, one response of stallSize exceeds the memory for all data in flight before it stalls.
const stallBudget, stallSize = 2 << 20, 600 << 10

// stallingProxy returns the URL of a proxy for target that stops each response after limit bytes.
func stallingProxy(t testing.TB, target string, withLength bool, limit int) string {
	to, transport := memoryMust(url.Parse(target))(t), nettest.Transport(t)
	server := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent, _ := io.ReadAll(r.Body)
		request := r.Clone(r.Context())
		request.URL.Scheme, request.URL.Host, request.RequestURI, request.Body = to.Scheme, to.Host, "", io.NopCloser(bytes.NewReader(sent))
		response, err := transport.RoundTrip(request)
		if err != nil {
			return
		}
		defer response.Body.Close()
		var body io.Reader = response.Body
		maps.Copy(w.Header(), response.Header)
		if w.Header().Del("Content-Length"); withLength && response.Header.Get("Content-Type") == "application/json" {
			whole, _ := io.ReadAll(body)
			w.Header().Set("Content-Length", strconv.Itoa(len(whole)))
			body = bytes.NewReader(whole)
		}
		w.WriteHeader(response.StatusCode)
		// The target must not block in a write: it holds a mutex then, which would stop the virtual clock.
		chunks := make(chan []byte, 1024)
		go func() {
			defer close(chunks)
			for n, err := 0, error(nil); err == nil; {
				chunk := make([]byte, 16<<10)
				n, err = body.Read(chunk)
				chunks <- chunk[:n]
			}
		}()
		out, written := flushing{w}, 0
		_, _ = out.Write(nil)
		for chunk := range chunks {
			if written += len(chunk); written > limit {
				<-r.Context().Done()
				return
			}
			_, _ = out.Write(chunk)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL + to.Path
}

type flushing struct{ w http.ResponseWriter }

func (f flushing) Write(p []byte) (int, error) {
	n, _ := f.w.Write(p)
	return n, http.NewResponseController(f.w).Flush()
}

func TestBudget_StalledResultsDoNotKeepOtherTenantsWaiting(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]mcptest.Option{
		"JSON with a length": {mcptest.Modern()}, "chunked JSON": {mcptest.Modern()}, "event stream": {mcptest.Modern(), mcptest.EventStream()},
		"held open": {mcptest.Legacy("2025-11-25"), mcptest.EventStream()}, "HTTP+SSE": {mcptest.HTTPSSE()},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				var calls atomic.Int32
				server := mcptest.NewServer(t, append(options, mcptest.Tools(harness.Tool("large", func(mcptest.Call) mcptest.Result {
					calls.Add(1)
					return mcptest.Text(strings.Repeat("x", stallSize))
				})))...)
				stalling, healthy := harness.ServerSpec(server), harness.ServerSpec(server)
				healthy.URL = stallingProxy(t, healthy.URL, false, 2*stallSize)
				stalling.URL = stallingProxy(t, stalling.URL, name == "JSON with a length", stallSize*3/4)
				runtime := harness.Start(t, psych.Options{
					Store: harness.NewStore(t), MemoryBytes: stallBudget, MCP: &psych.MCP{CallTimeout: 40 * time.Second, Elicitation: true},
					Model: psych.UseModel(modelFunc(callThenRepeat)),
				})
				start := func(tenant string, server spec.Server) *psych.Run {
					return memoryMust(runtime.Start(t.Context(), messages.Scope{Tenant: tenant, Principal: "ann"}, harness.Agent(t, nil, server), "crm__large {}"))(t)
				}
				noisy := []*psych.Run{start("a", stalling), start("b", stalling), start("c", stalling)}
				time.Sleep(time.Second)
				if usage := runtime.Memory(); usage.Waiting == 0 {
					t.Fatalf("the stalled results do not fill the budget: %+v", usage)
				}
				began := time.Now()
				quiet := harness.Follow(t, start("quiet", healthy)).Finished["call1"]
				if took := time.Since(began); quiet.Outcome != journal.OutcomeOK || took > 4*time.Second {
					t.Errorf("the quiet tenant's call took %s: %s, %v", took, quiet.Outcome, quiet.Error)
				}
				for _, run := range noisy {
					var outcomes []journal.Outcome
					for record := range run.Records() {
						if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
							outcomes = append(outcomes, finished.Outcome)
						}
					}
					if len(outcomes) != 1 || outcomes[0] == journal.OutcomeOK {
						t.Errorf("a stalled call has the outcomes %v", outcomes)
					}
				}
				if calls.Load() != 4 {
					t.Errorf("the tool ran %d times, want 4", calls.Load())
				}
			})
		})
	}
}

func TestBudget_StalledModelResponseIsRetriedAfterTheWaitingOne(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var requests atomic.Int32
		endpoint := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprintf(flushing{w}, `data: {"choices":[{"index":0,"delta":{"content":%q}}]}`+"\n\n", strings.Repeat("x", stallSize))
			if requests.Add(1) == 1 {
				<-r.Context().Done()
				return
			}
			fmt.Fprint(w, `data: {"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}`+"\n\ndata: [DONE]\n\n")
		}))
		t.Cleanup(endpoint.Close)
		runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MemoryBytes: stallBudget, Model: psych.OpenAI(endpoint.URL+"/v1", nil)})
		noisy := memoryMust(runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), "hello"))(t)
		time.Sleep(time.Second)
		began := time.Now()
		quiet := memoryMust(memoryMust(runtime.Start(t.Context(), memoryGlobex, harness.Agent(t, nil), "hello"))(t).Wait(t.Context()))(t)
		if took := time.Since(began); len(quiet.Text) != stallSize || took < time.Second || took > 10*time.Second {
			t.Errorf("the quiet tenant got %d bytes after %s", len(quiet.Text), took)
		}
		if retried := memoryMust(noisy.Wait(t.Context()))(t); len(retried.Text) != stallSize {
			t.Errorf("the stalled Run got %d bytes", len(retried.Text))
		}
	})
}
