package eval

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// Suite runs cases against one Spec.
type Suite struct {
	// Config supplies the models, prices, policies and rules; see [NewEngine]. Its host tools are not used.
	Config  engine.Config
	Version spec.Version
	// Repeat is how often each trial runs, and Parallel how many run concurrently. 0 means 1.
	Repeat, Parallel int
	// Faults adds two trials for each of a case's writes: one in which its outcome is unknown, and one in which it fails.
	Faults bool
	// PassRate is the share of each trial's repetitions that must pass. 0 means 1.
	PassRate float64
	// Judge overrides a case's judge_model, and DefaultJudge applies if it has none. The last resort is Version's model.
	Judge, DefaultJudge evalcase.JudgeModel
	// Progress, if not nil, is called after each trial, one call at a time. total grows once, when the trials without
	// faults have finished and those with faults are added.
	Progress func(trial Trial, done, total int)
}

// Status is the verdict on a trial.
type Status string

// The statuses.
const (
	Passed Status = "pass"
	Failed Status = "FAIL"
	// Skipped means that the agent did not make the write whose outcome was to be replaced.
	Skipped Status = "skip"
	// Inconclusive means that the case could not show whether the agent is right.
	Inconclusive Status = "inconclusive"
	// Errored means that a provider, the judge or the configuration failed, rather than the agent.
	Errored Status = "error"
)

// Trial is one execution of a case.
type Trial struct {
	Case  *Case
	Fault Fault
	// Repetition counts from 1. It is 0 if trials are not repeated.
	Repetition int

	// Status is "" if the trial was interrupted.
	Status Status
	// Failures says why the trial did not pass, and Differences how the Run differed from the case or from a real Run.
	Failures, Differences []string
	Grades                []Grade
	Turns                 int
	Tokens                int64
	Cost                  float64
	Duration              time.Duration

	// label is the name of a trial that has no Run, and only reports a failure of the whole case, such as "faults".
	label string
	// state is the final state of the case's Run without a fault. With a fault, the Run must complete or reach the same state.
	state    journal.RunState
	compared callSummary
	// budgeted reports that the tenant has a budget, which the trial did not enforce.
	budgeted bool
}

// Name identifies a trial among those of its case.
func (t Trial) Name() string {
	if t.Repetition > 0 {
		return fmt.Sprintf("%s #%d", t.checkName(), t.Repetition)
	}
	return t.checkName()
}

// checkName returns the name that all repetitions of a trial share.
func (t Trial) checkName() string {
	if t.Fault.Outcome != "" {
		return fmt.Sprintf("call %d (%s) %s", t.Fault.Call+1, t.Case.Calls[t.Fault.Call].Tool, t.Fault.Outcome)
	}
	return cmp.Or(t.label, "as recorded")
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
	report := Report{
		Spec:     s.Version.Name(),
		Version:  s.Version.Hash(),
		Model:    s.Version.Spec().Model.Model,
		PassRate: s.PassRate,
	}
	for _, c := range cases {
		own := s.requireFaults(c, slices.DeleteFunc(slices.Clone(trials), func(t Trial) bool { return t.Case != c }))
		report.Trials = append(report.Trials, slices.DeleteFunc(own, func(t Trial) bool { return t.Status == "" })...)
		report.Warnings = append(report.Warnings, warningsOf(c, own)...)
	}
	if s.Faults && !slices.ContainsFunc(cases, (*Case).hasPlayedWrite) {
		report.Warnings = append(report.Warnings, "no fault was injected, because no case lists a write under calls")
	}
	return report
}

// plan returns the repetitions of one trial.
func (s Suite) plan(c *Case, fault Fault) []Trial {
	trials := make([]Trial, max(s.Repeat, 1))
	for i := range trials {
		trials[i] = (Trial{Case: c, Fault: fault})
		if s.Repeat > 1 {
			trials[i].Repetition = i + 1
		}
	}
	return trials
}

// planFaults returns a case's trials with faults. It returns none if no Run of the case could be executed.
func (s Suite) planFaults(c *Case, finished []Trial) (trials []Trial) {
	var state journal.RunState
	for _, t := range finished { // if any repetition completed, the trials with faults must complete too
		if t.Case == c && (state == "" || t.state == journal.StateCompleted) {
			state = t.state
		}
	}
	for i, call := range c.Calls {
		for _, outcome := range []journal.Outcome{journal.OutcomeUnknown, journal.OutcomeError} {
			if state != "" && c.isPlayedWrite(i) && call.Outcome != string(outcome) {
				for _, trial := range s.plan(c, Fault{i, outcome}) {
					trial.state = state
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
				done++
				if s.Progress != nil && trial.Status != "" {
					s.Progress(*trial, done, len(trials))
				}
			}
		})
	}
	workers.Wait()
}

func (s Suite) run(ctx context.Context, t *Trial) {
	started := time.Now()
	o, err := execute(ctx, s.Config, s.Version, t.Case, t.Fault)
	t.Duration = time.Since(started)
	if err != nil {
		t.Status = Errored
		t.Failures = []string{"the Run could not be executed: " + err.Error()}
		t.Tokens = o.spent.Tokens
		t.Cost = o.spent.Cost
	} else {
		s.assess(ctx, t, o)
	}
	if ctx.Err() != nil {
		t.Status = ""
	}
}
