package runs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// oddNames are tool names that are legal in MCP but not in model APIs, resemble each other, or collide with
// reserved names.
var oddNames = []string{
	"calendar.create", "calendar_create", "calendar-create", "calendar create", "calendar/create", "search-a", "search_a", "Search_a", "SEARCH_A",
	"a/b", "Get File", "größe", "gro\u0308ße", "🔎", "工具", "", " ", ".", "_", "__", "__proto__", "constructor", "toString",
	strings.Repeat("x", 54), strings.Repeat("x", 59), strings.Repeat("x", 60), strings.Repeat("x", 65), strings.Repeat("x", 128),
	strings.Repeat("y", 127) + "a", strings.Repeat("y", 127) + "b", strings.Repeat("z", 5000),
	"list_tools", "get_tool_info", "call_tool", "crm__find", "two\nlines", "tab\tbed", "null\x00byte", `quo"ted`, "=?base64?eA==?=", "a\\b",
}

// The model endpoint accepts every public name, each call reaches its tool under the original name, and adding
// a server renames no other server's tools.
func TestNames_EachReachesItsOwnTool(t *testing.T) {
	t.Parallel()
	for name, revision := range harness.Eras {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var tools []mcptest.Tool
			for _, one := range oddNames {
				tools = append(tools, harness.Tool(one, func(c mcptest.Call) mcptest.Result { return mcptest.Text(fmt.Sprintf("%q", c.Tool)) }))
			}
			first := mcptest.NewServer(t, append(revision, mcptest.Tools(tools...))...)
			second := mcptest.NewServer(t, append(revision, mcptest.Tools(tools...))...)
			endpoint := mcptest.NewModel(t)
			endpoint.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
				if len(request.Messages) > 2 {
					return mcptest.Say("done")
				}
				var calls []mcptest.ModelCall
				for i, one := range request.Tools {
					calls = append(calls, mcptest.ModelCall{ID: fmt.Sprint("c", i), Name: one.Name, Arguments: `{}`})
				}
				return mcptest.Ask(calls...)
			})
			runtime := harness.Start(t, psych.Options{
				Model: psych.OpenAI(endpoint.URL(), nil), MCP: &psych.MCP{BudgetChars: 1 << 20}, RootCAs: mcptest.RootCAs(),
			})
			one, other := harness.ServerSpec(first), harness.ServerSpec(second)
			other.Name = "my.crm-2"
			alone, both := harness.RunAgent(t, runtime, harness.Agent(t, nil, one)), harness.RunAgent(t, runtime, harness.Agent(t, nil, other, one))
			for _, got := range []harness.Transcript{alone, both} {
				reached := map[string]int{}
				for _, outcome := range got.Finished {
					if outcome.Outcome != journal.OutcomeOK {
						t.Errorf("the call of %s ended %+v", outcome.Name, outcome.Error)
					}
					reached[outcome.Result]++
				}
				for _, name := range oddNames {
					if reached[fmt.Sprintf("%q", name)]*len(oddNames) != len(got.Finished) {
						t.Errorf("%.20q was reached %d times", name, reached[fmt.Sprintf("%q", name)])
					}
				}
			}
			for _, row := range alone.Turns[0].Tools {
				if !slices.Contains(both.Turns[0].Tools, row) {
					t.Errorf("another server renamed %+v", row)
				}
			}
			if len(both.Turns[0].Tools) != 2*len(oddNames) {
				t.Errorf("%d tools were offered", len(both.Turns[0].Tools))
			}
		})
	}
}

