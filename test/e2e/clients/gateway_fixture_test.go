package clients_test

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

const gatewayOlder, gatewayNewest = "2025-11-25", "2026-07-28"

var gatewayCallers = access.Known{
	"ann": {Scope: messages.Scope{Tenant: "acme", Principal: "ann"}},
	"bob": {Scope: messages.Scope{Tenant: "acme", Principal: "bob"}},
	"eve": {Scope: messages.Scope{Tenant: "globex", Principal: "ann"}},
}

func newRuntime(t testing.TB, options psych.Options) *psych.Runtime {
	options.Lease, options.Approvals = time.Hour, approval.Rules{Selectors: []string{}}
	options.MCP = new(*cmp.Or(options.MCP, &psych.MCP{}))
	options.MCP.Elicitation = options.Store != nil
	return harness.Start(t, options)
}

// specsOf publishes a server with the alias s in the Specs a and b.
func specsOf(t testing.TB, server spec.Server) func() map[string]spec.Version {
	server.Name, server.Preload = "s", new(true)
	versions := map[string]spec.Version{}
	for _, name := range []string{"a", "b"} {
		versions[name] = harness.Agent(t, func(s *spec.Spec) { s.Name = name }, server)
	}
	return func() map[string]spec.Version { return versions }
}

// gatewayServe sends requests to the runtimes' gateways in turn. It returns the URL without the Spec.
func gatewayServe(t testing.TB, server spec.Server, runtimes ...*psych.Runtime) string {
	specs := specsOf(t, server)
	var gateways []http.Handler
	for _, runtime := range runtimes {
		api := httpapi.New(httpapi.Options{Runtime: runtime, Access: gatewayCallers, Specs: specs, Rate: 1 << 20, Burst: 1 << 20})
		gateways = append(gateways, gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs}))
	}
	var turn atomic.Int64
	balancer := nettest.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		gateways[int(turn.Add(1))%len(gateways)].ServeHTTP(w, r)
	}))
	t.Cleanup(balancer.Close)
	return balancer.URL + "/mcp/"
}

// client is a minimal MCP client that keeps every member of a response.
type client struct {
	t                             testing.TB
	url, token, revision, session string
	// modes is the elicitation capability that the client declares. answer is its response to every
	// elicitation request.
	modes, answer string
	handshake     gjson.Result

	requests int
	// progress and questions hold the parameters received during the latest call.
	progress, questions []string
}

func connect(t testing.TB, url, token, revision string) *client {
	return (&client{t: t, url: url, token: token, revision: revision, modes: `{"form":{},"url":{}}`}).open()
}

func (c *client) open() *client {
	if c.revision == gatewayNewest {
		c.handshake = c.request("server/discover", "").Get("result")
		return c
	}
	c.handshake = c.request("initialize", fmt.Sprintf(
		`"protocolVersion":%q,"clientInfo":{"name":"test","version":"1"},"capabilities":{"elicitation":%s},`, c.revision, c.modes)).Get("result")
	c.status(http.MethodPost, `{"jsonrpc":"2.0","method":"notifications/initialized"}`)
	return c
}

func (c *client) send(method, body string) *http.Response {
	request, err := http.NewRequestWithContext(harness.Timeout(c.t, 2*time.Minute), method, c.url, strings.NewReader(body))
	check(c.t, err)
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Authorization": {"Bearer " + c.token},
		"Mcp-Protocol-Version": {c.revision}, "Mcp-Method": {gjson.Get(body, "method").Str}, "Mcp-Name": {cmp.Or(gjson.Get(body, "params.name").Str, gjson.Get(body, "params.uri").Str)},
		"Traceparent": {headerTrace},
	}
	if request.Close = true; c.session != "" {
		request.Header.Set("Mcp-Session-Id", c.session)
	}
	sender := http.Client{Transport: &http.Transport{DialContext: nettest.Dialer(c.t)}}
	response, err := sender.Do(request)
	check(c.t, err)
	return response
}

func (c *client) status(method, body string) int {
	response := c.send(method, body)
	defer response.Body.Close()
	return response.StatusCode
}

// request returns the response message. Each member in params ends with a comma.
func (c *client) request(method, params string) gjson.Result {
	params += `"_meta":{"progressToken":7`
	if c.requests++; c.revision == gatewayNewest {
		params += fmt.Sprintf(`,%q:%q,%q:{"elicitation":%s},"traceparent":%q`, mcp.MetaKeyProtocolVersion, gatewayNewest, mcp.MetaKeyClientCapabilities, c.modes, metaTrace)
	}
	response := c.send(http.MethodPost, fmt.Sprintf(`{"jsonrpc":"2.0","id":%d,"method":%q,"params":{%s}}}`, c.requests, method, params))
	defer response.Body.Close()
	c.session = cmp.Or(c.session, response.Header.Get("Mcp-Session-Id"))
	if response.Header.Get("Content-Type") != "text/event-stream" {
		body, err := io.ReadAll(response.Body)
		check(c.t, err)
		return gjson.ParseBytes(body)
	}
	for lines := bufio.NewReader(response.Body); ; {
		line, err := lines.ReadString('\n')
		check(c.t, err)
		switch message := gjson.Parse(strings.TrimPrefix(line, "data:")); {
		case !message.IsObject():
		case message.Get("method").Str == "notifications/progress":
			c.progress = append(c.progress, message.Get("params").Raw)
		case message.Get("method").Str == "elicitation/create":
			c.questions = append(c.questions, message.Get("params").Raw)
			c.status(http.MethodPost, fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":%s}`, message.Get("id").Raw, c.answer))
		case !message.Get("method").Exists():
			return message
		}
	}
}

// call calls a tool, answers its questions, and returns the final response.
func (c *client) call(tool, arguments string) gjson.Result {
	c.progress, c.questions = nil, nil
	for input := ""; ; {
		response := c.request("tools/call", fmt.Sprintf(`"name":%q,"arguments":%s,%s`, tool, arguments, input))
		var answers []string
		for key, request := range response.Get("result.inputRequests").ForEach {
			c.questions, answers = append(c.questions, request.Get("params").Raw), append(answers, key.Raw+":"+c.answer)
		}
		if answers == nil {
			return response
		}
		input = fmt.Sprintf(`"requestState":%s,"inputResponses":{%s},`, response.Get("result.requestState").Raw, strings.Join(answers, ","))
	}
}

// text returns the text of a call that must succeed.
func (c *client) text(tool string) string {
	c.t.Helper()
	response := c.call(tool, "{}")
	text := response.Get("result.content.0.text").Str
	if text == "" || response.Get("result.isError").Bool() {
		c.t.Fatalf("the call failed: %s", response.Raw)
	}
	return text
}

func array(values []string) string { return "[" + strings.Join(values, ",") + "]" }

// equalJSON compares two JSON values, and requires numbers to have identical digits. It ignores the resultType
// member of a result.
func equalJSON(t testing.TB, what, got, want string) {
	t.Helper()
	a, b := rawjson.Decode([]byte(got)), rawjson.Decode([]byte(want))
	if object, ok := a.(map[string]any); ok {
		delete(object, "resultType")
	}
	if b == nil || !reflect.DeepEqual(a, b) {
		t.Errorf("%s:\n got %.1500s\nwant %.1500s", what, got, want)
	}
}

// lastRun returns the records of the newest Run.
func lastRun(t testing.TB, runtime *psych.Runtime) []journal.Record {
	runs, err := runtime.Runs().List(t.Context(), journal.Query{Limit: 1})
	check(t, err)
	records, err := runtime.Runs().Records(t.Context(), runs[0].RunID, 0)
	check(t, err)
	return records
}
