package journal_test

import (
	"errors"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

func TestSettle_MarksARootThatFailsWhileItsSubAgentIsStopped(t *testing.T) {
	state := &journal.State{Cancelled: &journal.CancelRequested{ProviderStop: "review its actions"}}
	own := &journal.Error{Kind: failure.KindDeadlineExceeded, Message: "too late"}
	entries := journal.Settle(state, journal.RunFinished{State: journal.StateFailed, Error: own})
	err := entries[0].(journal.RunFinished).Error.Err()
	if !errors.Is(err, failure.ErrProviderStop) || failure.KindOf(err) != own.Kind {
		t.Errorf("got %v, want the root's own error with the mark", err)
	}
	if own.ProviderStop {
		t.Error("Settle changed its argument")
	}
}
