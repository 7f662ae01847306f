package runs_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

var (
	endlessStudy = study{Turns: 99, Page: 4000, Pace: 2 * time.Second}
	shortTime    = spec.Limits{Deadline: 100 * time.Second, WrapUp: true}
)

func inInstitute(t *testing.T, name string, durable bool, test func(t testing.TB, f institute)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		harness.Virtual(t, func(t testing.TB) {
			var store journal.Store
			if durable {
				store = harness.NewStore(t)
			}
			test(t, newInstitute(t, store))
		})
	})
}

func TestWrapUp_ReportsBeforeEachLimit(t *testing.T) {
	for _, test := range []struct {
		limits        spec.Limits
		kind          failure.Kind
		setting, word string
	}{
		{spec.Limits{Deadline: 41 * time.Second}, failure.KindDeadlineExceeded, "limits.deadline", "time"},
		{spec.Limits{MaxTokens: 30_000}, failure.KindBudgetExceeded, "limits.max_tokens", "usage"},
		{spec.Limits{MaxCost: 0.05}, failure.KindBudgetExceeded, "limits.max_cost", "usage"},
	} {
		harness.Virtual(t, func(t testing.TB) {
			store := harness.NewStore(t)
			f := newInstitute(t, store)
			plain := f.conduct(test.limits, endlessStudy)
			if failure.KindOf(plain.err) != test.kind || plain.Text != "" {
				t.Errorf("without wrap_up: %v", plain)
			}
			test.limits.WrapUp = true
			got := f.conduct(test.limits, endlessStudy)
			if failure.KindOf(got.err) != test.kind || !strings.Contains(got.err.Error(), test.setting) || got.Text != "report()" || got.took > plain.took {
				t.Errorf("at %s: %v", test.setting, got)
			}
			shown, err := rebuild.Request(t.Context(), store, got.id, rebuild.Last)
			testfail.On(t, err)
			if last := shown.Messages[len(shown.Messages)-1].Text; !strings.Contains(last, "the limit of "+test.word) {
				t.Errorf("the rebuilt request ends with %.200s", last)
			}
		})
	}
}

func TestWrapUp_LeavesWorkThatFitsUnchanged(t *testing.T) {
	for _, turns := range []int{2, 3, 4, 7, 15, 40} {
		page := 30_000 / turns
		for name, work := range map[string]study{
			"steady":      {Page: page},
			"slow turn":   {Page: page, Slow: turns - 1},
			"slow answer": {Slow: turns},
			"slow tool":   {Wait: time.Second},
			"cache miss":  {Page: page, Miss: turns - 1},
			"short end":   {Page: page, ShortEnd: true},
		} {
			work.Turns = turns
			work.Pace = time.Second
			inInstitute(t, fmt.Sprint(turns, " ", name), false, func(_ testing.TB, f institute) {
				f.checkUnchanged(work, 0.9)
				f.checkUnchanged(above(above(work)), 0.8)
				if turns < 10 {
					f.checkUnchanged(above(work, work, work, study{Turns: 3, Pace: time.Second}), 0.8)
				}
			})
		}
	}
}

// checkUnchanged measures a study, and repeats it with wrap_up and limits of which it needs the given share.
func (f institute) checkUnchanged(s study, share float64) {
	free := f.conduct(spec.Limits{}, s)
	limits := spec.Limits{
		WrapUp:    true,
		Deadline:  time.Duration(float64(free.took) / share),
		MaxTokens: int64(float64(free.Usage.Tokens())/share) + 1,
		MaxCost:   free.Cost / share,
	}
	got := f.conduct(limits, s)
	if got.err != nil || got.Text != free.Text || got.Usage.Tokens() != free.Usage.Tokens() || len(got.Warnings) > 0 {
		f.t.Errorf("with %+v:\ngot  %v\nwant %v", limits, got, free)
	}
}

