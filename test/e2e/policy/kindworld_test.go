package policy_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/spec"
)

// route specifies who calls the tool under test.
type route string

const (
	byModel    route = "model"
	bySubAgent route = "sub-agent"
	byProgram  route = "program"
)

// cell is a tool and a route to it.
type cell struct {
	fixture
	row   *toolkind.Row
	route route
}

// world is a deployment in virtual time for one cell.
type world struct {
	cell
	*node

	store     journal.Store
	serverURL string
	// A check may change options and limits before it starts the first Run.
	options psych.Options
	limits  spec.Limits
	version spec.Version
	// serving means that some process executes the Runs.
	serving bool

	// decide is called for each wait for an approval, and approves by default. held lists those waits.
	decide func(id string, wait journal.Suspended) error
	held   []journal.Suspended
	// tick, if set, is called before each poll of the Run.
	tick func(id string)
	// executions counts the calls of [world.respond], and blocked those that have not returned. unanswered means
	// that the Run waits for input that never arrives.
	executions, blocked atomic.Int32
	unanswered          bool
}

// approver is the name under which evaluations decide, so that they reproduce the text of a denial.
const approver = "eval"

// suspendable is a journal in memory in which Runs can be suspended. It costs much less than a new database.
type suspendable struct{ *memory.Store }

func (suspendable) Durable() bool { return true }

func newWorld(t testing.TB, c cell) *world {
	w := &world{cell: c, node: &node{t: t}, store: suspendable{memory.New(100)}}
	w.serverURL = w.newServer().URL()
	w.decide = func(id string, wait journal.Suspended) error {
		return w.runtime.Runs().Approve(t.Context(), id, wait.CallID, approver)
	}
	w.options = psych.Options{
		Model: psych.UseModel(w), Sandbox: planSandbox{w}, Approvals: harness.NoApprovals, Lease: 2 * time.Second,
		MCP: &psych.MCP{Secrets: harness.Secrets{"acme": {"token": credential}}},
		Tools: []psych.HostTool{psych.NewTool("echo", "Echoes.", func(ctx context.Context, _ psych.Scope, in map[string]string) (string, error) {
			return w.respond(ctx, in["q"]), ctx.Err()
		})},
	}
	return w
}

// baseSpec returns a Spec with the tools base__source, base__probe, base__dump and base__echo.
func (w *world) baseSpec() *spec.Spec {
	return &spec.Spec{Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{w.server("base", true)}}
}

// newVersion returns a Spec that reaches the tool by the cell's route.
func (w *world) newVersion() spec.Version {
	root := w.baseSpec()
	caller := root
	switch w.route {
	case bySubAgent:
		caller = w.baseSpec()
		root.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: caller}}
	case byProgram:
		grantPrograms(w, root)
	}
	if w.grant != nil {
		w.grant(w, caller)
	}
	root.Name, root.Limits = "agent", w.limits
	version, err := spec.New(*root)
	check(w.t, err)
	return version
}

// steps returns the root's calls that make a call of the tool by the cell's route.
func (w *world) steps(call step) []step {
	direct := append(slices.Clone(w.before), call)
	switch w.route {
	case bySubAgent:
		return []step{{"helper", fmt.Sprintf(`{"task":%q}`, plan(direct...))}}
	case byProgram:
		return append(slices.Clone(w.before), step{"run_code", fmt.Sprintf(`{"code":%q}`, plan(call))})
	default:
		return direct
	}
}

// calling returns the steps that call the tool with a word.
func (w *world) calling(word string) []step { return w.steps(w.cell.call(word)) }

func (w *world) startRuntime(store journal.Store) *psych.Runtime {
	options := w.options
	options.Store = store
	return harness.Start(w.t, options)
}

// serve makes a process execute the Runs until stop is called.
func (w *world) serve(runtime *psych.Runtime) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { runtime.Serve(ctx) })
	w.t.Cleanup(serving.Wait)
	w.serving = true
	return func() {
		cancel()
		_ = runtime.Close(harness.Timeout(w.t, time.Second)) // it fails after a crash
	}
}

// offering is a store that adds a client's tools to each Run, as the chat protocols do.
type offering struct {
	journal.Store
	tools []journal.ClientTool
}

func (o offering) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	if started, ok := records[0].Entry.(journal.RunStarted); ok {
		started.ClientTools, records = o.tools, slices.Clone(records)
		records[0].Entry = started
	}
	return o.Store.Append(ctx, id, expected, records)
}

func (o offering) Unwrap() journal.Store { return o.Store }

func (w *world) admit(steps []step) string {
	if w.runtime == nil {
		store := w.store
		if w.offered != nil {
			store = offering{store, w.offered}
			if !w.serving { // a process that admits a Run would not read its first record from the store
				w.serve(w.startRuntime(w.store))
			}
		}
		w.runtime, w.version = w.startRuntime(store), w.newVersion()
	}
	id, err := w.runtime.Admit(w.t.Context(), harness.Acme, w.version, plan(steps...))
	check(w.t, err)
	if !w.serving {
		w.serve(w.runtime)
	}
	return id
}

// finished is a Run that has finished.
type finished struct {
	psych.Result
	id  string
	err error
}

