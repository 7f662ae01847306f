//testenv:race

package models_test

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/varied"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	tokensqlite "github.com/psych-systems/psych-go/tokenstore/sqlite"
)

const (
	episodes        = 6 // with the pauses between them, about three days
	stepsPerEpisode = 10
	maxReported     = 20
)

// scopes reuse principal names, so that a key that omits the tenant causes a collision.
var scopes = []messages.Scope{
	{Tenant: "acme", Principal: "ann"}, {Tenant: "acme", Principal: "bob"},
	{Tenant: "globex", Principal: "ann"}, {Tenant: "initech", Principal: "ann"}, {Tenant: "umbrella", Principal: "bob"},
}

// simulation is the state that outlives each runtime.
type simulation struct {
	t    testing.TB
	seed uint64
	// random generates the schedule. The number of values taken from it must not depend on the runtime's
	// behaviour.
	random   *rand.Rand
	schedule []string
	counts   map[string]int
	// admitted counts the messages, including those that start a conversation.
	admitted      int
	conversations []*conversation

	options   psych.Options
	servers   []spec.Server
	authority *mcptest.AuthorizationServer
	crm, old  *mcptest.Server
	sdk, peer *mcptest.Host
	peers     map[string]peer
	tools     []mcptest.Tool

	mu      sync.Mutex // guards history.executions, history.requests and the fields after it
	history history
	// responses counts the model's responses to each task.
	responses map[string]int
	// refreshOwners maps each refresh token to its caller.
	refreshOwners map[string]string
	// lostGrants holds the losses of the current episode.
	lostGrants []lostGrant
	// prompts holds the latest request of each conversation and sub-agent, and cachedFollowUps counts the first
	// requests of Runs that were compared with one.
	prompts         map[string]prompt
	cachedFollowUps int
	// lists counts the requests that had a list of writes, by its kind.
	lists map[string]int
}

// The real runtime runs for three simulated days, with actor crashes, outages, revocations and bad responses. Each
// conversation and sub-agent has a random half of the features in simulation_features_test.go, such as programs, peers,
// deferred tools and compaction, and receives queued, steering and interrupting messages. Schedules need a longer period, so
// TestSchedules_OneRunPerTimeOverAYearOfCrashes in test/e2e/runs simulates them separately.
//
// The test then checks the journal and the servers' logs against the runtime's guarantees, and against approvals, rules and
// limits. For example, the model repeats any secret that it has read, and no tool that a label guards may receive one.
//
// A failure prints its seed, the schedule and the first broken Run. The seed determines the workload and the fault schedule,
// but not the order in which goroutines run, so repeat it:
//
//	PSYCH_CHAOS_SEED=8412 go test -count 20 -run Simulation ./test/e2e/models
func TestSimulation_KeepsGuarantees(t *testing.T) {
	testenv.Heavy(t, "simulates three days")
	t.Parallel()
	seed := harness.Seed(t)
	harness.Virtual(t, func(t testing.TB) {
		s := newSimulation(t, seed)
		for i := range episodes {
			s.runEpisode(i%3 != 2, i == episodes-1)
			// No runtime exists between episodes, because idle polling would dominate the cost.
			time.Sleep(4*time.Hour + s.duration(16*time.Hour))
		}
		s.greetAll()
		s.branchAll()
		s.check()
	})
}

func newSimulation(t testing.TB, seed uint64) *simulation {
	s := &simulation{
		t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), counts: map[string]int{}, refreshOwners: map[string]string{},
		history: history{executions: map[string]int{}, approved: map[string]bool{}, answers: map[string]int{}}, responses: map[string]int{},
	}
	s.prompts = map[string]prompt{}
	s.lists = map[string]int{}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("schedule of %s=%d:\n%s", harness.ChaosSeed, seed, strings.Join(s.schedule, "\n"))
		}
	})
	tokens, err := tokensqlite.Open(t.Context(), filepath.Join(t.TempDir(), "tokens.db"))
	s.must(err)
	t.Cleanup(func() { _ = tokens.Close() })
	s.options = psych.Options{
		Model: psych.UseModel(varied.Model{Port: s, Seed: seed, FreeText: []string{"note", "task", "question"}}),
		Store: harness.NewStore(t), TrustAnnotations: true,
		Approvals: rules(), Tools: s.hostTools(), Sandbox: interpreter{s},
		MCP: &psych.MCP{
			Secrets: keys{}, TokenStore: harness.Sealed(t, tokens), CallTimeout: 10 * time.Second,
			Redirect: consent{&harness.Consent{Network: nettest.NetworkOf(t)}},
		},
	}
	s.startPeers()
	return s
}

