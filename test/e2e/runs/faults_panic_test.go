//testenv:race

package runs_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// panicOn returns a paused plan. After [faults.Plan.Release], the plan makes an actor panic on the next
// message of the given type.
func panicOn(t testing.TB, where, on string) *faults.Plan {
	t.Helper()
	plan := faults.New(t, faults.Fault{What: faults.PanicBefore, Where: where, On: on, When: faults.Nth(1)})
	plan.Hold()
	return plan
}

// payments counts executions by their arguments.
type payments struct {
	mu   sync.Mutex
	paid map[string]int
}

// tool returns a tool that must not be repeated. It waits for release unless that is nil.
func (p *payments) tool(release <-chan struct{}) mcptest.Tool {
	return mcptest.Tool{Name: "pay", Call: func(ctx context.Context, c mcptest.Call) mcptest.Result {
		p.mu.Lock()
		if p.paid == nil {
			p.paid = map[string]int{}
		}
		p.paid[string(c.Arguments)]++
		p.mu.Unlock()
		if release != nil {
			select {
			case <-release:
			case <-ctx.Done():
			}
		}
		return mcptest.Text("paid " + string(c.Arguments))
	}}
}

func (p *payments) times(arguments string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paid[arguments]
}

func TestConnectionPanic_GivesEachCallOneOutcome(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const calls = 64
		release, counted := make(chan struct{}), &payments{}
		server := mcptest.NewServer(t, mcptest.Tools(counted.tool(release)))
		trap := panicOn(t, "connection", "GetCatalogue")
		many := harness.Ask()
		for i := range calls {
			many.ToolCalls = append(many.ToolCalls, harness.Call(fmt.Sprint(i), "crm__pay", fmt.Sprintf(`{"n":%d}`, i)))
		}
		runtime := harness.Start(t, psych.Options{
			Faults: trap, Model: psych.UseModel(harness.Play(many, harness.Say("done"))), MCP: &psych.MCP{}, Approvals: harness.NoApprovals,
		})
		version := harness.Agent(t, func(s *spec.Spec) { s.CallOrder = spec.CallOrderNone }, spec.Server{Name: "crm", URL: server.URL()})
		neighbour, err := runtime.Start(t.Context(), messages.Scope{Tenant: "globex"}, version, "go")
		if err != nil {
			t.Fatal(err)
		}
		server.WaitFor(mcptest.CallOf("pay"), calls)
		run, err := runtime.Start(t.Context(), harness.Acme, version, "go")
		if err != nil {
			t.Fatal(err)
		}
		server.WaitFor(mcptest.CallOf("pay"), 2*calls)
		trap.Release()
		if _, err := runtime.Probe(t.Context(), harness.Acme, psych.ProbeTarget{URL: server.URL()}); failure.KindOf(err) != failure.KindMcpServerUnreachable {
			t.Errorf("the request that the connection panicked on ended %v", err)
		}
		got := harness.Follow(t, run)
		close(release)
		if len(got.Finished) != calls || len(got.Started) != calls || got.End.State != journal.StateCompleted {
			t.Errorf("%d calls have an outcome and the run ended %+v", len(got.Finished), got.End)
		}
		for id, outcome := range got.Finished {
			if outcome.Outcome != journal.OutcomeUnknown {
				t.Errorf("call %s ended %+v", id, outcome)
			}
		}
		for id, outcome := range harness.Follow(t, neighbour).Finished {
			if outcome.Outcome != journal.OutcomeOK {
				t.Errorf("the neighbour's call %s ended %+v", id, outcome)
			}
		}
		for i := range calls {
			if times := counted.times(fmt.Sprintf(`{"n":%d}`, i)); times != 2 {
				t.Errorf("call %d was executed %d times for two tenants", i, times)
			}
		}
	})
}