// play executes a Run to its end, and checks that each call has exactly one outcome.
func (w *world) play(steps []step) finished {
	w.t.Helper()
	id := w.admit(steps)
	for start := time.Now(); time.Since(start) < 3*time.Minute; time.Sleep(500 * time.Millisecond) {
		if w.tick != nil {
			w.tick(id)
		}
		switch result, err := w.runtime.Runs().Get(w.t.Context(), id); result.State {
		case "":
			check(w.t, err)
		case psych.StateSuspended:
			w.resolve(id, result.Waits[0])
		default:
			w.checkOutcomes()
			return finished{result, id, err}
		}
	}
	w.t.Fatalf("the Run did not finish: %+.300v", w.records(id))
	return finished{}
}

// resolve acts as the approver, or as the caller that supplies the tool's result.
func (w *world) resolve(id string, wait journal.Suspended) {
	if wait.Reason == journal.ReasonApproval {
		w.held = append(w.held, wait)
		check(w.t, w.decide(id, wait))
		return
	}
	request := string(wait.Input.Requests) + string(wait.Arguments)
	if w.unanswered = strings.Contains(request, hanging); !w.unanswered {
		answer := fmt.Sprintf(w.answer, w.respond(w.t.Context(), request))
		check(w.t, w.runtime.Runs().Answer(w.t.Context(), id, wait.CallID, approver, []byte(answer)))
	}
}

func (w *world) runIDs() (ids []string) {
	runs, err := w.runtime.Runs().List(w.t.Context(), journal.Query{})
	check(w.t, err)
	for _, run := range runs {
		ids = append(ids, run.RunID)
	}
	return ids
}

// checkOutcomes checks that every Run has finished, with exactly one outcome for each call.
func (w *world) checkOutcomes() {
	w.t.Helper()
	for _, id := range w.runIDs() {
		only[journal.RunFinished](w.node, id)
		outcomes := map[string]int{}
		for _, response := range entries[journal.ModelCallFinished](w.node, id) {
			for _, call := range response.ToolCalls {
				outcomes[call.CallID] = 0
			}
		}
		for _, call := range entries[journal.ToolCallStarted](w.node, id) {
			outcomes[call.CallID] = 0
		}
		for _, call := range entries[journal.ToolCallFinished](w.node, id) {
			outcomes[call.CallID]++
		}
		for call, n := range outcomes {
			if n != 1 {
				w.t.Errorf("call %s of %s has %d outcomes", call, id, n)
			}
		}
	}
}

// outcome returns the outcome of the Run's call of the tool, with the verdict and rule that started or stopped it.
func (w *world) outcome(run finished) journal.ToolCallFinished {
	w.t.Helper()
	id := run.id
	if w.route == bySubAgent {
		id += "-1"
	}
	for _, call := range entries[journal.ToolCallFinished](w.node, id) {
		if call.Name != w.name && call.Name != w.shown().name {
			continue
		}
		for _, started := range entries[journal.ToolCallStarted](w.node, id) {
			if started.CallID == call.CallID && call.Verdict == "" {
				call.Verdict, call.Rule = started.Verdict, started.Rule
			}
		}
		return call
	}
	w.t.Fatalf("no call of %s in %+.300v", w.name, w.records(id))
	return journal.ToolCallFinished{}
}

// wantResult checks that the call succeeded, and that the root's model received the result for a word.
func (w *world) wantResult(run finished, word string) {
	w.t.Helper()
	if call := w.outcome(run); call.Outcome != journal.OutcomeOK || !strings.Contains(run.Text, "result-of-"+word) {
		w.t.Errorf("the call is %s (%.300s) and the Run %s (%v) with %.300q, want the result for %s", call.Outcome, call.Result, run.State, run.err, run.Text, word)
	}
}

// wantDenied checks that a rule stopped the call, that the tool never ran, and that the root's model received text.
func (w *world) wantDenied(run finished, rule, text string) {
	w.t.Helper()
	call := w.outcome(run)
	if call.Outcome != journal.OutcomeRefused || call.Verdict != journal.VerdictDeny || call.Rule != rule {
		w.t.Errorf("the call is %s by %q %q (%.300s), want a denial by %s", call.Outcome, call.Verdict, call.Rule, call.Result, rule)
	}
	if w.executions.Load() != 0 || run.State != journal.StateCompleted || !strings.Contains(run.Text, text) {
		w.t.Errorf("after %d executions the Run is %s (%v) with %.300q, want %q", w.executions.Load(), run.State, run.err, run.Text, text)
	}
}

var errCrashed = errors.New("the process has crashed")

// crashing is the store of a process that dies after a number of appends. The last one is stored, but the process
// does not learn that.
type crashing struct {
	journal.Store
	left atomic.Int32
}

func (c *crashing) crashed() bool { return c.left.Load() <= 0 }

func (c *crashing) Unwrap() journal.Store { return c.Store }

func (c *crashing) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	left := c.left.Add(-1)
	if left < 0 {
		return errCrashed
	}
	if err := c.Store.Append(ctx, id, expected, records); left > 0 {
		return err
	}
	return errCrashed
}

func (c *crashing) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	if c.crashed() {
		return nil, errCrashed
	}
	return c.Store.Renew(ctx, owner, lease)
}