// runEpisode starts a runtime, admits Runs and closes the runtime. Unfinished Runs continue in
// the next episode; the last one waits for all of them.
func (s *simulation) runEpisode(faulty, last bool) {
	options, start := s.options, time.Now()
	if faulty {
		options.Faults = s.newPlan()
	}
	lost, garbled := pick(s.random, lostResponses...), pick(s.random, garbledResponses...)
	for _, server := range []*mcptest.Server{s.crm, s.old} {
		server.SetTools(s.reordered()...)
		server.On(mcptest.CallOf(toolLost), mcptest.Execute().Then(lost))
		server.On(mcptest.CallOf(toolGarbled), mcptest.Execute().Then(garbled))
	}
	s.logf("start a runtime; bad responses: %s, %s", lost, garbled)
	runtime := harness.Start(s.t, options)
	ctx, stopServing := context.WithCancel(s.t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { _ = runtime.Serve(ctx) })
	for range stepsPerEpisode {
		s.admit(runtime)
		s.sendMessage(runtime)
		if faulty {
			s.disruptPeer()
		}
		time.Sleep(s.duration(6 * time.Second))
		s.decideWaits()
	}
	for deadline := time.Now().Add(time.Hour); last && len(s.list(journal.StatusRunning))+len(s.list(journal.StatusSuspended)) > 0; {
		if time.Now().After(deadline) {
			s.t.Errorf("runs did not finish without faults: %+v %+v", s.list(journal.StatusRunning), s.list(journal.StatusSuspended))
			break
		}
		time.Sleep(10 * time.Second)
		s.decideWaits()
	}
	s.logf("close the runtime")
	if !faulty {
		s.history.calm = append(s.history.calm, [2]time.Time{start, time.Now()})
	}
	stopServing()
	serving.Wait()
	s.must(runtime.Close(s.t.Context()))
	s.mu.Lock()
	for _, lost := range s.lostGrants {
		s.history.lostGrants = append(s.history.lostGrants, lostGrant{lost.caller, lost.from, time.Now()})
	}
	s.counts["lost grants"] += len(s.lostGrants)
	s.lostGrants = nil
	s.mu.Unlock()
	if faulty {
		for _, hit := range options.Faults.Hits() {
			s.counts["faults in "+hit.Fault.Where]++
			if hit.Fault.What == faults.Outage {
				s.counts["outages"]++
			}
		}
	}
}

// crashPoints names a message that each kind of actor receives in every episode.
var crashPoints = map[string]string{
	"scheduler": "tick", "runs": "Drive", "run": "CallDone", "pool": "CallTool",
	"connection": "CallTool", "catalog": "GetCatalogue", "tokenrefresh": "NeedToken",
}

// newPlan crashes every kind of actor once and also at random, and causes two outages.
func (s *simulation) newPlan() *faults.Plan {
	options := []faults.Option{faults.Seed(s.random.Uint64())}
	panics := func() faults.What { return pick(s.random, faults.PanicBefore, faults.PanicAfter) }
	for _, actor := range faults.Actors {
		options = append(options,
			faults.Fault{What: panics(), Where: actor, On: crashPoints[actor], When: faults.Nth(1 + s.random.Uint64N(12))},
			faults.Fault{What: panics(), Where: actor, On: faults.Any, When: faults.OneIn(200)})
	}
	for range 2 {
		at := pick(s.random, [][2]string{
			{"model", "Generate"}, {"network", "tools/call"}, {"secrets", "Resolve"}, {"tokens", "Load"}, {"journal", "Append"},
		}...)
		options = append(options, faults.Fault{
			What: faults.Outage, Where: at[0], On: at[1], When: faults.Nth(1 + s.random.Uint64N(30)), For: s.duration(15 * time.Second),
		})
	}
	options = append(options, faults.Fault{What: faults.ResetAfter, Where: faults.Network, On: faults.Any, When: faults.OneIn(40)})
	plan := faults.New(s.t, options...)
	s.logf("use the fault plan with %s", strings.ReplaceAll(plan.String(), "\n", "; "))
	return plan
}

