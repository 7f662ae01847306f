package bench_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/spec"
)

var (
	_            = registerGroup("adapters", measureAdapters)
	adaptersRole = registerRole("adapters", serveAdapters)
)

// adapterRoute is one way to start a Run and follow it to its end.
type adapterRoute struct {
	name, path string
	// body has the placeholder UNIQUE for a message or thread ID. completed appears in the response if the Run completes.
	body, completed string
}

// adapterRoutes starts with the baseline.
var adapterRoutes = []adapterRoute{
	{"events", "/v1/runs", `{"spec":"chat","input":"go","stream":true}`, `"state":"completed"`},
	{"OpenAI", "/v1/chat/completions", `{"model":"chat","stream":true,"messages":[{"role":"user","content":"go"}]}`, `"finish_reason":"stop"`},
	{"AG-UI", "/v1/specs/chat/ag-ui", `{"threadId":"UNIQUE","runId":"r","messages":[{"id":"m","role":"user","content":"go"}]}`, `"type":"success"`},
	{"AI SDK", "/v1/specs/chat/ai-sdk", `{"id":"UNIQUE","messages":[{"id":"m","role":"user","parts":[{"type":"text","text":"go"}]}]}`, `"finishReason":"stop"`},
	{
		"A2A", "/a2a/chat",
		`{"jsonrpc":"2.0","id":1,"method":"SendStreamingMessage","params":{"message":{"messageId":"UNIQUE","role":"ROLE_USER","parts":[{"text":"go"}]}}}`,
		"TASK_STATE_COMPLETED",
	},
	{
		"MCP", "/mcp/chat/agent",
		`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":"chat","arguments":{"input":"go"},"_meta":{"progressToken":1}}}`,
		`"psych/status":"completed"`,
	},
}

// serveAdapters serves the HTTP API and the gateway. Its arguments are a database file and a model's URL.
func serveAdapters(args []string) error {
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
	published := map[string]spec.Version{"chat": version}
	specs := func() map[string]spec.Version { return published }
	api := httpapi.New(httpapi.Options{
		Runtime: runtime, Access: access.Known{"token": {Scope: psych.Scope{Tenant: "acme", Principal: "ann"}}}, Specs: specs, Rate: 1 << 20, Burst: 1 << 20,
	})
	api.Mount(gateway.AgentPath, gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs}))
	server, err := api.Listen(ctx, httpapi.Listening{Address: "127.0.0.1:0"})
	if err != nil {
		return err
	}
	go runtime.Serve(ctx)
	fmt.Println(server.Address())
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// measureAdapters compares the server's CPU time for the same Runs on each route. The routes take turns on one
// server.
func measureAdapters(t testing.TB, e effort) (rows []row) {
	runs, deltas := sized(2, 40), sized(4, 80)
	e.rounds = sized(1, 21) // with nine, results differ by 20% between runs
	model := httptest.NewServer(pacedWords(deltas))
	t.Cleanup(model.Close)
	server := startRole(t, adaptersRole, filepath.Join(t.TempDir(), "adapters.db"), model.URL)
	origin := "http://" + server.readLine(t)
	var sides []func() []float64
	for _, route := range adapterRoutes {
		side := func() []float64 {
			before := server.cpu(t)
			var clients sync.WaitGroup
			for range runs {
				clients.Go(func() {
					if err := route.run(origin); err != nil {
						t.Error(err)
					}
				})
			}
			clients.Wait()
			return []float64{(server.cpu(t) - before).Seconds() * 1000 / float64(runs)}
		}
		side() // warms up
		sides = append(sides, side)
	}
	medians := e.alternateAll(sides...)
	for i, route := range adapterRoutes[1:] {
		ours, baseline := medians[i+1][0], medians[0][0]
		rows = append(rows, atMost(route.name, ours/baseline, 1.1, times).with("%.1f ms", ours))
	}
	return worstOf(fmt.Sprintf("Server CPU of a Run through a client protocol, against the event stream's %.1f ms", medians[0][0]), rows...)
}

// pacedWords returns a model endpoint that streams one word per deltaInterval.
func pacedWords(words int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "text/event-stream")
		ticks := time.Tick(deltaInterval)
		for range words {
			fmt.Fprint(w, `data: {"choices":[{"index":0,"delta":{"content":"word "}}]}`+"\n\n")
			w.(http.Flusher).Flush()
			<-ticks
		}
		fmt.Fprint(w, `data: {"choices":[{"index":0,"delta":{},"finish_reason":"stop"}]}`+"\n\ndata: [DONE]\n\n")
	}
}

func (r adapterRoute) run(origin string) error {
	request, _ := http.NewRequest("POST", origin+r.path, strings.NewReader(strings.Replace(r.body, "UNIQUE", rand.Text(), 1)))
	request.Header = http.Header{"Authorization": {"Bearer token"}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}}
	request.Header.Set("Psych-Thread", rand.Text()) // only chat completions read it
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && !strings.Contains(string(body), r.completed) {
		return fmt.Errorf("%s: the Run did not complete: %s %s", r.name, response.Status, body)
	}
	return err
}
