package runs_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// commands is a model that reads the Run's input as a script. Each response uses 10 tokens. After the script's last
// turn, the model responds with all tool results, joined in brackets.
//
//	crm__read;crm__write   ";" separates turns: the model calls crm__read, and in its next turn crm__write.
//	crm__read,crm__write   "," separates the parallel calls of one turn.
//	child:crm__read        ":" calls a sub-agent. The rest is that sub-agent's script, so "child:leaf:hang" makes
//	                       the root call child, which calls leaf, whose model request then hangs.
//	child:a+b/c            In a sub-agent's script, "+" stands for "," and "/" for ";", so child gets "a,b;c".
//
// These words replace a whole turn:
//
//	stop     The model gives its final response.
//	fail     The request fails with a model error.
//	hang     The request blocks until it is cancelled.
//	silent   The response is empty.
//	slow     After slowTurn, the model responds with the text "so far" and a call of crm__read.
//	slow..   The same, one second later for each dot.
type commands struct{}

const slowTurn = 4 * time.Second

func (commands) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	turn, results := 0, []string{}
	for _, message := range request.Messages {
		switch message.Role {
		case model.RoleAssistant:
			turn++
		case model.RoleTool:
			results = append(results, message.Text)
		}
	}
	response := model.Response{Usage: model.Usage{Input: new(int64(9)), Output: new(int64(1))}}
	switch turns := strings.Split(request.Messages[0].Text, ";"); {
	case turn >= len(turns) || turns[turn] == "stop":
		response.Text = "[" + strings.Join(results, " ") + "]"
	case turns[turn] == "fail":
		return response, failure.New(failure.KindModelError, "broken", nil)
	case turns[turn] == "silent":
	case strings.TrimRight(turns[turn], ".") == "slow":
		extra := time.Duration(strings.Count(turns[turn], ".")) * time.Second
		select {
		case <-time.After(slowTurn + extra):
			response.Text, response.ToolCalls = "so far", []model.ToolCall{harness.Call(fmt.Sprint("c", turn), "crm__read", "{}")}
		case <-ctx.Done():
			return response, ctx.Err()
		}
	case turns[turn] == "hang":
		<-ctx.Done()
		return response, ctx.Err()
	default:
		for i, call := range strings.Split(turns[turn], ",") {
			name, task, delegates := strings.Cut(call, ":")
			arguments := "{}"
			if delegates {
				arguments = fmt.Sprintf(`{"task":%q}`, strings.NewReplacer("/", ";", "+", ",").Replace(task))
			}
			response.ToolCalls = append(response.ToolCalls, harness.Call(fmt.Sprint("c", turn, i), name, arguments))
		}
	}
	return response, nil
}

// treeFixture is a runtime with a tree of three Specs: the root calls "child", which calls "leaf". All use one server.
type treeFixture struct {
	*psych.Runtime
	t       testing.TB
	server  *harness.Ledger
	version spec.Version
}

func newTreeFixture(t testing.TB, options psych.Options, change func(*spec.Spec)) treeFixture {
	return newFixtureWithModel(t, commands{}, options, change)
}

func newFixtureWithModel(t testing.TB, port model.Port, options psych.Options, change func(*spec.Spec)) treeFixture {
	server := harness.NewLedger(t)
	agent := func(name string, agents ...spec.Agent) []spec.Agent {
		return []spec.Agent{{Name: name, Description: "Helps.", Spec: &spec.Spec{
			Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{harness.ServerSpec(server.Server)}, Agents: agents,
		}}}
	}
	version := harness.Agent(t, func(s *spec.Spec) {
		if s.Agents = agent("child", agent("leaf")...); change != nil {
			change(s)
		}
	}, harness.ServerSpec(server.Server))
	options.Model, options.MCP = psych.UseModel(port), &psych.MCP{}
	return treeFixture{harness.Start(t, options), t, server, version}
}

func (f treeFixture) start(input string) *psych.Run {
	run, err := f.Start(f.t.Context(), harness.Acme, f.version, input)
	if err != nil {
		f.t.Fatal(err)
	}
	return run
}

func (f treeFixture) wait(run *psych.Run, want journal.RunState) psych.Result {
	f.t.Helper()
	result, err := run.Wait(harness.Timeout(f.t, time.Hour))
	if result.State != want {
		f.t.Fatalf("the run is %q (%v), want %q", result.State, err, want)
	}
	return result
}

func (f treeFixture) resume(id string, want journal.RunState) psych.Result {
	f.t.Helper()
	run, err := f.Resume(f.t.Context(), id)
	if err != nil {
		f.t.Fatal(err)
	}
	return f.wait(run, want)
}

// statuses returns the status of each Run, sorted by ID.
func (f treeFixture) statuses() (statuses []string) {
	runs, err := f.Runs().List(f.t.Context(), journal.Query{Limit: 1000})
	if err != nil {
		f.t.Fatal(err)
	}
	slices.SortFunc(runs, func(a, b journal.Summary) int { return strings.Compare(a.RunID, b.RunID) })
	for _, run := range runs {
		statuses = append(statuses, string(run.Status))
	}
	return statuses
}

