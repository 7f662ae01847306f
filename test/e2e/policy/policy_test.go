// Package policy_test tests the gate through each entry point.
package policy_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shop has the tools web and pay. Its model makes the call "NAME ARGUMENTS" of its input and repeats the result.
type shop struct {
	t       *testing.T
	server  *mcptest.Server
	runtime *psych.Runtime
	version spec.Version
	url     string
	entries []string
}

func newShop(t *testing.T, rules ...approval.Rule) *shop {
	pay := mcptest.Tool{Name: "pay", InputSchema: `{"type":"object","properties":{"amount":{"type":"number","maximum":100}}}`}
	s := &shop{t: t, server: mcptest.NewServer(t, mcptest.Tools(harness.Tool("web", nil), pay)), entries: []string{"model", "call_tool", "host", "gateway"}}
	options := psych.Options{
		Store: harness.NewStore(t), MCP: &psych.MCP{}, Approvals: approval.Rules{Custom: rules, Labels: map[string][]string{"untrusted": {"s__web"}}},
		Tools: []psych.HostTool{psych.NewTool("pay", "Pays.", func(context.Context, psych.Scope, map[string]float64) (string, error) { return "ok", nil })},
		Model: psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
			last := request.Messages[len(request.Messages)-1]
			if last.Role == model.RoleTool {
				return scripted.Turn{Text: last.Text}, nil
			}
			name, arguments, _ := strings.Cut(last.Text, " ")
			return scripted.Turn{ToolCalls: []scripted.Call{{Name: name, Arguments: arguments}}}, nil
		})),
	}
	programs := func(*spec.Spec) {}
	if !testing.Short() {
		box := bubblewrap.New(bubblewrap.Options{})
		if err := box.Usable(t.Context()); err != nil {
			testenv.Unavailable(t, err.Error())
		}
		options.Sandbox, s.entries = box, append(s.entries, "program")
		programs = harness.WithPrograms(func(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend })
	}
	s.runtime = harness.Start(t, options)
	s.version = harness.Agent(t, func(agent *spec.Spec) { agent.Tools = []string{"pay"}; programs(agent) },
		spec.Server{Name: "s", URL: s.server.URL(), Preload: new(true)}, spec.Server{Name: "d", URL: s.server.URL(), Preload: new(false)})
	specs := func() map[string]spec.Version { return map[string]spec.Version{"agent": s.version} }
	callers := access.Known{"ann": {Scope: harness.Acme}, "bob": {Scope: psych.Scope{Tenant: "acme", Principal: "bob"}}}
	api := httpapi.New(httpapi.Options{Runtime: s.runtime, Access: callers, Specs: specs, Rate: 1 << 20, Burst: 1 << 20})
	front := httptest.NewServer(gateway.New(gateway.Options{Runtime: s.runtime, Door: api, Specs: specs}))
	t.Cleanup(front.Close)
	s.url = front.URL
	return s
}

func (s *shop) run(input string, options ...psych.StartOption) string {
	run, err := s.runtime.Start(s.t.Context(), harness.Acme, s.version, input, options...)
	check(s.t, err)
	_, err = run.Wait(s.t.Context())
	check(s.t, err)
	return run.ID()
}

// gateway makes a call without a session, and returns the ID of its Run.
func (s *shop) gateway(token, tool, arguments string) string {
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.url+"/mcp/agent", strings.NewReader(fmt.Sprintf(
		`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":%s,"_meta":{`+
			`"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientCapabilities":{}}}}`, tool, arguments)))
	check(s.t, err)
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Authorization": {"Bearer " + token},
		"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"tools/call"}, "Mcp-Name": {tool},
	}
	response, err := http.DefaultClient.Do(request)
	check(s.t, err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); !gjson.GetBytes(body, "result").Exists() {
		s.t.Fatalf("the gateway responded with %s", body)
	}
	runs, err := s.runtime.Runs().List(s.t.Context(), journal.Query{Limit: 1})
	check(s.t, err)
	return runs[0].RunID
}

// pay calls the tool pay through an entry point, after the tool web if labelled is set. It returns the Run's ID.
func (s *shop) pay(entry, arguments string, labelled bool) string {
	var options []psych.StartOption
	switch {
	case entry == "gateway" && labelled:
		s.gateway("ann", "s__web", "{}")
		return s.gateway("ann", "s__pay", arguments)
	case entry == "gateway":
		return s.gateway("bob", "s__pay", arguments)
	case labelled:
		options = append(options, psych.Following(s.run("s__web {}")))
	}
	return s.run(map[string]string{
		"model": "s__pay " + arguments, "host": "pay " + arguments, "call_tool": `call_tool {"server":"d","tool":"pay","arguments":` + arguments + "}",
		"program": fmt.Sprintf(`run_code {"code":%q}`, "await s__pay(**"+arguments+")"),
	}[entry], options...)
}