func (s *simulation) admit(runtime *psych.Runtime) {
	scope := pick(s.random, scopes...)
	s.admitted++
	// Admit fails during an outage of the journal.
	text := fmt.Sprint(nameOf(scope), " ", s.admitted)
	agent := s.newSpec(s.randomFor(text), 0)
	version, err := spec.New(*agent)
	s.must(err)
	var options []psych.StartOption
	if agent.ClientTools {
		options = append(options, withClientTool(psych.Steer()))
	}
	id, err := runtime.Admit(s.t.Context(), scope, version, text, options...)
	s.logf("start %q with %s: %s %v", text, agent.Instructions, id, err)
	if err != nil {
		s.counts["runs not admitted"]++
		return
	}
	s.conversations = append(s.conversations, &conversation{id, scope, version, []message{{text: text, acknowledged: true}}})
}

// disruptPeer occasionally restarts a server, or invalidates its tokens or sessions.
func (s *simulation) disruptPeer() {
	switch s.random.IntN(12) {
	case 0:
		s.logf("revoke the access tokens")
		s.authority.RevokeTokens()
	case 1:
		s.logf("drop the sessions")
		s.old.DropSessions()
	case 2, 3:
		name, downtime := pick(s.random, slices.Sorted(maps.Keys(s.peers))...), s.duration(8*time.Second)
		s.logf("stop %s for %s", name, downtime)
		s.peers[name].Stop()
		time.Sleep(downtime)
		s.peers[name].Start()
	}
}

// decideWaits answers each question, approves most waiting calls and denies the others.
func (s *simulation) decideWaits() {
	runs, ctx := psych.NewRuns(s.options.Store), s.t.Context()
	for _, run := range s.list(journal.StatusSuspended) {
		// A child's request is decided on the child or on its root, whichever is listed first.
		result, _ := runs.Get(ctx, run.RunID)
		for _, wait := range result.Waits {
			id, seen := argumentsOf(wait.Arguments).ID, psych.Seen(result.Seq)
			// Each decision fails for a call that is no longer waiting.
			switch {
			case wait.Reason == journal.ReasonInput:
				form := `{"question": {"action": "accept", "content": {"answer": %q}}}`
				if wait.ForClient() {
					form = `{"result": {"action": "accept", "content": {"text": %q}}}`
				}
				if runs.Answer(ctx, run.RunID, wait.CallID, "user", fmt.Appendf(nil, form, id), seen) == nil {
					s.history.answers[id]++
				}
			case wait.Reason != journal.ReasonApproval:
			case s.randomFor("approval "+id).IntN(3) == 0:
				if runs.Deny(ctx, run.RunID, wait.CallID, "operator", "", seen) == nil {
					s.history.denied = append(s.history.denied, id)
					s.counts["denials"]++
				}
			case runs.Approve(ctx, run.RunID, wait.CallID, "operator", seen) == nil:
				s.history.approved[id] = true
				s.counts["approvals"]++
			}
		}
	}
}

// count adds what happened in a Run to the counts.
func (s *simulation) count(records []journal.Record) {
	for _, record := range records {
		s.counts["records "+string(record.Entry.Type())]++
		if compacted, ok := record.Entry.(journal.ContextCompacted); ok && compacted.Shortened != "" {
			s.counts["shortened messages"]++
		}
		if end, ok := record.Entry.(journal.RunFinished); ok && end.Error != nil {
			s.counts["runs failed with "+string(end.Error.Kind)]++
		}
	}
	for _, c := range callsOf(records) {
		for _, finished := range c.outcomes {
			s.counts["calls "+string(finished.Outcome)]++
			ok := finished.Outcome == journal.OutcomeOK
			for what, is := range map[string]bool{
				"ok " + c.tool: ok, "calls ok on " + c.server: ok && c.server != "", "calls ok in programs": ok && c.parent != nil,
				"denied by " + finished.Rule: finished.Verdict == journal.VerdictDeny, "calls in calm episodes": s.history.isCalm(c.requestedAt, c.finishedAt),
			} {
				if is {
					s.counts[what]++
				}
			}
		}
	}
}

