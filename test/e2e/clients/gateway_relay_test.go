package clients_test

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	definition = `{"name":"draw","title":"Draw <it>","description":"","inputSchema":{"type":"object","x-a":1.0},"outputSchema":{"type":"object"},` +
		`"annotations":{"idempotentHint":true,"x-b":null},"icons":[{"src":"data:,"}],"_meta":{"x-c":[]},"x-d":9007199254740993}`
	result = `{"content":[{"type":"text","text":"a unique caption","annotations":{"priority":0.10}},{"type":"image","mimeType":"image/png","data":"AAAA"},` +
		`{"type":"hologram","x-e":{}}],"structuredContent":{"id":9007199254740993},"isError":false,"_meta":{"x-f":1},"x-g":"é<"}`

	headerTrace = "00-11111111111111111111111111111111-1111111111111111-01"
	metaTrace   = "00-22222222222222222222222222222222-2222222222222222-01"
)

var instructions = "# Usage\n\n" + strings.Repeat("  - Draw first.\n", 300)

func drawingServer(t testing.TB, generation mcptest.Option) (server *mcptest.Server) {
	return mcptest.NewServer(t, generation, mcptest.EventStream(), mcptest.Instructions(instructions), mcptest.Tools(mcptest.Tool{
		Name: "draw", Definition: definition, Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			requests := server.Requests("tools/call")
			token := gjson.GetBytes(requests[len(requests)-1].Params, "_meta.progressToken").Raw
			call.Notify("notifications/progress", `{"progressToken":`+token+`,"progress":0.5,"total":2,"message":"two\nlines: "}`)
			return mcptest.Raw(result)
		},
	}))
}

func checkDrawing(t testing.TB, c *client) {
	t.Helper()
	if got := c.handshake.Get("instructions").Str; got != instructions {
		t.Errorf("instructions = %.80q", got)
	}
	equalJSON(t, "definition", c.request("tools/list", "").Get("result.tools.0").Raw, strings.Replace(definition, "draw", "s__draw", 1))
	equalJSON(t, "result", c.call("s__draw", "{}").Get("result").Raw, result)
	equalJSON(t, "progress", array(c.progress), `[{"progressToken":7,"progress":0.5,"total":2,"message":"two\nlines: "}]`)
}

func TestGateway_RelaysUnchanged(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime := newRuntime(t, psych.Options{Store: harness.NewStore(t)})
		for _, generation := range []mcptest.Option{mcptest.Modern(), mcptest.Legacy(gatewayOlder)} {
			server := drawingServer(t, generation)
			url := gatewayServe(t, spec.Server{URL: server.URL()}, runtime)
			for revision, trace := range map[string]string{gatewayOlder: headerTrace, gatewayNewest: metaTrace} {
				c := connect(t, url+"a", "ann", revision)
				checkDrawing(t, c)

				records := lastRun(t, runtime)
				if got := records[0].Entry.(journal.RunStarted).TraceParent; got != trace {
					t.Errorf("traceparent = %q, want %q", got, trace)
				}
				finished := records[len(records)-2]
				if got := finished.Entry.(journal.ToolCallFinished).Result; !strings.HasPrefix(got, "a unique caption\n[image") {
					t.Errorf("the recorded text is %q", got)
				}
				stored, err := new(journal.Encoder).Encode(finished)
				if err != nil || bytes.Count(stored.Body, []byte("a unique caption")) != 1 {
					t.Errorf("the result is not stored exactly once: %s, %v", stored.Body, err)
				}

				server.On("tools/call", mcptest.Error(-32099, "out of ink", `{"x-h":1}`).Once())
				equalJSON(t, "error", c.call("s__draw", "{}").Get("error").Raw, `{"code":-32099,"message":"out of ink","data":{"x-h":1}}`)
			}
		}
	})
}

func TestGateway_CancelsThroughAnyProcess(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime := newRuntime(t, psych.Options{Store: harness.NewStore(t)})
		for gateways := 1; gateways <= 2; gateways++ {
			server := mcptest.NewServer(t, mcptest.Legacy(gatewayOlder), mcptest.Tools(mcptest.Tool{Name: "wait"}))
			server.On("tools/call", mcptest.Hang())
			c := connect(t, gatewayServe(t, spec.Server{URL: server.URL()}, slices.Repeat([]*psych.Runtime{runtime}, gateways)...)+"a", "ann", gatewayOlder)
			var calling sync.WaitGroup
			calling.Go(func() {
				c.status(http.MethodPost, `{"jsonrpc":"2.0","id":"x","method":"tools/call","params":{"name":"s__wait"}}`)
			})
			harness.WaitUntil(t, "the call arrives", func() bool { return len(server.Requests("tools/call")) == 1 })
			c.status(http.MethodPost, `{"jsonrpc":"2.0","method":"notifications/cancelled","params":{"requestId":"x"}}`)
			calling.Wait()
			harness.WaitUntil(t, "the server is notified and the Run is aborted", func() bool {
				records := lastRun(t, runtime)
				end, _ := records[len(records)-1].Entry.(journal.RunFinished)
				return end.State == journal.StateAborted && len(server.Requests("notifications/cancelled")) == 1
			})
		}
	})
}
