package connection

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// suspectAfter is the number of consecutive transport failures after which the server may be down.
	suspectAfter = 5
	// openFor is how long the breaker stays open, rejecting every call, before the server is checked again.
	openFor = 5 * time.Second
	// listingPause is how long after a failure an open breaker rejects tool listings. A listing changes nothing, so it may
	// test the server sooner than a call. A Run that retries its first listing therefore notices a recovery in time.
	listingPause = time.Second
)

// breaker is a circuit breaker. It keeps calls from being sent to a server that is down, where their outcome would be
// unknown. It is safe for concurrent use.
//
// It counts consecutive transport failures, which include a 5xx status without a JSON-RPC error; see [transportFailed].
// One broken tool causes those too, so they only make the server suspect. No call is sent to a suspect server. A [check]
// then lists its tools, and only a failed check opens the breaker. A response to a listing closes it.
type breaker struct {
	mu sync.Mutex
	// gate admits the checks, and opens when one fails.
	gate     *gobreaker.TwoStepCircuitBreaker[struct{}]
	failures int
	// last is the latest transport failure, and failedAt is its time. Its text is included in the error of each request
	// that the breaker rejects.
	last     error
	failedAt time.Time
}

func newBreaker() *breaker { return &breaker{gate: newGate()} }

func newGate() *gobreaker.TwoStepCircuitBreaker[struct{}] {
	return gobreaker.NewTwoStepCircuitBreaker[struct{}](gobreaker.Settings{
		MaxRequests: 1,
		Timeout:     openFor,
		ReadyToTrip: func(gobreaker.Counts) bool { return true },
		IsExcluded:  isInconclusive,
	})
}

// isSuspect reports whether calls must not be sent, because the server has failed repeatedly and passed no check since.
func (b *breaker) isSuspect() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failures >= suspectAfter
}

// track is called before a request is sent. The caller passes the request's error, or nil, to report.
//
// A slow response may have left the server before it went down. So a response clears a suspicion only if its request was
// sent after the suspicion arose.
func (b *breaker) track() (report func(error)) {
	wasSuspect := b.isSuspect()
	return func(err error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		switch {
		case isInconclusive(err):
		case transportFailed(err):
			b.failures++
			b.last = err
			b.failedAt = time.Now()
		case b.failures < suspectAfter:
			b.failures = 0
		case wasSuspect:
			b.failures = 0
			b.gate = newGate() // gobreaker cannot be closed before its timeout
		}
	}
}

// excuse lets calls through although the server could not be checked. One more failure makes it suspect again.
func (b *breaker) excuse() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures = min(b.failures, suspectAfter-1)
	b.gate = newGate()
}

// allowCheck returns an error if the breaker is open. Otherwise the caller checks the server, and passes the result to
// finish. An error opens the breaker, unless it is inconclusive or the server has responded to a listing meanwhile.
func (b *breaker) allowCheck() (finish func(error), err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	finish, err = b.gate.Allow()
	if err != nil {
		return nil, b.openError(err)
	}
	return finish, nil
}

// allowListing returns an error if the breaker is open and the server has only just failed.
func (b *breaker) allowListing() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.gate.State() == gobreaker.StateOpen && time.Since(b.failedAt) < listingPause {
		return b.openError(gobreaker.ErrOpenState)
	}
	return nil
}

// openError returns the error for a rejected request. The caller holds b.mu.
func (b *breaker) openError(why error) error {
	if hint, _ := errors.AsType[backoff.Hint](b.last); hint.Interrupted {
		why = errors.Join(why, backoff.Hint{Interrupted: true})
	}
	message := fmt.Sprintf("the circuit breaker is open: %v", b.last)
	return failure.New(failure.KindMcpServerUnreachable, message, modeltext.Quoting(b.last, why))
}

func (b *breaker) state() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.gate.State().String()
}

// transportFailed reports whether err is what a server that is down would cause: a network error, a truncated response, or
// a 5xx status without a JSON-RPC error, such as a proxy's 502.
//
// The error must have the kind McpServerUnreachable. But some responses, such as the rejection of a credential, have
// that kind too. So the error must also wrap a cause, such as a network error, or belong to a request that may have
// been executed.
func transportFailed(err error) bool {
	unreachable, ok := errors.AsType[failure.Failure](err)
	if !ok || isInconclusive(err) || unreachable.Kind() != failure.KindMcpServerUnreachable {
		return false
	}
	return modeltext.Underlying(unreachable.Unwrap()) != nil || wasSent(err)
}

// isInconclusive reports whether err originated in this process or the caller, and so indicates nothing about
// the server's health.
func isInconclusive(err error) bool {
	if errors.Is(err, messages.ErrOwnFault) || errors.Is(err, messages.ErrStaleKey) {
		return true
	}
	switch failure.KindOf(err) {
	case failure.KindCancelled, failure.KindDeadlineExceeded, failure.KindInternal, failure.KindInvalidArguments:
		return true
	default:
		return isLocal(err)
	}
}

// wasSent reports whether the server may have executed the request that failed with err. Session errors report this
// through their Sent method. An internal error without that method, such as a recovered panic, could have happened at
// any point, so it counts as sent.
func wasSent(err error) bool {
	if fault, ok := errors.AsType[interface {
		error
		Sent() bool
	}](err); ok {
		return fault.Sent()
	}
	return failure.KindOf(err) == failure.KindInternal
}