// The Run's actor panics on its first message, in the next Run on its second, and so on.
func TestRunPanic_CompletesWithoutRepeatingCalls(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		counted := &payments{}
		server := mcptest.NewServer(t, mcptest.Tools(counted.tool(nil)), mcptest.Cache(0, "private"))
		trap := &harness.PanicInjector{}
		input := func(run int, call string) string { return fmt.Sprintf(`{"run":%d,"call":%q}`, run, call) }
		for when, after := range map[string]bool{"before": false, "after": true} {
			panics := map[string]int{}
			for n := 1; ; n++ {
				runtime := harness.Start(t, testhook.With(psych.Options{
					MCP: &psych.MCP{}, Approvals: harness.NoApprovals,
					Model: psych.UseModel(harness.Play(
						harness.Ask(harness.Call("a", "crm__pay", input(n, when+"a")), harness.Call("b", "call_tool", `{"server":"vault","tool":"pay","arguments":`+input(n, when+"b")+`}`)),
						harness.Ask(harness.Call("c", "crm__pay", input(n, when+"c")), harness.Call("d", "crm__none", `{}`)), harness.Say("done"))),
				}, testhook.Settings{Middleware: testhook.Middleware{Run: trap.Middleware()}}))
				trap.Over(n, after)
				got := harness.RunAgent(t, runtime, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()},
					spec.Server{Name: "vault", URL: server.URL(), Preload: new(false)}))
				where := fmt.Sprintf("%s message %d, a %s", when, n, trap.On())
				if got.End.State != journal.StateCompleted || len(got.Finished) != 4 || len(got.Turns) != 3 {
					t.Errorf("%s: the run ended %+v after %d turns, its calls %+v", where, got.End, len(got.Turns), got.Finished)
				}
				for id, outcome := range got.Finished {
					times, ended := counted.times(input(n, when+id)), outcome.Outcome
					if id == "d" && ended == journal.OutcomeRefused {
						continue
					}
					if ended != journal.OutcomeOK && ended != journal.OutcomeUnknown || times > 1 || ended == journal.OutcomeOK && times != 1 {
						t.Errorf("%s: call %s ended %s and was executed %d times", where, id, ended, times)
					}
				}
				if trap.On() == "" {
					break
				}
				panics[trap.On()]++
			}
			for _, kind := range []string{"*actor.Started", "*messages.Catalogue", "*messages.CallDone", "*async.Done"} {
				if panics[kind] == 0 {
					t.Errorf("%s: no run panicked on a %s: %v", when, kind, panics)
				}
			}
		}
	})
}

func TestPoolPanic_FinishesRunsThatAreListingTools(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const keys = 50
		server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", nil)))
		release := make(chan struct{})
		server.On("tools/list", mcptest.Until(release))
		trap := panicOn(t, "pool", "ListConnections")
		runtime := harness.Start(t, psych.Options{
			Faults: trap, Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__find", `{}`)), harness.Say("done"))), MCP: &psych.MCP{},
		})
		version := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()})
		all := func() []*psych.Run {
			var runs []*psych.Run
			for i := range keys {
				run, err := runtime.Start(t.Context(), messages.Scope{Tenant: fmt.Sprint("t", i)}, version, "go")
				if err != nil {
					t.Fatal(err)
				}
				runs = append(runs, run)
			}
			return runs
		}
		resolving := all()
		server.WaitFor("tools/list", keys)
		trap.Release()
		if _, err := runtime.Connections(t.Context(), ""); failure.KindOf(err) != failure.KindMcpServerUnreachable {
			t.Errorf("the request that the pool panicked on ended %v", err)
		}
		for _, run := range resolving {
			got := harness.Follow(t, run)
			if got.End.State != journal.StateFailed || got.End.Error.Kind != failure.KindMcpServerUnreachable || strings.HasSuffix(got.End.Error.Message, ":") {
				t.Errorf("a run ended %+v", got.End)
			}
		}
		close(release)
		for _, run := range all() {
			if got := harness.Follow(t, run); got.End.State != journal.StateCompleted || got.Finished["a"].Outcome != journal.OutcomeOK {
				t.Errorf("a later run ended %+v", got.End)
			}
		}
	})
}

func TestServerRestart_NeverOffersPartialToolList(t *testing.T) {
	t.Parallel()
	for name, revision := range map[string]mcptest.Option{"2026-07-28": mcptest.Modern(), "2025-11-25": mcptest.Legacy("2025-11-25")} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				server := mcptest.NewServer(t, revision, mcptest.PageSize(1), mcptest.Tools(harness.Tool("find", nil), harness.Tool("more", nil)))
				executed, never := make(chan struct{}), make(chan struct{})
				server.On("tools/list", mcptest.Ordinary().Once(), mcptest.Execute().Then(mcptest.Tell(executed), mcptest.Until(never)).Once())
				runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "crm__more", `{}`)), harness.Say("done")))})
				version := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()})
				run, err := runtime.Start(t.Context(), harness.Acme, version, "go")
				if err != nil {
					t.Fatal(err)
				}
				<-executed
				server.Restart()
				got := harness.Follow(t, run)
				if got.End.State != journal.StateCompleted && got.End.Error.Kind != failure.KindMcpServerUnreachable {
					t.Errorf("the run whose list was interrupted ended %+v", got.End)
				}
				for _, turn := range got.Turns {
					if len(turn.Tools) != 2 {
						t.Errorf("half a list was offered: %+v", turn.Tools)
					}
				}
				harness.WaitFor(t, func() bool {
					got := harness.RunAgent(t, runtime, version)
					return got.End.State == journal.StateCompleted && got.Finished["a"].Outcome == journal.OutcomeOK
				})
			})
		})
	}
}
