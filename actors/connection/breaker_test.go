package connection

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

type exchange struct {
	failure.Failure
	sent bool
}

func (e exchange) Sent() bool { return e.sent }

func TestBreaker_CountsOnlyTransportFailures(t *testing.T) {
	refused := errors.New("connection refused")
	for name, test := range map[string]struct {
		err    error
		counts bool
	}{
		"connection refused":         {exchange{failure.New(failure.KindMcpServerUnreachable, "away", refused), false}, true},
		"truncated response":         {exchange{failure.New(failure.KindMcpServerUnreachable, "cut", refused), true}, true},
		"token store unavailable":    {failure.New(failure.KindMcpServerUnreachable, "the store", messages.OwnFault(refused)), false},
		"gateway responds 503":       {exchange{failure.New(failure.KindMcpServerUnreachable, "503", nil), true}, true},
		"credential rejected":        {exchange{failure.New(failure.KindMcpServerUnreachable, "401", nil), false}, false},
		"error response":             {exchange{failure.New(failure.KindMcpProtocolError, "no", nil), false}, false},
		"response too large":         {exchange{failure.New(failure.KindMcpResponseTooLarge, "big", refused), true}, false},
		"caller timed out":           {exchange{failure.New(failure.KindDeadlineExceeded, "late", refused), true}, false},
		"the caller cancelled":       {exchange{failure.New(failure.KindCancelled, "stop", refused), true}, false},
		"credential not found":       {failure.New(failure.KindCredentialNotFound, "none", nil), false},
		"the credential was rotated": {messages.ErrStaleKey, false},
		"a consent replaced the key": {messages.FailureOf(messages.ErrStaleKey).Err(), false},
		"egress denied":              {failure.New(failure.KindEgressDenied, "no", refused), false},
		"invalid arguments":          {exchange{failure.New(failure.KindInvalidArguments, "no", nil), false}, false},
		"the request panicked":       {failure.New(failure.KindInternal, "oh", refused), false},
		"success":                    {nil, false},
		"input required":             {failure.New(failure.KindMcpInputRequiredError, "who", nil), false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBreaker()
			for range suspectAfter {
				if b.isSuspect() {
					t.Fatal("the server is suspect too early")
				}
				b.track()(test.err)
			}
			if b.isSuspect() != test.counts {
				t.Errorf("suspect is %v", b.isSuspect())
			}
		})
	}
}

var errRefused = exchange{failure.New(failure.KindMcpServerUnreachable, "the connection was refused", errors.New("refused")), false}

func TestBreaker_IgnoresResponseThatPredatesFailures(t *testing.T) {
	b := newBreaker()
	slow := b.track()
	for range suspectAfter {
		b.track()(errRefused)
	}
	slow(nil)
	if !b.isSuspect() {
		t.Error("an old response cleared the suspicion")
	}
	b.track()(nil)
	if b.isSuspect() {
		t.Error("a new response did not clear the suspicion")
	}
}

func TestBreaker_OpenBreakerReportsCauseAndPacesListings(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		b := newBreaker()
		for range suspectAfter {
			b.track()(errRefused)
		}
		finish, err := b.allowCheck()
		if err != nil {
			t.Fatal(err)
		}
		finish(errNoResponse)
		_, err = b.allowCheck()
		for _, err := range []error{err, b.allowListing()} {
			if failure.KindOf(err) != failure.KindMcpServerUnreachable || err.Error() != "the circuit breaker is open: the connection was refused" {
				t.Errorf("the open breaker returned %v", err)
			}
		}
		time.Sleep(listingPause)
		if err := b.allowListing(); err != nil {
			t.Fatal(err)
		}
		b.track()(nil)
		if b.state() != "closed" {
			t.Errorf("after a listing the breaker is %s", b.state())
		}
	})
}

// failCalls reports that a call has failed several times in sequence.
func failCalls(t *testing.T, b *breaker, call *messages.CallTool, times int) {
	t.Helper()
	for range times {
		report, err := b.trackCall(call)
		if err != nil {
			t.Fatal(err)
		}
		report(errRefused)
	}
}

func TestBreaker_ForgetsOldestOfTooManyTools(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		b := newBreaker()
		for i := range maxFailingTools + 1 {
			failCalls(t, b, &messages.CallTool{Tool: fmt.Sprint(i)}, 1)
			time.Sleep(time.Second)
		}
		if len(b.tools.streaks) != maxFailingTools || b.tools.hasFailed(&messages.CallTool{Tool: "0"}) {
			t.Errorf("%d tools are counted, or the oldest is among them", len(b.tools.streaks))
		}
	})
}

func TestBreaker_RestrictsNeitherPollsNorResources(t *testing.T) {
	b := newBreaker()
	write := &messages.CallTool{Tool: "write"}
	failCalls(t, b, toolcall.PollTask(write, "task"), 2*restrictAfter)
	failCalls(t, b, &messages.CallTool{Tool: toolcall.ReadResource, Arguments: toolcall.ForResources([]byte("{}"))}, 2*restrictAfter)
	if !b.allowsTrial(write) {
		t.Error("failed polls count as failures of their tool")
	}
}

func TestBreaker_LocalTaskIsNoTrial(t *testing.T) {
	if newBreaker().allowsTrial(toolcall.CancelTask(&messages.CallTool{Tool: "write"}, "")) {
		t.Error("a request that never reaches the server could close the breaker")
	}
}

func TestBreaker_CancelledCallLeavesToolsCount(t *testing.T) {
	b := newBreaker()
	write := &messages.CallTool{Tool: "write"}
	failCalls(t, b, write, 1)
	report, _ := b.trackCall(write)
	report(errCancelled)
	if b.allowsTrial(write) {
		t.Error("the failure was forgotten")
	}
}