// decision returns the first verdict and rule in a Run's records.
func (s *shop) decision(id string) string {
	records, err := s.runtime.Runs().Records(s.t.Context(), id, 0)
	check(s.t, err)
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.Suspended:
			return "ask " + entry.Rule
		case journal.ToolCallStarted:
			if entry.Verdict != "" {
				return fmt.Sprint(entry.Verdict, " ", entry.Rule)
			}
		case journal.ToolCallFinished:
			return fmt.Sprint(entry.Verdict, " ", entry.Rule)
		}
	}
	return ""
}

// received returns the arguments of the calls of pay that have reached the server.
func (s *shop) received() (arguments []string) {
	for _, request := range s.server.Requests(mcptest.CallOf("pay")) {
		arguments = append(arguments, gjson.GetBytes(request.Params, "arguments").Raw)
	}
	return arguments
}

func TestGate_EntryPointsAgree(t *testing.T) {
	random := rand.New(rand.NewPCG(harness.Seed(t), 0))
	for range 4 {
		small, large := random.IntN(50), 50+random.IntN(50)
		s := newShop(t,
			approval.Rule{Name: "small", When: fmt.Sprint("has(args.amount) && args.amount <= ", small), Then: journal.VerdictAllow},
			approval.Rule{Name: "large", When: fmt.Sprint("has(args.amount) && args.amount > ", large), Then: journal.VerdictDeny},
			approval.Rule{Name: "leak", When: "tool.endsWith('pay') && 'untrusted' in labels", Then: journal.VerdictAsk})
		for _, amount := range []int{small, large, large + 1} {
			labelled, want := random.IntN(2) == 0, "ask @selectors"
			switch {
			case amount > large:
				want = "deny large"
			case labelled:
				want = "ask leak"
			case amount <= small:
				want = "allow small"
			}
			for _, entry := range s.entries {
				before, arguments := len(s.received()), fmt.Sprintf(`{"amount":%d}`, amount)
				got := s.decision(s.pay(entry, arguments, labelled))
				if sent := s.received()[before:]; got != want || slices.Equal(sent, []string{arguments}) != (want == "allow small" && entry != "host") {
					t.Errorf("%s, %s, labelled %t: got %q and sent %v, want %q", entry, arguments, labelled, got, sent, want)
				}
			}
		}
	}
}

func TestGate_RejectsAmbiguousArguments(t *testing.T) {
	s := newShop(t, approval.Rule{Name: "all", Then: journal.VerdictAllow})
	for _, entry := range []string{"model", "call_tool", "gateway"} {
		for _, arguments := range []string{`{"amount":9999,"amount":5}`, `{"amount":9999,"other":1e999}`, `{"Amount":9999}`} {
			if entry == "gateway" && strings.Count(arguments, "amount") == 2 {
				continue // the gateway rejects the request before it starts a Run
			}
			if got := s.decision(s.pay(entry, arguments, false)); got != "deny @arguments" || len(s.received()) > 0 {
				t.Errorf("%s, %s: got %q and sent %v", entry, arguments, got, s.received())
			}
		}
	}
}

func TestApprove_SendsEditedArguments(t *testing.T) {
	s := newShop(t, approval.Rule{Name: "large", When: "args.amount > 50", Then: journal.VerdictDeny})
	for _, entry := range slices.DeleteFunc(s.entries, func(entry string) bool { return entry == "host" || entry == "gateway" }) {
		const edit = `{"amount":7}`
		before, id := len(s.received()), s.pay(entry, `{"amount":40}`, false)
		for _, arguments := range []string{`{"amount":60}`, `{"amount":"1"}`, `{"amount":99,"amount":1}`, `[]`, edit} {
			if err := s.runtime.Runs().Approve(t.Context(), id, "", "ann", psych.WithArguments([]byte(arguments))); (err == nil) != (arguments == edit) {
				t.Fatalf("%s: approving with %s = %v", entry, arguments, err)
			}
		}
		run, err := s.runtime.Resume(t.Context(), id)
		check(t, err)
		result, err := run.Wait(t.Context())
		if sent := s.received()[before:]; err != nil || !slices.Equal(sent, []string{edit}) || !strings.Contains(result.Text, "replaced yours: "+edit) {
			t.Errorf("%s: sent %v, and the model read %q (%v)", entry, sent, result.Text, err)
		}
	}
}
