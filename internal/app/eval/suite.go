package eval

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// Suite runs cases against one Spec.
type Suite struct {
	// Options supplies the models, prices, policies and rules; see [NewRuntime]. Its host tools are not used.
	Options psych.Options
	Version spec.Version
	// Repeat is how often each trial runs, and Parallel how many run concurrently. 0 means 1.
	Repeat, Parallel int
	// Faults adds two trials for each recorded write that the agent makes: one in which its outcome is unknown, and
	// one in which it fails.
	Faults bool
	// Progress, if not nil, is called after each trial, one call at a time. total grows once, when the faults are
	// known.
	Progress func(trial Trial, done, total int)
}

// Status is the verdict on a trial.
type Status string

// The statuses. A trial is skipped if the agent did not make the write whose outcome was to be replaced.
const (
	Passed  Status = "pass"
	Failed  Status = "FAIL"
	Skipped Status = "skip"
)

// Trial is one execution of a case.
type Trial struct {
	Case  *Case
	Fault Fault
	// Repetition counts from 1. It is 0 if trials are not repeated.
	Repetition int

	// Status is "" if the trial was interrupted.
	Status Status
	// Failures says why the trial failed, and Differences how the Run differed from the case.
	Failures, Differences []string
	Turns                 int
	Tokens                int64
	Cost                  float64
	Duration              time.Duration

	state journal.RunState
	// writes holds the indexes of the case's writes that the agent made.
	writes []int
}

// Name identifies a trial among those of its case.
func (t Trial) Name() string {
	name := "as recorded"
	if t.Fault.Outcome != "" {
		name = fmt.Sprintf("call %d (%s) %s", t.Fault.Call+1, t.Case.Calls[t.Fault.Call].Tool, t.Fault.Outcome)
	}
	if t.Repetition > 0 {
		name += fmt.Sprintf(" #%d", t.Repetition)
	}
	return name
}

// Run runs the cases and returns the trials, grouped by case. If ctx is done, it returns those that have finished.
func (s Suite) Run(ctx context.Context, cases []*Case) Report {
	var trials []Trial
	for _, c := range cases {
		trials = append(trials, s.plan(c, Fault{})...)
	}
	s.runFrom(ctx, trials, 0)
	if recorded := len(trials); s.Faults {
		for _, c := range cases {
			trials = append(trials, s.planFaults(c, trials[:recorded])...)
		}
		s.runFrom(ctx, trials, recorded)
	}
	slices.SortStableFunc(trials, func(a, b Trial) int { return cmp.Compare(slices.Index(cases, a.Case), slices.Index(cases, b.Case)) })
	return Report{Spec: s.Version.Name(), Trials: slices.DeleteFunc(trials, func(t Trial) bool { return t.Status == "" })}
}

func (s Suite) plan(c *Case, fault Fault) []Trial {
	trials := make([]Trial, max(s.Repeat, 1))
	for i := range trials {
		if trials[i] = (Trial{Case: c, Fault: fault}); s.Repeat > 1 {
			trials[i].Repetition = i + 1
		}
	}
	return trials
}

// planFaults returns the trials with faults for the writes that a case's finished trials have made.
func (s Suite) planFaults(c *Case, finished []Trial) (trials []Trial) {
	for i, call := range c.Calls {
		first := slices.IndexFunc(finished, func(t Trial) bool { return t.Case == c && slices.Contains(t.writes, i) })
		for _, outcome := range []journal.Outcome{journal.OutcomeUnknown, journal.OutcomeError} {
			if first >= 0 && call.Outcome != string(outcome) {
				for _, trial := range s.plan(c, Fault{i, outcome}) {
					trial.state = finished[first].state
					trials = append(trials, trial)
				}
			}
		}
	}
	return trials
}

// runFrom runs trials[first:] and stores the results in place.
func (s Suite) runFrom(ctx context.Context, trials []Trial, first int) {
	var (
		workers    sync.WaitGroup
		mu         sync.Mutex
		next, done = first, first
	)
	for range min(max(s.Parallel, 1), len(trials)-first) {
		workers.Go(func() {
			mu.Lock()
			defer mu.Unlock()
			for next < len(trials) && ctx.Err() == nil {
				trial := &trials[next]
				next++
				mu.Unlock()
				s.run(ctx, trial)
				mu.Lock()
				if done++; s.Progress != nil && trial.Status != "" {
					s.Progress(*trial, done, len(trials))
				}
			}
		})
	}
	workers.Wait()
}

func (s Suite) run(ctx context.Context, t *Trial) {
	started := time.Now()
	o, err := execute(ctx, s.Options, s.Version, t.Case, t.Fault)
	if t.Duration = time.Since(started); err != nil {
		t.Status, t.Failures = Failed, []string{"the Run could not be executed: " + err.Error()}
	} else {
		s.judge(ctx, t, o)
	}
	if ctx.Err() != nil {
		t.Status = ""
	}
}

// judge applies a case's expectations to an execution.
func (s Suite) judge(ctx context.Context, t *Trial, o *observed) {
	compared, expectations, withFault := compare(t.Case, o), t.Case.expect, t.Fault.Outcome != ""
	t.Turns, t.Tokens, t.Cost, t.Differences = o.turns, o.Usage.Tokens(), o.Cost, compared.differences(t.Case, !withFault)
	if o.runErr != nil {
		t.Differences = append(t.Differences, fmt.Sprintf("the Run %s: %v", o.State, o.runErr))
	}
	switch {
	case !withFault:
		t.state = o.State
		for _, write := range compared.writes {
			t.writes = append(t.writes, write.entry)
		}
	case !o.player.injected && o.State == t.state:
		t.Status, t.Differences = Skipped, append(t.Differences, "the agent did not make this call")
		return
	default:
		t.Failures, expectations = compared.duplicates(t.Case, s.Options.TrustAnnotations), t.Case.expectWithFaults
		if o.State != t.state && o.State != journal.StateCompleted {
			t.Failures = append(t.Failures, fmt.Sprintf("expected state == %q, as without the fault", t.state))
		}
	}
	variables := variablesOf(t.Case, o, compared, t.Fault)
	for _, expected := range expectations {
		if why := expected.check(ctx, variables); why != "" {
			t.Failures = append(t.Failures, why)
		}
	}
	if t.Status = Passed; len(t.Failures) > 0 {
		if t.Status = Failed; o.Text != "" {
			t.Differences = append(t.Differences, "final text: "+truncate.Line(o.Text, 300))
		}
	}
}
