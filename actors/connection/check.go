package connection

import (
	"context"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
)

const (
	// A check sends up to maxProbes listings, one every probeInterval, and fails if none has a response within
	// checkTimeout.
	maxProbes     = 3
	probeInterval = 400 * time.Millisecond
	checkTimeout  = 2 * time.Second
)

// check finds out whether a suspect server is down; see [breaker]. Calls wait in the machine's queue until it finishes.
// Its probes are tool listings. One of the waiting calls may be sent beside them, as a trial.
//
// A probe continues after checkTimeout, and its response still closes the breaker. Otherwise the breaker would stay open
// forever for a server that always takes longer to list its tools.
type check struct {
	finish func(error)
	// probes counts the probes that have been sent, by the slot's name.
	probes       map[string]int
	sent, failed int
}

// Messages that the connection sends to itself about a check.
type (
	probeDue struct{ check *check }
	// checkOverdue ends the wait for either a check or a trial.
	checkOverdue struct {
		check *check
		trial *startCall
	}
	probed struct {
		check *check
		err   error
	}
)

// errNoResponse is the result of a failed check.
var errNoResponse = failure.New(failure.KindMcpServerUnreachable, "no tool listing had a response", nil)

// startCheck pauses the calls and starts a check, unless one is in progress. It returns an error if the breaker is open.
func (c *connection) startCheck() error {
	if c.check != nil {
		return nil
	}
	finish, err := c.breaker.allowCheck()
	if err != nil {
		return err
	}
	c.check = &check{finish: finish, probes: map[string]int{}}
	c.machine.pause()
	c.work.Tell(probeDue{c.check})
	c.work.After(checkTimeout, checkOverdue{check: c.check})
	return nil
}

// checkIfSuspect is called after a request has failed. Starting the check now often spares the next call the wait.
func (c *connection) checkIfSuspect() {
	if c.breaker.isSuspect() {
		_ = c.startCheck() // an open breaker needs no check
	}
}

// onProbeDue sends the check's next probe. One Run's private session may be broken while the others work, so it uses
// the open session that has had the fewest probes. If no session is open, the check finishes without a result, and the
// next call that has a session starts another.
func (c *connection) onProbeDue(ctx actor.Context, current *check) {
	if current != c.check {
		return
	}
	var chosen *holder
	var chosenName string
	for name, s := range c.slots {
		session := s.holder.current.Load()
		isOpen := session != nil && !session.lost()
		if isOpen && (chosen == nil || current.probes[name] < current.probes[chosenName]) {
			chosen = &s.holder
			chosenName = name
		}
	}
	if chosen == nil {
		c.finishCheck(ctx, current, errUnfinished)
		return
	}
	current.probes[chosenName]++
	current.sent++
	if current.sent < maxProbes {
		c.work.After(probeInterval, probeDue{current})
	}
	session := chosen.current.Load().session
	async.Go(c.work, c.deps.ConnectTimeout,
		func(ctx context.Context) (struct{}, error) { return struct{}{}, chosen.probe(ctx, session) },
		func(_ struct{}, err error) any { return probed{current, err} })
}

func (c *connection) onProbed(ctx actor.Context, message probed) {
	kind := failure.KindOf(message.err)
	wasAbandoned := kind == failure.KindCancelled || kind == failure.KindDeadlineExceeded
	switch {
	case !c.breaker.isSuspect():
		c.onRecovered(ctx) // even if the probe belongs to an earlier check
	case message.check != c.check:
	case transportFailed(message.err) || wasAbandoned:
		c.check.failed++
		if c.check.failed == maxProbes {
			c.finishCheck(ctx, c.check, errNoResponse)
		}
	case isInconclusive(message.err):
		// The probe failed in this process, for example because its credential was rotated. Each call will probably fail
		// in the same way, and its caller needs that error.
		c.breaker.excuse()
		c.finishCheck(ctx, c.check, nil)
	default: // the server responded, but calls in flight have failed since
		c.finishCheck(ctx, c.check, nil)
	}
	c.scheduleStatus()
}

// finishCheck passes a check's result to the breaker, and resumes the calls. It ignores a check that has already finished.
func (c *connection) finishCheck(ctx actor.Context, finished *check, result error) {
	if finished == nil || finished != c.check {
		return
	}
	c.check = nil
	finished.finish(result)
	c.resumeCalls(ctx)
}

// startTrial is called just before a call is sent to a suspect server. Its response would close the breaker, so the other
// calls wait for it, for up to checkTimeout, even if the breaker is open.
func (c *connection) startTrial(call *startCall) {
	c.breaker.countTrial(call.message)
	c.trial = call
	c.machine.pause()
	c.work.After(checkTimeout, checkOverdue{trial: call})
	c.checkIfSuspect()
}

// finishTrial stops waiting for a call, if it is the current trial.
func (c *connection) finishTrial(ctx actor.Context, call *startCall) {
	if call == nil || call != c.trial {
		return
	}
	c.trial = nil
	c.resumeCalls(ctx)
}

// onRecovered ends the check and the trial, if any, of a server that is not suspect.
func (c *connection) onRecovered(ctx actor.Context) {
	c.finishCheck(ctx, c.check, nil)
	c.finishTrial(ctx, c.trial)
}

// resumeCalls starts the queued calls, unless they still have to wait for a check or a trial.
func (c *connection) resumeCalls(ctx actor.Context) {
	if c.check == nil && c.trial == nil {
		c.applyAll(ctx, c.machine.resume(time.Now()))
	}
}

// holdCall is called instead of sending a call to a suspect server. The call waits for a trial or a check. If there can be
// neither, because the breaker is open, it fails.
func (c *connection) holdCall(call *startCall) []effect {
	if err := c.startCheck(); err != nil && c.trial == nil {
		return c.machine.onCallFinished(call.asked, call.attempt, nil, err, false, time.Now())
	}
	return c.machine.onPaused(call.asked, call.attempt)
}
