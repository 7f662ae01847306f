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
	// trialInterval is the least time between two calls to a suspect server, or two writes to a tool that keeps failing.
	trialInterval = 5 * time.Second
	// maxWriteTrials limits the trials that are writes, until the server responds. A long outage would otherwise leave one
	// write of each tool unknown.
	maxWriteTrials = 2
)

// breaker is a circuit breaker. It keeps calls from being sent to a server that is down, where their outcome would be
// unknown. It is safe for concurrent use.
//
// It counts consecutive transport failures, which include a 5xx status without a JSON-RPC error; see [transportFailed].
// One broken tool causes those too, so they only make the server suspect. A [check] then lists its tools, and only a
// failed check opens the breaker.
//
// A gateway with one dead backend may fail its listings, although the other backends' tools work. So a suspect server
// still gets an occasional call of a tool that has not failed, which is called a trial. A response to a trial or to a
// listing closes the breaker.
type breaker struct {
	mu sync.Mutex
	// gate admits the checks, and opens when one fails.
	gate     *gobreaker.TwoStepCircuitBreaker[struct{}]
	failures int
	// last is the latest transport failure, and failedAt is its time. Its text is included in the error of each request
	// that the breaker rejects.
	last     error
	failedAt time.Time
	tools    toolFailures
	// trialAt is when the latest trial was sent, and writeTrials counts those that were writes. A response resets both.
	trialAt     time.Time
	writeTrials int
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

// isSuspect reports whether the server has failed repeatedly, and has not responded since. Only trials may then be sent.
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
			b.resetCounts()
		case wasSuspect:
			b.resetCounts()
			b.gate = newGate() // gobreaker cannot be closed before its timeout
		}
	}
}

// resetCounts is called when the server has responded. The caller holds b.mu.
func (b *breaker) resetCounts() {
	b.failures = 0
	b.trialAt = time.Time{}
	b.writeTrials = 0
}

// trackCall is like track, and also counts the failures of the call's tool. It returns an error if the call must not be
// sent because of those; see [toolFailures].
func (b *breaker) trackCall(call *messages.CallTool) (report func(error), err error) {
	reportForServer := b.track()
	b.mu.Lock()
	defer b.mu.Unlock()
	count, err := b.tools.allow(call, time.Now())
	if err != nil {
		return nil, err
	}
	return func(err error) {
		// The tool comes first. Otherwise the server could be suspect while the tool that has just failed qualifies for a trial.
		b.mu.Lock()
		b.tools.record(call, count, err, time.Now())
		b.mu.Unlock()
		reportForServer(err)
	}, nil
}

// allowsTrial reports whether a call may be sent to a suspect server.
func (b *breaker) allowsTrial(call *messages.CallTool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	// A task without an ID exists only in this process, so a request for it can succeed without reaching the server.
	if task := call.GetTask(); task != nil && task.GetId() == "" {
		return false
	}
	if isWrite(call) && b.writeTrials >= maxWriteTrials {
		return false
	}
	return time.Since(b.trialAt) >= trialInterval && !b.tools.hasFailed(call)
}

// countTrial records that a call is sent to a suspect server.
func (b *breaker) countTrial(call *messages.CallTool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.trialAt = time.Now()
	if isWrite(call) {
		b.writeTrials++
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
// finish. An error opens the breaker, unless it is inconclusive or the server has responded meanwhile.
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

// endListingPause makes [breaker.allowListing] succeed until the server fails again.
func (b *breaker) endListingPause() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failedAt = time.Time{}
}

// openError returns the error for a rejected request. The caller holds b.mu.
func (b *breaker) openError(why error) error {
	if hint, _ := errors.AsType[backoff.Hint](b.last); hint.Interrupted {
		why = errors.Join(why, backoff.Hint{Interrupted: true})
	}
	message := fmt.Sprintf("the circuit breaker is open: %v", b.last)
	return failure.New(failure.KindMcpServerUnreachable, message, modeltext.Quoting(b.last, why))
}

// openCause returns the latest transport failure, or nil if the breaker is closed.
func (b *breaker) openCause() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.gate.State() == gobreaker.StateClosed {
		return nil
	}
	return b.last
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
	if hint, _ := errors.AsType[backoff.Hint](err); hint.TokenRejected { // this hint is a cause too, but the server has responded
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
