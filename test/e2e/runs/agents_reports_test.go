package runs_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/spec"
)

func TestMaxTokens_ReturnTheReportOfAFinishedChild(t *testing.T) {
	treeOnEachStore(t, func(t testing.TB, options psych.Options) {
		for _, limit := range []int64{25, 30} {
			f := newTreeFixture(t, options, func(s *spec.Spec) { s.Limits.MaxTokens = limit })
			result, err := f.start("child:crm__read").Wait(t.Context())
			if failure.KindOf(err) != failure.KindBudgetExceeded || result.Text != "[Report of the agent child]\n[read done]" {
				t.Errorf("with the limit %d, the Run has the text %q and the error %v", limit, result.Text, err)
			}
		}
	})
}