// Different definitions under one name fail the Run. Equal duplicates and similar names do not.
func TestNames_ConflictOnlyForDifferentDefinitions(t *testing.T) {
	t.Parallel()
	twice := func(schema string) mcptest.Tool { return mcptest.Tool{Name: "search", InputSchema: schema} }
	for name, test := range map[string]struct {
		tools     []mcptest.Tool
		conflicts bool
	}{
		"the same twice":       {[]mcptest.Tool{twice(""), twice("")}, false},
		"different schemas":    {[]mcptest.Tool{twice(`{"type":"object"}`), twice(`{"type":"object","required":["a"]}`)}, true},
		"on different pages":   {[]mcptest.Tool{twice(""), harness.Tool("between", nil), harness.Tool("more", nil), twice("")}, false},
		"another case":         {[]mcptest.Tool{twice(""), {Name: "Search"}}, false},
		"another character":    {[]mcptest.Tool{{Name: "a.b"}, {Name: "a_b"}, {Name: "a-b"}}, false},
		"after truncation":     {[]mcptest.Tool{{Name: strings.Repeat("x", 100) + "1"}, {Name: strings.Repeat("x", 100) + "2"}}, false},
		"a built-in's name":    {[]mcptest.Tool{{Name: "call_tool"}, {Name: "list_tools"}}, false},
		"like a digest suffix": {[]mcptest.Tool{{Name: "a.b"}, {Name: "a_b_0000000000"}}, false},
	} {
		server := mcptest.NewServer(t, mcptest.PageSize(2), mcptest.Tools(test.tools...))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.Play(harness.Say("done")))})
		got := harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(server)))
		if conflict := got.End.Error != nil && got.End.Error.Kind == failure.KindNameConflict; conflict != test.conflicts {
			t.Errorf("%s: the Run ended %+v", name, got.End)
		}
		if test.conflicts && strings.Count(got.End.Error.Message, `"search" of server "crm"`) != 2 {
			t.Errorf("%s: %q does not name both", name, got.End.Error.Message)
		}
	}
}

