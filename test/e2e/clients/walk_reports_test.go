package clients_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// walkBudget is the agent's max_tokens, which no ordinary walk comes near.
	walkBudget = 1_000_000_000
	// walkCostly is the shape whose first response uses walkCostlyTokens. That leaves room only for the report.
	walkCostly       = "costly"
	walkCostlyTokens = walkBudget * 495 / 1000
)

var walkLimits = spec.Limits{MaxTokens: walkBudget, WrapUp: true}

// limitsFor returns no limits for a walk without a costly step, so that the walks also cover an agent without wrap_up.
func limitsFor(steps []walkStep) spec.Limits {
	if slices.ContainsFunc(steps, func(step walkStep) bool { return strings.HasSuffix(step.shape, walkCostly) }) {
		return walkLimits
	}
	return spec.Limits{}
}

// checkReport checks that a costly response is followed by a report, which makes no call and never counts as a success.
func (l *walkLog) checkReport(run *walkRun, entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.TurnStarted:
		run.reports = entry.WrapUp != ""
		if run.isNearLimit && !run.reports {
			l.fail("the Run with %v took an ordinary turn after a costly one", run.messages)
		}
	case journal.ModelCallFinished:
		if entry.Usage.Tokens() >= walkCostlyTokens {
			run.isNearLimit = true
		}
		if run.reports {
			run.report = entry.Text
		}
	case journal.ToolCallStarted:
		if run.reports {
			l.fail("the Run with %v called %s in its report", run.messages, entry.Name)
		}
	case journal.RunFinished:
		if !run.reports || entry.State == journal.StateAborted {
			return
		}
		failedAtLimit := entry.Error != nil && entry.Error.Kind == failure.KindBudgetExceeded
		if !failedAtLimit || entry.Text != run.report {
			l.fail("after the report %q, the Run with %v is %s with %q (%v)", run.report, run.messages, entry.State, entry.Text, entry.Error)
		}
	}
}

func TestWalk_ReportsBeforeTheBudgetEnds(t *testing.T) {
	t.Parallel()
	for steps, want := range map[string]int{
		"send costly; steer single; release":                     1,
		"send costly hang; steer single; queue chat; release":    1,
		"send ai-sdk costly drop; restart; release; send single": 1,
		"send costly; cancel; retry; interrupt costly":           1,
		"send costly drop; release; retry; regenerate; approve":  2,
		"send delegatecostly hang; restart; send single":         1,
	} {
		harness.Virtual(t, func(t testing.TB) {
			w := newWalkWorld(t, harness.NewStore(t), walkQuiet)
			broken := w.walk(parseWalk(t, steps))
			reports := 0
			for _, run := range w.runs {
				if run.report != "" {
					reports++
				}
			}
			if len(broken) > 0 || reports != want {
				t.Errorf("%q made %d reports, want %d, and broke %q", steps, reports, want, broken)
			}
		})
	}
}