// check verifies the guarantees, and that enough happened for them to be tested.
func (s *simulation) check() {
	var violations []string
	for _, run := range s.list("") {
		records, err := s.options.Store.Read(s.t.Context(), run.RunID, 0)
		s.must(err)
		s.history.runs = append(s.history.runs, records)
		s.counts["runs "+string(run.Status)]++
		s.count(records)
		violations = append(violations, specViolations(records)...)
	}
	for _, r := range s.authority.Requests(mcptest.TokenEndpoint) {
		if strings.Contains(string(r.Body), "grant_type=refresh_token") {
			s.counts["token refreshes"]++
		}
	}
	s.history.requests = append(s.history.requests, s.requests()...)
	states := foldRuns(s.t, s.history.runs)
	violations = slices.Concat(violations, s.history.violations(), treeViolations(s.history.runs, states))
	for _, c := range s.conversations {
		line, err := psych.NewRuns(s.options.Store).Line(s.t.Context(), c.id)
		s.must(err)
		violations = append(violations, c.violations(states[line[len(line)-1]])...)
	}
	for _, state := range states {
		s.counts["steering messages"] += len(state.Received)
		for what, is := range map[string]bool{"children": state.Started.Parent != nil, "queued messages": state.Started.Queued, "interrupts": state.Started.Interrupts != ""} {
			if is {
				s.counts[what]++
			}
		}
	}
	for _, violation := range violations[:min(len(violations), maxReported)] {
		s.t.Error(violation)
	}
	for _, records := range s.history.runs {
		if len(violations) > 0 && slices.Contains(strings.Fields(violations[0]), records[0].RunID) {
			for _, record := range records {
				s.t.Logf("%.500s", jsonOf(record))
			}
		}
	}
	s.counts["cached follow-ups"] = s.cachedFollowUps
	maps.Copy(s.counts, s.lists)
	required := []string{
		"runs completed", "calls ok", "calls unknown", "calls refused", "calls in calm episodes",
		"approvals", "denials", "outages", "token refreshes", "queued messages", "steering messages", "interrupts", "shortened messages",
		"cached follow-ups", "lists of writes", "lists with indirect writes", "lists with unknown outcomes", "lists on a branch",
	}
	for _, actor := range faults.Actors {
		required = append(required, "faults in "+actor)
	}
	for _, f := range features() {
		required = append(required, f.evidence)
	}
	for _, what := range required {
		if s.counts[what] == 0 {
			s.t.Errorf("the simulation had no %s", what)
		}
	}
	s.t.Logf("seed %d, until %s, %d violations: %v", s.seed, time.Now().UTC().Format(time.Stamp), len(violations), s.counts)
}

func (s *simulation) list(status journal.Status) []journal.Summary {
	runs, err := s.options.Store.Runs(s.t.Context(), journal.Query{Status: status, Limit: -1})
	s.must(err)
	return runs
}

// randomFor returns a generator that depends only on the seed and key, for use in any order.
func (s *simulation) randomFor(key string) *rand.Rand {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(key))
	return rand.New(rand.NewPCG(s.seed, hash.Sum64()))
}

// duration draws a positive duration up to limit.
func (s *simulation) duration(limit time.Duration) time.Duration {
	return time.Duration(1+s.random.Int64N(limit.Milliseconds())) * time.Millisecond
}

func (s *simulation) logf(format string, values ...any) {
	s.schedule = append(s.schedule, time.Now().UTC().Format(time.StampMilli)+" "+fmt.Sprintf(format, values...))
}

func (s *simulation) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
