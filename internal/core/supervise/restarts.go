package supervise

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/base/backoff"
)

const (
	failureWindow = time.Minute
	// maxFailures is how often a child may fail within failureWindow and still be restarted. One more failure
	// stops it permanently.
	maxFailures = 8
)

var restartBackoff = Backoff{Base: 50 * time.Millisecond, Cap: 10 * time.Second}

// Restarts supervises an actor's children. The actor embeds it, calls [Restarts.Supervise] when it starts,
// passes each [RestartDue] to [Restarts.Restart], and stops children only through [Restarts.Stop].
type Restarts struct {
	watch Watch
	// gaveUp is called in the actor's context for a child that is being stopped permanently. Its Terminated
	// message follows.
	gaveUp func(child *actor.PID, reason any)
	// after schedules a message to the actor after a delay. The message is dropped if the actor has stopped.
	after func(wait time.Duration, message any) (stop func())
	// stopping holds the children that are stopping. Proto.Actor would revive one if it were restarted now.
	stopping map[*actor.PID]struct{}
}

var _ actor.SupervisorStrategy = (*Restarts)(nil)

// RestartDue is the message that a supervisor sends itself when a child's backoff ends.
type RestartDue struct{ Child *actor.PID }

// Supervise initializes r. The actor calls it after each start and restart. The after function must schedule a
// message to the actor. The gaveUp function is called for a child that is stopped for failing too often.
func (r *Restarts) Supervise(watch Watch, after func(time.Duration, any) func(), gaveUp func(child *actor.PID, reason any)) {
	r.watch = watch
	r.after = after
	r.gaveUp = gaveUp
	r.stopping = map[*actor.PID]struct{}{}
}

// Stop stops a child, even one that is waiting to be restarted.
func (r *Restarts) Stop(ctx actor.Context, child *actor.PID) {
	r.stopping[child] = struct{}{}
	ctx.Stop(child)
}

// Ended forgets a stopped child. Call it on the child's Terminated message.
func (r *Restarts) Ended(child *actor.PID) { delete(r.stopping, child) }

// ReportIfUnexpected reports [supervision.Stopped] for a terminated child, unless the supervisor stopped it. Call it before
// [Restarts.Ended], and not while the supervisor itself is stopping, which terminates all its children.
func (r *Restarts) ReportIfUnexpected(child *actor.PID) {
	if _, expected := r.stopping[child]; expected {
		return
	}
	event, fields := r.describe(child, supervision.Stopped)
	r.watch.Logger.Warn("actor stopped unexpectedly", fields...)
	r.watch.notify(event)
}

// describe returns the event for a decision about a child, and the fields that identify the child in the log.
func (r *Restarts) describe(child *actor.PID, decision supervision.Decision) (supervision.Event, []zap.Field) {
	kind, id := parseName(child.GetId())
	event := supervision.Event{Actor: kind, ID: id, Decision: decision}
	var fields []zap.Field
	if r.watch.Describe != nil {
		event.Scope, fields = r.watch.Describe(child)
	}
	return event, append(fields, zap.String("actor", child.GetId()))
}

// HandleFailure implements [actor.SupervisorStrategy].
func (r *Restarts) HandleFailure(_ *actor.ActorSystem, supervisor actor.Supervisor, child *actor.PID, stats *actor.RestartStatistics, reason, _ any) {
	failures := recordFailure(stats)
	event, failed := r.describe(child, supervision.Restart)
	event.Failures = failures
	event.Reason = fmt.Sprint(reason)
	failed = append(failed, zap.Int("failures", failures), zap.String("reason", event.Reason))
	if failures > maxFailures {
		r.watch.Logger.Error("actor stopped after repeated failures", failed...)
		r.stopping[child] = struct{}{}
		supervisor.StopChildren(child)
		r.gaveUp(child, reason)
		event.Decision = supervision.GiveUp
		r.watch.notify(event)
		return
	}
	event.Wait = restartBackoff.Wait(failures)
	r.watch.Logger.Warn("actor failed and will be restarted", append(failed, zap.Duration("after", event.Wait))...)
	r.after(event.Wait, RestartDue{Child: child})
	r.watch.notify(event)
}

