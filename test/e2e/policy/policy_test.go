package policy_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// shop has the tools web and pay. Its model makes the call "NAME ARGUMENTS" of its input and repeats the result.
// For the input "recall", it repeats the conversation's first result.
type shop struct {
	*node

	server  *mcptest.Server
	version spec.Version
	entries []string
}

func newShop(t *testing.T, rules ...approval.Rule) *shop {
	pay := mcptest.Tool{Name: "pay", InputSchema: `{"type":"object","properties":{"amount":{"type":"number","maximum":100}}}`}
	s := &shop{server: mcptest.NewServer(t, mcptest.Tools(harness.Tool("web", nil), pay)), entries: []string{"model", "call_tool", "host", "gateway"}}
	options := psych.Options{
		Store: harness.NewStore(t), MCP: &psych.MCP{}, Approvals: approval.Rules{Custom: rules, Labels: map[string][]string{"untrusted": {"s__web"}}},
		Tools: []psych.HostTool{psych.NewTool("pay", "Pays.", func(context.Context, psych.Scope, map[string]float64) (string, error) { return "ok", nil })},
		Model: psych.UseModel(scripted.Func(func(request model.Request, turn int) (scripted.Turn, error) {
			last := request.Messages[len(request.Messages)-1]
			if last.Role == model.RoleTool {
				return scripted.Turn{Text: last.Text}, nil
			}
			if last.Text == "recall" {
				first := slices.IndexFunc(request.Messages, func(message model.Message) bool { return message.Role == model.RoleTool })
				return scripted.Turn{Text: request.Messages[first].Text}, nil
			}
			name, arguments, _ := strings.Cut(last.Text, " ")
			return scripted.Turn{ToolCalls: []scripted.Call{{Name: name, Arguments: arguments}}}, nil
		})),
	}
	programs := func(*spec.Spec) {}
	if !testenv.IsQuick() {
		options.Sandbox, s.entries = newSandbox(t), append(s.entries, "program")
		programs = harness.WithPrograms(func(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend })
	}
	s.version = harness.Agent(t, func(agent *spec.Spec) { agent.Tools = []string{"pay"}; programs(agent) },
		spec.Server{Name: "s", URL: s.server.URL(), Preload: new(true)}, spec.Server{Name: "d", URL: s.server.URL(), Preload: new(false)})
	s.node = startNode(t, options, map[string]spec.Version{"agent": s.version})
	return s
}

// gateway makes a call without a session, and returns the ID of its Run.
func (s *shop) gateway(token, tool, arguments string) string {
	s.call(client{token: token, spec: "agent"}, tool, arguments)
	return s.newestRun()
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
		options = append(options, psych.Following(s.run(s.version, "s__web {}")))
	}
	return s.run(s.version, map[string]string{
		"model": "s__pay " + arguments, "host": "pay " + arguments, "call_tool": `call_tool {"server":"d","tool":"pay","arguments":` + arguments + "}",
		"program": fmt.Sprintf(`run_code {"code":%q}`, "await s__pay(**"+arguments+")"),
	}[entry], options...)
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
