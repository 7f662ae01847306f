package supervise

import (
	"sync"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/extensions"
)

// ConfirmsRestarts is receiver middleware that delays the [supervision.Restarted] event until the actor's new instance starts.
// Proto.Actor restarts an actor asynchronously and does not notify its supervisor. So without this middleware, or in a
// system that is not from [NewSystem], the event is sent as soon as the restart has been requested.
//
// Put it before any middleware that may panic. [Answering] includes it.
func ConfirmsRestarts(next actor.ReceiverFunc) actor.ReceiverFunc {
	return func(receiver actor.ReceiverContext, envelope *actor.MessageEnvelope) {
		confirmRestart(receiver, envelope)
		next(receiver, envelope)
	}
}

func confirmRestart(receiver actor.ReceiverContext, envelope *actor.MessageEnvelope) {
	switch envelope.Message.(type) {
	case *actor.Started:
		if report := confirmationsOf(receiver.ActorSystem()).started(receiver.Self()); report != nil {
			report()
		}
	case *actor.Stopped:
		confirmationsOf(receiver.ActorSystem()).stopped(receiver.Self())
	}
}

// restartChild requests a child's restart, and arranges for report to be called; see [ConfirmsRestarts].
func restartChild(system *actor.ActorSystem, supervisor actor.Supervisor, child *actor.PID, report func()) {
	childReports := confirmationsOf(system).expect(child, report)
	supervisor.RestartChildren(child)
	if !childReports {
		report()
	}
}

// confirmations is the extension of an actor system through which a supervisor hands a report to its child.
type confirmations struct {
	mu sync.Mutex
	// reports has an entry for each live actor that confirms its restarts. The value is nil unless a restart is pending.
	reports map[*actor.PID]func()
}

var confirmationsID = extensions.NextExtensionID()

func newConfirmations() *confirmations {
	return &confirmations{reports: map[*actor.PID]func(){}}
}

// confirmationsOf returns a system's extension, or an empty one if it has none.
func confirmationsOf(system *actor.ActorSystem) *confirmations {
	if c, ok := system.Extensions.Get(confirmationsID).(*confirmations); ok {
		return c
	}
	return newConfirmations()
}

// ExtensionID implements [extensions.Extension].
func (*confirmations) ExtensionID() extensions.ExtensionID { return confirmationsID }

// expect stores the report for an actor's next start. It returns false if the actor does not confirm its restarts.
func (c *confirmations) expect(pid *actor.PID, report func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, confirms := c.reports[pid]
	if confirms {
		c.reports[pid] = report
	}
	return confirms
}

// started registers an actor, and returns the report of its pending restart, or nil.
func (c *confirmations) started(pid *actor.PID) (report func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	report = c.reports[pid]
	c.reports[pid] = nil
	return report
}

func (c *confirmations) stopped(pid *actor.PID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.reports, pid)
}
