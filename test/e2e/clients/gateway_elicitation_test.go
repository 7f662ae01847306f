package clients_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	form     = `{"mode":"form","message":"Who?","requestedSchema":{"type":"object","properties":{"name":{"type":"string"}}}}`
	accepted = `{"action":"accept","content":{"name":"Ann"}}`
)

// elicitingServers returns a server of each generation. Its tool asks twice and returns the last answer.
func elicitingServers(t *testing.T) map[string]string {
	modern := mcptest.NewServer(t, mcptest.Tools(harness.Tool("ask", func(call mcptest.Call) mcptest.Result {
		if string(call.RequestState) == `"state"` {
			return mcptest.Text(gjson.GetBytes(call.InputResponses, "second").Raw)
		}
		question := `{"method":"elicitation/create","params":` + form + `}`
		return mcptest.Wants(`{"first":`+question+`,"second":`+question+`}`, `"state"`)
	})))
	server := mcp.NewServer(&mcp.Implementation{Name: "older"}, &mcp.ServerOptions{})
	server.AddTool(&mcp.Tool{Name: "ask", InputSchema: json.RawMessage(`{"type":"object"}`)}, func(ctx context.Context, call *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
		var text []byte
		for range 2 {
			answer, err := call.Session.Elicit(ctx, &mcp.ElicitParams{Mode: "form", Message: "Who?", RequestedSchema: gjson.Get(form, "requestedSchema").Value()})
			if err != nil {
				return nil, err
			}
			text, _ = json.Marshal(answer)
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: string(text)}}}, nil
	})
	stateful := httptest.NewServer(mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, nil))
	t.Cleanup(stateful.Close)
	return map[string]string{gatewayNewest: modern.URL(), gatewayOlder: stateful.URL}
}

func TestGateway_RelaysElicitation(t *testing.T) {
	t.Parallel()
	servers := elicitingServers(t)
	runtime := newRuntime(t, psych.Options{Store: harness.NewStore(t)})
	for generation, upstream := range servers {
		url := gatewayServe(t, spec.Server{URL: upstream}, runtime, runtime) + "a"
		for _, revision := range []string{gatewayOlder, gatewayNewest} {
			t.Run("server "+generation+", client "+revision, func(t *testing.T) {
				for _, test := range []struct {
					modes, answer, want string
					questions           int
				}{
					{"{}", accepted, accepted, 2},
					{"{}", `{"action":"cancel","content":null,"_meta":{}}`, `{"action":"cancel"}`, 2},
					{`{"url":{}}`, accepted, `{"action":"decline"}`, 0},
				} {
					c := (&client{t: t, url: url, token: "ann", revision: revision, modes: test.modes, answer: test.answer}).open()
					equalJSON(t, "answer", c.text("s__ask"), test.want)
					equalJSON(t, "questions", array(c.questions), array(slices.Repeat([]string{form}, test.questions)))
				}
				c := (&client{t: t, url: url, token: "ann", revision: revision, modes: "null"}).open()
				if got := c.call("s__ask", "{}"); !got.Get("result.isError").Bool() || len(c.questions) > 0 {
					t.Errorf("a client without elicitation got %s after %d questions", got.Raw, len(c.questions))
				}
			})
		}
	}
}

func TestGateway_AbortsUnansweredCall(t *testing.T) {
	t.Parallel()
	upstream := elicitingServers(t)[gatewayNewest]
	runtime := newRuntime(t, psych.Options{Store: harness.NewStore(t)})
	c := connect(t, gatewayServe(t, spec.Server{URL: upstream}, runtime)+"a", "ann", gatewayOlder)
	aborted := func() bool {
		records := lastRun(t, runtime)
		end, _ := records[len(records)-1].Entry.(journal.RunFinished)
		return end.State == journal.StateAborted
	}
	c.status(http.MethodPost, `{"jsonrpc":"2.0","id":0,"method":"tools/call","params":{"name":"s__ask"}}`)
	harness.WaitUntil(t, "the disconnection aborts the Run", aborted)

	c.answer = `{"action":"accept","content":{"name":7}}`
	if got := c.call("s__ask", "{}"); !strings.Contains(got.Raw, "invalid answer") || !aborted() {
		t.Errorf("an invalid answer got %s", got.Raw)
	}
}

func TestGateway_RelaysURLElicitation(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("ask", func(call mcptest.Call) mcptest.Result {
		if call.InputResponses != nil {
			return mcptest.Text(string(call.InputResponses))
		}
		return mcptest.Wants(`{"page":{"method":"elicitation/create","params":{"mode":"url","message":"Pay.","url":"https://example.com/"}}}`, "")
	})))
	url := gatewayServe(t, spec.Server{URL: server.URL()}, newRuntime(t, psych.Options{Store: harness.NewStore(t)})) + "a"
	for _, revision := range []string{gatewayOlder, gatewayNewest} {
		c := connect(t, url, "ann", revision)
		c.answer = `{"action":"accept"}`
		equalJSON(t, "answer", c.text("s__ask"), `{"page":{"action":"accept"}}`)
		if asked := gjson.Parse(c.questions[0]); asked.Get("url").Str != "https://example.com/" || asked.Get("elicitationId").Exists() != (revision == gatewayOlder) {
			t.Errorf("a %s client was asked %s", revision, asked.Raw)
		}
	}
}
