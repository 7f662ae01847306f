package policy_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
)

// evaluate turns a Run into a case, and checks that the case passes without differences and that the model reads
// text again.
func (w *world) evaluate(run finished, text string) *eval.Case {
	w.t.Helper()
	exported, err := evalcase.Export(w.t.Context(), w.store, run.id)
	check(w.t, err)
	file := filepath.Join(w.t.TempDir(), "case.yaml")
	expect := fmt.Sprintf("\nexpect:\n  - text.contains(%q)\n", text)
	check(w.t, os.WriteFile(file, []byte(strings.Replace(string(exported), "\nexpect:\n", expect, 1)), 0o600))
	cases, err := eval.Load(file)
	check(w.t, err)
	if len(cases[0].Expect) != len(evalcase.DefaultExpect)+1 {
		w.t.Fatalf("the case expects %q", cases[0].Expect)
	}
	report := eval.Suite{Config: bridge.Config(w.options), Version: w.version}.Run(w.t.Context(), cases)
	if report.Count(eval.Passed) != 1 || len(report.Trials[0].Differences) > 0 {
		w.t.Errorf("%.1000s\ncalls: %+.200v", report.Table(), cases[0].Calls)
	}
	return cases[0]
}

func checkEvaluation(w *world) {
	run := w.play(w.calling(first))
	w.wantResult(run, first)
	before := w.executions.Load()
	calls := w.evaluate(run, resultOf(first)).Calls
	recorded := slices.ContainsFunc(calls, func(call evalcase.Call) bool { return call.Tool == w.shown().name })
	if want := w.row.Eval != toolkind.Executed || w.target != nil; recorded != want {
		w.t.Errorf("the case records the call: %t, want %t", recorded, want)
	}
	if recorded && w.executions.Load() != before {
		w.t.Error("the evaluation executed the tool")
	}
}

func checkEvaluationOfEdit(w *world) {
	w.holdAndEdit()
	w.evaluate(w.play(w.calling(first)), resultOf(second))
}

func checkEvaluationOfDenial(w *world) {
	w.holdAndReject()
	w.evaluate(w.play(w.calling(first)), "Not today.")
}

func checkArgumentLimit(w *world) {
	run := w.play(w.calling(first + strings.Repeat("x", gate.MaxArgumentBytes)))
	if call := w.outcome(run); call.Outcome != journal.OutcomeRefused || w.executions.Load() != 0 || run.State != journal.StateCompleted {
		w.t.Errorf("after %d executions the call is %s (%.300s) and the Run %s", w.executions.Load(), call.Outcome, call.Result, run.State)
	}
}

func checkResultLimit(w *world) {
	run := w.play(w.calling(large))
	if w.wantResult(run, large); len(run.Text) > 32<<10 {
		w.t.Errorf("the model read %d bytes", len(run.Text))
	}
}

// wantInterrupted checks the state of a Run that ended before the call did, and that the tool has stopped.
func (w *world) wantInterrupted(run finished, want journal.RunState) {
	w.t.Helper()
	time.Sleep(5 * time.Second) // a cancellation is sent after the outcome is recorded
	if call := w.outcome(run); run.State != want || call.Outcome == journal.OutcomeOK || w.blocked.Load() != 0 {
		w.t.Errorf("the Run is %s (%v), want %s; the call is %s, and %d executions continue", run.State, run.err, want, call.Outcome, w.blocked.Load())
	}
}