// recordFailure records a failure and returns the number within failureWindow.
func recordFailure(stats *actor.RestartStatistics) int {
	if stats.NumberOfFailures(failureWindow) == 0 {
		stats.Reset()
	}
	stats.Fail()
	return stats.NumberOfFailures(failureWindow)
}

// Restart restarts a child after its backoff. It ignores a child that has been stopped, and a new child with
// the same name.
func (r *Restarts) Restart(ctx actor.Context, due RestartDue) {
	if _, stopping := r.stopping[due.Child]; stopping {
		return
	}
	for _, child := range ctx.Children() {
		if child == due.Child {
			event, _ := r.describe(child, supervision.Restarted)
			watch := r.watch // the report runs on the child's goroutine, which must not read r
			restartChild(ctx.ActorSystem(), ctx.(actor.Supervisor), child, func() { watch.notify(event) })
			return
		}
	}
}

// Guardian returns the supervisor strategy for a top-level actor of the given kind. It restarts the actor with
// backoff, however often it fails.
func Guardian(kind string, watch Watch) actor.SupervisorStrategy {
	return &guardian{kind, watch} // a pointer, because Proto.Actor compares strategies
}

// StopsForGood returns middleware that keeps a stopping actor from being revived. Without it, Proto.Actor
// revives an actor that its guardian restarts while the actor is waiting for its children to stop. The
// middleware must be used for only one actor. [Answering] includes it.
func StopsForGood() actor.ReceiverMiddleware {
	var latch stopLatch
	return func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(receiver actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			latch.observe(receiver, envelope)
			next(receiver, envelope)
		}
	}
}

// stopLatch is true once an actor has started stopping.
type stopLatch bool

// observe stops the actor again if it is restarted while stopping.
func (f *stopLatch) observe(receiver actor.ReceiverContext, envelope *actor.MessageEnvelope) {
	switch envelope.Message.(type) {
	case *actor.Stopping:
		*f = true
	case *actor.Restarting:
		if *f {
			receiver.(actor.Context).Stop(receiver.Self())
		}
	}
}

type guardian struct {
	kind  string
	watch Watch
}

func (g *guardian) HandleFailure(system *actor.ActorSystem, supervisor actor.Supervisor, child *actor.PID, stats *actor.RestartStatistics, reason, _ any) {
	failures := recordFailure(stats)
	wait := restartBackoff.Wait(failures)
	g.watch.Logger.Error("top-level actor failed and will be restarted", zap.String("actor", child.GetId()),
		zap.Duration("after", wait), zap.String("reason", fmt.Sprint(reason)))
	g.watch.notify(supervision.Event{
		Actor:    g.kind,
		Decision: supervision.RestartTop,
		Failures: failures,
		Wait:     wait,
		Reason:   fmt.Sprint(reason),
	})
	time.AfterFunc(wait, func() {
		if _, there := system.ProcessRegistry.GetLocal(child.GetId()); !there {
			return
		}
		restartChild(system, supervisor, child, func() { g.watch.notify(supervision.Event{Actor: g.kind, Decision: supervision.Restarted}) })
	})
}

// Backoff is an exponential backoff with jitter.
type Backoff struct {
	// Base is the maximum first delay, and Cap the maximum of any delay.
	Base, Cap time.Duration
}

// Wait returns the delay after the nth consecutive failure, counted from 1. It is a random time between 10%
// and 100% of Base doubled n-1 times, limited to Cap.
func (b Backoff) Wait(n int) time.Duration { return b.Draw(n, rand.Int64N) }

// Draw is like Wait, but takes its randomness from the draw function. draw(n) must return a number in [0, n).
func (b Backoff) Draw(n int, draw func(below int64) int64) time.Duration {
	bound := backoff.Exponential(b.Base, b.Cap, n)
	least := bound / 10
	return least + time.Duration(draw(int64(bound-least)+1))
}