// Each malformed call gets its own error result, valid calls still run, and large invalid input is not echoed
// to the model.
func TestRun_RejectsMalformedCallsIndividually(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", func(c mcptest.Call) mcptest.Result { return mcptest.Text("found " + string(c.Arguments)) })))
	chunk := func(calls ...string) mcptest.ModelAnswer {
		return mcptest.ModelEvents(`data: {"choices":[{"index":0,"delta":{"role":"assistant","tool_calls":[` + strings.Join(calls, ",") + `]}}]}` + "\n\n" +
			`data: {"choices":[{"index":0,"delta":{},"finish_reason":"tool_calls"}]}` + "\n\ndata: [DONE]\n\n")
	}
	garbage := strings.Repeat("x", 2<<20)
	wants := []struct {
		function string // the raw function member
		outcome  journal.Outcome
		kind     failure.Kind
		text     string
	}{
		{`{"name":"crm__find","arguments":"{\"q\":\"x\"}"}`, journal.OutcomeOK, "", `found {"q":"x"}`},
		{`{"name":"crm__find","arguments":{"q":"x"}}`, journal.OutcomeOK, "", `found {"q":"x"}`},
		{`{"name":"crm__find","arguments":""}`, journal.OutcomeOK, "", "found {}"},
		{`{"name":"crm__find"}`, journal.OutcomeOK, "", "found {}"},
		{`{"name":"crm__find","arguments":null}`, journal.OutcomeOK, "", "found {}"},
		{`{"name":"crm__find","arguments":"{\"a\":1,"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "not JSON"},
		{`{"name":"crm__find","arguments":"null"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "must be a JSON object"},
		{`{"name":"crm__find","arguments":"[]"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "must be a JSON object"},
		{`{"name":"crm__find","arguments":"\"x\""}`, journal.OutcomeRefused, failure.KindInvalidArguments, "must be a JSON object"},
		{`{"name":"crm__find","arguments":"7"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "must be a JSON object"},
		{`{"name":"crm__find","arguments":"{\"a\":1}{\"a\":2}"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "unexpected data after"},
		{`{"name":"crm__find","arguments":"` + garbage + `"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "2097152 bytes exceed the limit of 1048576"},
		{`{"name":"crm__find","arguments":"` + garbage[:1<<19] + `"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "not JSON"},
		{`{"name":"crm__find","arguments":"{\"q\":7}"}`, journal.OutcomeRefused, failure.KindInvalidArguments, "do not match"},
		{`{"name":"crm__fnid","arguments":"{}"}`, journal.OutcomeRefused, failure.KindUnknownTool, "similar names: crm__find"},
		{`{"name":"find","arguments":"{}"}`, journal.OutcomeRefused, failure.KindUnknownTool, "does not exist"},
		{`{"name":"` + garbage[:100_000] + `","arguments":"{}"}`, journal.OutcomeRefused, failure.KindUnknownTool, "does not exist"},
		{`{"name":"__proto__","arguments":"{}"}`, journal.OutcomeRefused, failure.KindUnknownTool, "does not exist"},
		{`{"name":"call_tool","arguments":"{}"}`, journal.OutcomeRefused, failure.KindUnknownTool, "does not exist"},
	}
	var calls []string
	for i, want := range wants {
		calls = append(calls, fmt.Sprintf(`{"index":%d,"id":"c%d","type":"function","function":%s}`, i, i, want.function))
	}
	endpoint := mcptest.NewModel(t, chunk(calls...), mcptest.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.OpenAI(endpoint.URL(), nil), MCP: &psych.MCP{}})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(server)))
	if got.End.State != journal.StateCompleted {
		t.Fatalf("the Run ended %+v %v", got.End, got.End.Error)
	}
	for i, want := range wants {
		outcome, kind := got.Finished[fmt.Sprint("c", i)], failure.Kind("")
		if outcome.Error != nil {
			kind = outcome.Error.Kind
		}
		if outcome.Outcome != want.outcome || kind != want.kind || !strings.Contains(outcome.Result, want.text) || len(outcome.Result) > 600 {
			t.Errorf("%.100s: ended %s, %s, %.300q; want %s, %s, %q", want.function, outcome.Outcome, kind, outcome.Result, want.outcome, want.kind, want.text)
		}
	}
	if asked := endpoint.Requests(); len(asked) != 2 || len(asked[1].Messages) != 2+1+len(wants) {
		t.Errorf("the endpoint was called %d times", len(asked))
	}
}

// The server rejects a tool that it removed after the model request. The sibling call still runs.
func TestRun_RemovedToolFailsOnlyItsOwnCall(t *testing.T) {
	t.Parallel()
	for name, revision := range harness.Eras {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := mcptest.NewServer(t, append(revision, mcptest.Tools(harness.Tool("stays", nil), harness.Tool("goes", nil)))...)
			port := harness.Play(harness.Ask(harness.Call("a", "crm__goes", `{}`), harness.Call("b", "crm__stays", `{}`)), harness.Ask(harness.Call("c", "crm__goes", `{}`)), harness.Say("done"))
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{CatalogueTTL: time.Hour}, Model: psych.UseModel(port), RootCAs: mcptest.RootCAs()})
			port.Before = func(turn int) {
				if turn == 0 {
					server.WaitStreams(1)
					server.SetTools(harness.Tool("stays", nil))
					lists := len(server.Requests("tools/list"))
					server.NotifyToolsChanged()
					server.WaitFor("tools/list", lists+1)
				}
			}
			got := harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(server)))
			a, b, c := got.Finished["a"], got.Finished["b"], got.Finished["c"]
			if a.Outcome != journal.OutcomeError || a.Error.Kind != failure.KindMcpProtocolError || b.Outcome != journal.OutcomeOK {
				t.Errorf("in the turn that offered it the calls ended %+v, %+v", a, b)
			}
			if c.Outcome != journal.OutcomeRefused || c.Error.Kind != failure.KindUnknownTool || got.End.State != journal.StateCompleted {
				t.Errorf("in the next turn the call ended %+v and the Run %+v", c, got.End)
			}
		})
	}
}

// Every result is rendered as text: omitted content gets a placeholder, binary data is never inlined, and
// links are not followed.
func TestRun_RendersResultsAsText(t *testing.T) {
	t.Parallel()
	linked := mcptest.NewHost(t, nil)
	link := `{"type":"resource_link","uri":"` + linked.URL() + `/secret","name":"x","mimeType":"image/png"}`
	large := strings.Repeat("QUJD", 10_000)
	for name, test := range map[string]struct {
		result  string
		outcome journal.Outcome
		want    []string
	}{
		"structured alone":    {`{"content":[],"structuredContent":{"a":[0,false,null]}}`, journal.OutcomeOK, []string{`{"a":[0,false,null]}`}},
		"no content at all":   {`{"structuredContent":0}`, journal.OutcomeOK, []string{"0"}},
		"null content":        {`{"content":null,"structuredContent":false}`, journal.OutcomeOK, []string{"false"}},
		"an error in details": {`{"isError":true,"content":[],"structuredContent":{"code":"E7"}}`, journal.OutcomeError, []string{"E7"}},
		"empty error":         {`{"isError":true}`, journal.OutcomeError, []string{"without saying what went wrong"}},
		"a picture":           {`{"content":[{"type":"image","data":"` + large + `","mimeType":"image/png"}]}`, journal.OutcomeOK, []string{"image/png", "30000 bytes"}},
		"sound and a picture": {`{"content":[{"type":"audio","data":"` + large + `","mimeType":"audio/wav"},{"type":"image","data":"","mimeType":"image/PNG; x=y"}]}`, journal.OutcomeOK, []string{"audio/wav", "0 bytes"}},
		"a document":          {`{"content":[{"type":"resource","resource":{"uri":"file:///a","mimeType":"application/pdf","blob":"` + large + `"}}]}`, journal.OutcomeOK, []string{"application/pdf", "file:///a"}},
		"links":               {`{"content":[` + link + `,{"type":"resource_link","uri":"file:///etc/passwd","name":"p"}]}`, journal.OutcomeOK, []string{"/secret", "file:///etc/passwd"}},
		"invalid blocks":      {`{"content":[null,7,{"type":"resource","resource":null},{"type":"text"},{"type":"text","text":"after"}]}`, journal.OutcomeOK, []string{"after"}},
		"a thousand blocks":   {`{"content":[` + strings.Repeat(link+",", 1000) + `{"type":"text","text":"the end"}]}`, journal.OutcomeOK, []string{"/secret", "the end"}},
	} {
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("look", func(mcptest.Call) mcptest.Result { return mcptest.Raw(test.result) })))
		port := harness.Play(harness.Ask(harness.Call("a", "crm__look", `{}`)), harness.Say("done"))
		runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(port)})
		got := harness.RunAgent(t, runtime, harness.Agent(t, nil, harness.ServerSpec(server)))
		<-port.Requests
		history := (<-port.Requests).Messages
		read := history[len(history)-1].Text
		if got.Finished["a"].Outcome != test.outcome || got.End.State != journal.StateCompleted {
			t.Errorf("%s: the call ended %s and the Run %+v", name, got.Finished["a"].Outcome, got.End)
		}
		for _, part := range test.want {
			if !strings.Contains(read, part) {
				t.Errorf("%s: the model reads %.300q, and not %q", name, read, part)
			}
		}
		if strings.Contains(read, "QUJDQUJD") || strings.TrimSpace(read) == "" {
			t.Errorf("%s: the model reads %.300q", name, read)
		}
	}
	if n := len(linked.Requests()); n != 0 {
		t.Errorf("links were followed %d times", n)
	}
}

// A connection and its caches belong to one tenant, principal, server and credential. Equivalent URLs share a
// connection, and a server's "public" cache scope does not widen sharing.
func TestPool_SharesConnectionOnlyForEqualKeys(t *testing.T) {
	t.Parallel()
	bob := messages.Scope{Tenant: "acme", Principal: "bob"}
	globex := messages.Scope{Tenant: "globex", Principal: "ann"}
	type side struct {
		scope      messages.Scope
		credential string
		path       string
	}
	one := side{harness.Acme, "key", "/mcp"}
	for name, test := range map[string]struct {
		other  side
		shares bool
	}{
		"the same":                          {one, true},
		"another tenant, the same token":    {side{globex, "key", "/mcp"}, false},
		"another principal, the same token": {side{bob, "key", "/mcp"}, false},
		"another token":                     {side{harness.Acme, "key2", "/mcp"}, false},
		"no token":                          {side{harness.Acme, "", "/mcp"}, false},
		"the same token by another name":    {side{harness.Acme, "alias", "/mcp"}, true},
		"an encoded path":                   {side{harness.Acme, "key", "/%6dcp"}, true},
		"a slash more":                      {side{harness.Acme, "key", "/mcp/"}, false},
		"another query":                     {side{harness.Acme, "key", "/mcp?a=1"}, false},
		"a path in capitals":                {side{harness.Acme, "key", "/MCP"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)), mcptest.Cache(time.Hour, "public"))
			held := map[string]string{"key": "t1", "alias": "t1", "key2": "t2"}
			runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{Secrets: harness.Secrets{"acme": held, "globex": held}}})
			for _, who := range []side{one, test.other} {
				target := psych.ProbeTarget{URL: strings.ToUpper(server.Origin()[:4]) + server.Origin()[4:] + who.path, Credential: who.credential}
				if _, err := runtime.Probe(t.Context(), who.scope, target); err != nil {
					t.Fatal(err)
				}
			}
			connections, err := runtime.Connections(t.Context(), "")
			want := map[bool]int{true: 1, false: 2}[test.shares]
			if err != nil || len(connections) != want {
				t.Errorf("there are %d connections (%v)", len(connections), err)
			}
			if asked := len(server.Requests("server/discover")); asked != want {
				t.Errorf("the server was connected to %d times", asked)
			}
			gone, err := runtime.Disconnect(t.Context(), one.scope, "")
			if err != nil || gone < 1 {
				t.Errorf("%d were disconnected (%v)", gone, err)
			}
			if test.other.scope.Tenant != "acme" {
				if left, err := runtime.Connections(t.Context(), test.other.scope.Tenant); err != nil || len(left) != 1 {
					t.Errorf("the other tenant has %d connections left (%v)", len(left), err)
				}
			}
		})
	}
}

// Every spelling of an internal address is rejected before dialing, or fails to resolve.
func TestEgress_RejectsEverySpellingOfInternalAddress(t *testing.T) {
	t.Parallel()
	runtime, err := psych.New(psych.Options{MCP: &psych.MCP{ConnectTimeout: 5 * time.Second}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = runtime.Close(t.Context()) })
	own := mcptest.NewHost(t, nil).URL()
	port := own[strings.LastIndexByte(own, ':'):]
	for _, host := range []string{
		"127.0.0.1", "localhost", "[::1]", "[::]", "0.0.0.0", "0", "127.1", "2130706433", "0x7f000001", "0177.0.0.1", "127.0.0.1.",
		"10.0.0.1", "172.16.0.1", "192.168.1.1", "169.254.169.254", "[fd00:ec2::254]", "[fe80::1]", "[fd00::1]", "100.64.0.1",
		"[::ffff:10.0.0.1]", "[::ffff:7f00:1]", "[::127.0.0.1]", "[64:ff9b::a00:1]", "[64:ff9b::7f00:1]", "[2002:7f00:1::]", "224.0.0.1", "255.255.255.255",
	} {
		_, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: "https://" + host + port + "/mcp"})
		kind, odd := failure.KindOf(err), slices.Contains([]string{"0", "127.1", "2130706433", "0x7f000001", "0177.0.0.1", "127.0.0.1."}, host)
		if kind != failure.KindEgressDenied && (!odd || kind != failure.KindMcpServerUnreachable) {
			t.Errorf("%s: %s: %v", host, kind, err)
		}
	}
}
