package policy_test

import (
	"context"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func TestEval_AnswerOfARunThatFailedAtALimitDoesNotPass(t *testing.T) {
	for _, test := range []struct {
		limits spec.Limits
		expect string
		want   eval.Status
	}{
		{spec.Limits{}, "output.total == 2", eval.Passed},
		{spec.Limits{MaxTokens: 50}, "output.total == 2", eval.Failed},
		{spec.Limits{MaxTokens: 50}, `text.contains("total")`, eval.Failed},
		{spec.Limits{MaxTurns: 1, WrapUp: true}, "output.total == 2", eval.Failed},
		{spec.Limits{MaxTurns: 1, WrapUp: true}, `state == "failed" && text.contains("total")`, eval.Passed},
	} {
		harness.Virtual(t, func(t testing.TB) {
			suite := scriptedSuite(t, func(s *spec.Spec) {
				s.Limits = test.limits
				s.OutputSchema = `{"type":"object"}`
			})
			answer := model.Response{Text: `{"total":2}`, Usage: model.Usage{Output: new(int64(100))}}
			read := harness.Ask(harness.Call("c", "crm__read", "{}"))
			read.Usage.Output = new(int64(1))
			suite.Config.Model = psych.UseModel(harness.Play(read, answer))
			wantDetails(t, suite.Run(t.Context(), load(t, ledgerCase+"expect: ['"+test.expect+"']")).Trials[0], test.want)
		})
	}
}

// lateReporter is a model that takes 19 seconds to make a call, and reports immediately.
type lateReporter struct{}

func (lateReporter) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if request.NoToolCalls {
		return harness.Say("The total is missing."), nil
	}
	time.Sleep(19 * time.Second)
	return harness.Ask(harness.Call("c", "crm__read", "{}")), nil
}

func TestEval_ReportBeforeTheDeadlineDoesNotPass(t *testing.T) {
	for expect, want := range map[string]eval.Status{`text.contains("total")`: eval.Failed, `error.contains("was near")`: eval.Passed} {
		harness.Virtual(t, func(t testing.TB) {
			suite := scriptedSuite(t, func(s *spec.Spec) { s.Limits = spec.Limits{Deadline: 20 * time.Second, WrapUp: true} })
			suite.Config.Model = psych.UseModel(lateReporter{})
			wantDetails(t, suite.Run(t.Context(), load(t, ledgerCase+"expect: ['"+expect+"']")).Trials[0], want)
		})
	}
}