func TestWrapUp_LeavesAParentRoomToAnswer(t *testing.T) {
	quick := study{Turns: 2}
	hanging := study{Turns: 3, Hang: 2}
	reader := study{Turns: 99, Page: 20_000, Pace: time.Second}
	// The hold of the tool list can delay one sibling's turn. These reads take longer than that, so each sibling sees all
	// responses of the same turn before it decides.
	inStep := reader
	inStep.Wait = 2 * toolcall.SettleTime
	for name, test := range map[string]struct {
		limits spec.Limits
		study  study
		want   string
	}{
		"hanging model":       {shortTime, above(quick, quick, hanging), "half a sentence"},
		"hanging grandchild":  {shortTime, above(above(hanging)), "half a sentence"},
		"hanging read":        {shortTime, above(study{Turns: 99, Wait: time.Hour, Pace: time.Second}), "report()"},
		"endless child":       {shortTime, above(endlessStudy), "report()"},
		"endless grandchild":  {shortTime, above(above(endlessStudy)), "report()"},
		"tokens":              {spec.Limits{MaxTokens: 200_000, WrapUp: true}, above(endlessStudy, endlessStudy, quick), "report()"},
		"large pages":         {spec.Limits{MaxTokens: 200_000, WrapUp: true}, above(reader, reader, reader, reader), "report()"},
		"room for one report": {spec.Limits{MaxTokens: 65_000, WrapUp: true}, above(inStep, inStep), "report()"},
		"cost":                {spec.Limits{MaxCost: 0.2, WrapUp: true}, above(above(endlessStudy, endlessStudy)), "report()"},
	} {
		inInstitute(t, name, true, func(t testing.TB, f institute) {
			got := f.conduct(test.limits, test.study)
			if got.err != nil || !strings.Contains(got.Text, test.want) || !slices.Contains(warning.Codes(got.WarningDetails), "agent_cut_short") {
				t.Errorf("%v\nwarnings: %q", got, got.Warnings)
			}
		})
	}
}

// The budget has room for three more requests after the fourth turn. The fastest readers start theirs before the others'
// usage is recorded, so the slower ones must count requests that are still in flight.
func TestWrapUp_CountsTheRequestsOfSiblings(t *testing.T) {
	for _, lags := range [][4]int{
		{0, 0, 0, 0}, {1, 1, 1, 0}, {0, 1, 1, 1}, {1, 1, 0, 0}, {0, 0, 1, 1}, {1, 0, 0, 1}, {0, 1, 2, 3}, {3, 2, 1, 0}, {2, 0, 3, 1},
	} {
		inInstitute(t, fmt.Sprint(lags), false, func(t testing.TB, f institute) {
			var readers []study
			for _, lag := range lags {
				pace := 5*time.Second + time.Duration(lag)*10*time.Millisecond
				readers = append(readers, study{Turns: 99, Page: 20_000, Pace: pace, Wait: time.Millisecond})
			}
			got := f.conduct(spec.Limits{MaxTokens: 200_000, WrapUp: true}, above(readers...))
			if got.err != nil || !strings.Contains(got.Text, "report()") {
				t.Error(got)
			}
		})
	}
}

func TestWrapUp_EndsAParentThatKeepsDelegating(t *testing.T) {
	for kind, limits := range map[failure.Kind]spec.Limits{
		failure.KindDeadlineExceeded: shortTime,
		failure.KindBudgetExceeded:   {MaxTokens: 200_000, WrapUp: true},
	} {
		inInstitute(t, string(kind), false, func(t testing.TB, f institute) {
			got := f.conduct(limits, study{Turns: 99, Parts: []study{endlessStudy}, Pace: time.Millisecond})
			if failure.KindOf(got.err) != kind || !strings.HasPrefix(got.Text, "report(") {
				t.Error(got)
			}
		})
	}
}

func TestWrapUp_WriteInFlightKeepsItsTime(t *testing.T) {
	// The write is sent after about 70 seconds, and returns after 93, when its Run has been due for a while.
	writer := study{Turns: 3, Tool: "crm__write", Pace: 70 * time.Second, Wait: 22 * time.Second}
	for name, s := range map[string]study{"child": above(writer), "grandchild": above(above(writer))} {
		inInstitute(t, name, true, func(t testing.TB, f institute) {
			if got := f.conduct(shortTime, s); !strings.Contains(got.Text, "(outcome ok)") {
				t.Error(got)
			}
		})
	}
}

