package journal_test

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func TestStatus_ClassifiesSuspendedAndFinished(t *testing.T) {
	for status, want := range map[journal.Status]struct{ rests, ended bool }{
		"":                                     {},
		journal.StatusRunning:                  {},
		journal.StatusCancelling:               {},
		journal.StatusSuspended:                {rests: true},
		journal.Status(journal.StateCompleted): {rests: true, ended: true},
		journal.Status(journal.StateFailed):    {rests: true, ended: true},
		journal.Status(journal.StateAborted):   {rests: true, ended: true},
		journal.Status(journal.StateAbandoned): {rests: true, ended: true},
	} {
		if status.Rests() != want.rests || status.Ended() != want.ended {
			t.Errorf("%q: Rests = %v, Ended = %v", status, status.Rests(), status.Ended())
		}
	}
}