// checkDeadline checks that a call that never returns does not keep its Run alive. A wait for input pauses the
// deadline, and has its own.
func checkDeadline(w *world) {
	w.limits.Deadline, w.options.Patience = 5*time.Second, 10*time.Second
	w.options.MCP.CallTimeout = time.Hour // by default, a call ends in time for the model to respond
	run, want := w.play(w.calling(hanging)), journal.StateFailed
	if w.row.Input && w.route == bySubAgent { // only the child is abandoned, and its parent reads why
		if w.wantInterrupted(run, journal.StateCompleted); !strings.Contains(run.Text, "abandoned, DeadlineExceeded") {
			w.t.Errorf("the parent read %q", run.Text)
		}
		return
	}
	if w.row.Kind == toolkind.Host { // whatever its timeout, a Go tool is given up in time for the model to respond
		w.wantInterrupted(run, journal.StateCompleted)
		if outcome := w.outcome(run).Outcome; outcome != journal.OutcomeUnknown || w.executions.Load() != 1 {
			w.t.Errorf("after %d executions the call is %s", w.executions.Load(), outcome)
		}
		return
	}
	if w.row.Input {
		want = journal.StateAbandoned
	}
	if w.wantInterrupted(run, want); failure.KindOf(run.err) != failure.KindDeadlineExceeded || w.executions.Load() == 0 && !w.unanswered {
		w.t.Errorf("after %d executions the Run ended with %v", w.executions.Load(), run.err)
	}
}

func checkCancelWhileHeld(w *world) {
	w.hold()
	w.decide = func(id string, _ journal.Suspended) error {
		return w.runtime.Runs().Cancel(w.t.Context(), id, approver)
	}
	run := w.play(w.calling(first))
	if w.wantInterrupted(run, journal.StateAborted); w.outcome(run).Outcome != journal.OutcomeRefused || w.executions.Load() != 0 {
		w.t.Errorf("after %d executions the call is %s", w.executions.Load(), w.outcome(run).Outcome)
	}
}

func checkCancelInFlight(w *world) {
	w.tick = func(id string) {
		if w.blocked.Load() > 0 || w.unanswered {
			w.tick = nil
			check(w.t, w.runtime.Runs().Cancel(w.t.Context(), id, approver))
		}
	}
	w.wantInterrupted(w.play(w.calling(hanging)), journal.StateAborted)
}

// checkRecovery crashes the executing process at each of its appends in turn, and lets another continue the Run. The
// call needs an approval, so that the crashes cover that wait too.
func checkRecovery(t *testing.T, c cell) {
	for appends, crashed := int32(1), true; crashed && !t.Failed(); appends++ {
		crashed = false
		t.Run(fmt.Sprint(appends), func(t *testing.T) {
			inWorld(func(w *world) {
				w.hold()
				w.options.TrustAnnotations = true // repeats the read-only calls that precede the one under test
				w.store = harness.NewStore(w.t)
				store := &crashing{Store: w.store}
				store.left.Store(appends)
				stop := w.serve(w.startRuntime(store))
				w.tick = func(string) {
					if crashed = store.crashed(); crashed {
						w.tick = nil
						stop()
						w.serve(w.startRuntime(w.store))
					}
				}
				w.wantRecovered(w.play(w.calling(first)))
				if appends == 1 && !crashed {
					w.t.Error("the process did not crash")
				}
			})(t, c)
		})
	}
}

// wantRecovered checks that the tool ran at most once, and that its outcome is its result or unknown. A result
// that the caller has supplied is in the journal, so it is never lost.
func (w *world) wantRecovered(run finished) {
	w.t.Helper()
	if w.wantHeldOnce(); run.State != journal.StateCompleted || w.executions.Load() > 1 {
		w.t.Errorf("after %d executions the Run is %s (%v)", w.executions.Load(), run.State, run.err)
	}
	if w.outcome(run).Outcome != journal.OutcomeUnknown || w.row.Input && w.executions.Load() > 0 {
		w.wantResult(run, first)
	}
}

func checkRedaction(w *world) {
	word := quoting
	if w.relays {
		word = plan(step{"base__echo", fmt.Sprintf(`{"q":%q}`, quoting)})
	}
	w.wantResult(w.play(w.calling(word)), quoting+" [redacted]")
	for _, id := range w.runIDs() {
		records, err := json.Marshal(w.records(id))
		if check(w.t, err); strings.Contains(string(records), credential) {
			w.t.Errorf("the records of %s contain the credential", id)
		}
	}
}