// treeOnEachStore runs a test in virtual time: in memory, on SQLite, and on SQLite with one slot.
func treeOnEachStore(t *testing.T, test func(t testing.TB, options psych.Options)) {
	for _, name := range []string{"memory", "durable", "one slot"} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				options := psych.Options{Approvals: harness.NoApprovals}
				if name != "memory" {
					options.Store = harness.NewStore(t)
				}
				if name == "one slot" {
					options.MaxRunsPerTenant = 1
				}
				test(t, options)
			})
		})
	}
}

func TestTree_CompletesWithoutWaitingForATimer(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f, start := newTreeFixture(t, options, nil), time.Now()
		result := f.wait(f.start("child:crm__read,child:leaf:crm__write,crm__read;child:stop"), journal.StateCompleted)
		if want := "[[read done] [[write done]] read done []]"; result.Text != want || result.Usage.Tokens() != 100 {
			t.Errorf("got %s for %d tokens, want %s for 100", result.Text, result.Usage.Tokens(), want)
		}
		if got := f.statuses(); !slices.Equal(got, slices.Repeat([]string{"completed"}, 5)) || time.Since(start) > 2*time.Second {
			t.Errorf("after %s the Runs are %v", time.Since(start), got)
		}
	})
}

func TestChild_FailureListsTheWritesOfItsSubtree(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f := newTreeFixture(t, options, nil)
		text := f.wait(f.start("child:crm__read/crm__drop/leaf:crm__write/fail"), journal.StateCompleted).Text
		if !strings.Contains(text, "broken") || !strings.Contains(text, "\n- crm__drop {} (outcome ok)\n- crm__write {} (outcome ok)") || strings.Contains(text, "crm__read") {
			t.Errorf("the parent read %s", text)
		}
	})
}

func TestCancel_EndsDescendantsBeforeTheRoot(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f := newTreeFixture(t, options, nil)
		run := f.start("child:leaf:hang,child:hang")
		time.Sleep(time.Minute)
		run.Cancel()
		f.wait(run, journal.StateAborted)
		if got := f.statuses(); len(got) < 3 || slices.ContainsFunc(got, func(status string) bool { return status != "aborted" }) {
			t.Errorf("the Runs are %v", got)
		}
	})
}

func TestDeadline_OfTheRootCoversTheTree(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f, start := newTreeFixture(t, options, func(s *spec.Spec) { s.Limits.Deadline = time.Minute }), time.Now()
		f.wait(f.start("child:leaf:hang,child:hang,child:hang"), journal.StateFailed)
		if got := f.statuses(); slices.Contains(got, "running") || slices.Contains(got, "cancelling") || time.Since(start) > 65*time.Second {
			t.Errorf("after %s the Runs are %v", time.Since(start), got)
		}
	})
}

func TestMaxTokens_OfTheRootCoverTheTree(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		f := newTreeFixture(t, options, func(s *spec.Spec) { s.Limits.MaxTokens = 60 })
		task := "child:" + strings.Repeat("crm__read/crm__write/", 4) + "stop"
		run := f.start(task + "," + task)
		f.wait(run, journal.StateFailed)
		runs, _ := f.Runs().Search(t.Context(), journal.Filter{})
		var tokens int64
		for _, one := range runs {
			tokens += one.Tokens
		}
		if _, err := run.Wait(t.Context()); failure.KindOf(err) != failure.KindBudgetExceeded || tokens < 60 || tokens > 70 {
			t.Errorf("the tree used %d tokens and ended with %v", tokens, err)
		}
	})
}

func TestApproval_OfAGrandchildIsDecidedOnTheRoot(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Store: harness.NewStore(t), MaxRunsPerTenant: 1, Approvals: approval.Rules{
			Labels: map[string][]string{"private": {"crm__read"}},
		}}, nil)
		run := f.start("crm__read;child:leaf:crm__write,child:crm__drop")
		waits := f.awaitWaits(run.ID(), 2)
		if len(waits) != 2 || waits[0].Name != "crm__write" || waits[0].Origin.Agent != "child/leaf" || len(waits[0].Labels) != 1 {
			t.Fatalf("the root waits for %+v", waits)
		}
		time.Sleep(11 * time.Minute) // longer than the deadline
		if err := f.Runs().Approve(t.Context(), run.ID(), waits[0].CallID, "ann"); err != nil {
			t.Fatal(err)
		}
		if waits = f.resume(run.ID(), psych.StateSuspended).Waits; len(waits) != 1 || waits[0].Name != "crm__drop" {
			t.Fatalf("the root waits for %+v", waits)
		}
		if err := f.Runs().Deny(t.Context(), waits[0].Origin.RunID, "", "ann", "no"); err != nil {
			t.Fatal(err)
		}
		if text := f.resume(run.ID(), journal.StateCompleted).Text; !strings.Contains(text, "[[write done]]") || f.server.Ran() != [3]int32{1, 1, 0} {
			t.Errorf("the tools ran %v times, and the result is %s", f.server.Ran(), text)
		}
	})
}

func TestAllow_NarrowsTheChild(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newTreeFixture(t, psych.Options{Approvals: harness.NoApprovals}, func(s *spec.Spec) { s.Agents[0].Allow = []string{"crm__r*"} })
		f.wait(f.start("child:crm__read/crm__write/leaf:crm__write"), journal.StateCompleted)
		if f.server.Ran() != [3]int32{1, 0, 0} {
			t.Errorf("the tools ran %v times", f.server.Ran())
		}
	})
}
