package budget

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func TestMargin_WithdrawsOnlyTheReportOfASingleRun(t *testing.T) {
	definition := &spec.Spec{Limits: spec.Limits{MaxTokens: 1000, Deadline: time.Hour}}
	forecast := Forecast{responses: 1}
	for children, want := range []string{"", "max_tokens"} {
		state := &journal.State{Started: &journal.RunStarted{}, StartedAt: time.Now(), WrapUp: "max_tokens", Children: children}
		if got := forecast.Margin(state, definition, nil).Near(state.StartedAt, Remaining{FreshBytes: 100}); got != want {
			t.Errorf("with %d children, the near limit is %q, want %q", children, got, want)
		}
	}
}
