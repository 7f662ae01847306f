package connection

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

func TestStall_CountsOnlyTheServersOwnDelay(t *testing.T) {
	timed := supervise.Asked{ID: "timed"}
	for name, test := range map[string]struct {
		failed  supervise.Asked
		why     error
		after   time.Duration
		stalled bool
	}{
		"a timeout":                 {timed, errOverdueCatalogue, 5 * time.Second, true},
		"a quick failure":           {timed, errOverdueCatalogue, time.Second, false},
		"another request's failure": {supervise.Asked{ID: "other"}, errOverdueCatalogue, time.Second, true},
		"a wait for the limiter":    {timed, errDelayed, 5 * time.Second, false},
		"a wait for a login":        {timed, errNoGrant, 5 * time.Second, false},
		"a failure of this process": {timed, messages.ErrOwnFault, 5 * time.Second, false},
	} {
		var s stall
		start := time.Now()
		s.onRequest(timed, toolcall.OptionalServerWait, start)
		s.onFailed(test.failed, test.why, start.Add(test.after))
		if got := s.onRequest(supervise.Asked{ID: "next"}, toolcall.OptionalServerWait, start.Add(10*time.Second)); got != test.stalled {
			t.Errorf("after %s: stalled = %t", name, got)
		}
	}
}

func TestStall_MustLastAsLongAsTheSenderWaits(t *testing.T) {
	const wait = 10 * time.Second
	timed := supervise.Asked{ID: "timed"}
	for lasts, stalled := range map[time.Duration]bool{5 * time.Second: false, wait: true} {
		var s stall
		start := time.Now()
		s.onRequest(timed, wait, start)
		if got := s.onRequest(supervise.Asked{ID: "second"}, wait, start.Add(lasts)); got != stalled {
			t.Errorf("while a request has been pending for %s: stalled = %t", lasts, got)
		}
		s.onFailed(timed, errOverdueCatalogue, start.Add(lasts))
		if got := s.onRequest(supervise.Asked{ID: "third"}, wait, start.Add(lasts)); got != stalled {
			t.Errorf("after a request has failed in %s: stalled = %t", lasts, got)
		}
	}
}