func TestWrapUp_ReportsDuringAServersOutage(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newInstitute(t, harness.NewStore(t))
		time.AfterFunc(5*time.Second, f.library.Stop)
		if got := f.conduct(shortTime, endlessStudy); failure.KindOf(got.err) != failure.KindDeadlineExceeded || got.Text != "report()" {
			t.Error(got)
		}
	})
}

func TestWrapUp_SteeringDuringTheReportStartsAFollowUp(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newInstitute(t, harness.NewStore(t))
		f.version = f.agent(spec.Limits{MaxTokens: 1000, WrapUp: true}, endlessStudy)
		run := f.start(endlessStudy.String())
		time.Sleep(3 * time.Second)
		next, err := f.Send(t.Context(), harness.Acme, run.ID(), f.version, "Also this.", psych.Steer())
		if err != nil || next == run.ID() || f.wait(run, journal.StateFailed).Text != "report()" {
			t.Errorf("the message went to %s (%v)", next, err)
		}
	})
}

// slowAtReport delays the append of a response without calls.
type slowAtReport struct {
	journal.Store

	delay time.Duration
}

func (s slowAtReport) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	for _, record := range records {
		if response, ok := record.Entry.(journal.ModelCallFinished); ok && len(response.ToolCalls) == 0 {
			time.Sleep(s.delay)
		}
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestWrapUp_KeepsAReportWhoseCommitPassesTheDeadline(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		f := newInstitute(t, slowAtReport{harness.NewStore(t), 9 * time.Second})
		f.version = f.agent(spec.Limits{Deadline: 41 * time.Second, WrapUp: true}, endlessStudy)
		started := time.Now()
		result := f.wait(f.start(endlessStudy.String()), journal.StateFailed)
		if took := time.Since(started); took <= 41*time.Second || !strings.HasPrefix(result.Text, "report(") {
			t.Errorf("after %s, the Run ended with the text %q", took, result.Text)
		}
	})
}

func TestWrapUp_CrashNeverLeavesAReportWithoutItsFailure(t *testing.T) {
	for appends, crashed := 1, true; crashed && !t.Failed(); appends++ {
		harness.Virtual(t, func(t testing.TB) {
			shared := harness.NewStore(t)
			store := &crashing{Store: shared, left: appends}
			first := newInstitute(t, store)
			agent := first.agent(spec.Limits{MaxTokens: 1000, WrapUp: true}, endlessStudy)
			_, _ = first.Start(t.Context(), harness.Acme, agent, endlessStudy.String()) // it may crash here
			time.Sleep(5 * time.Second)
			crashed = store.crashed()
			_ = first.Close(harness.Timeout(t, time.Second)) // it cannot release its Runs
			runs, err := shared.Runs(t.Context(), journal.Query{Limit: 1})
			testfail.On(t, err)
			left, err := runstore.Find(t.Context(), shared, runs[0].RunID)
			testfail.On(t, err)
			if left.Answered && len(left.Calls) == 0 && left.Finished == nil {
				t.Errorf("after %d appends, the report is stored without the failure, which should share its commit", appends)
			}

			second := newInstitute(t, shared)
			second.claimRuns()
			result, err := second.Wait(harness.Timeout(t, time.Hour), left.RunID)
			if failure.KindOf(err) != failure.KindBudgetExceeded || result.Text != "report()" {
				t.Errorf("after %d appends, the Run ended with %q (%v)", appends, result.Text, err)
			}
		})
	}
}

func TestDeadline_KeepsTheTextSoFar(t *testing.T) {
	for name, limits := range map[string]spec.Limits{
		"answer": {Deadline: time.Minute},
		"report": {Deadline: time.Minute, MaxTokens: 1000, WrapUp: true},
	} {
		inInstitute(t, name, false, func(t testing.TB, f institute) {
			got := f.conduct(limits, study{Turns: 2, Hang: 2})
			if got.State != journal.StateFailed || got.Text != "" || got.IncompleteText != "half a sentence" || got.took != time.Minute {
				t.Errorf("%v, with the incomplete text %q", got, got.IncompleteText)
			}
		})
	}
}
