// Package supervision describes the decisions that supervisors make about failed actors. Set psych.Options.OnSupervision
// to receive them.
package supervision

import (
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/messages"
)

// Decision is a supervisor's response to a failed actor.
type Decision string

// docs/guides/actors.md describes when each decision is made and how it affects callers.
const (
	// Restart schedules a restart after a backoff.
	Restart Decision = "restart"
	// Restarted reports that the scheduled restart has happened: the failed instance and its children have stopped, and
	// the new instance receives all further messages.
	Restarted Decision = "restarted"
	// GiveUp stops the actor permanently after repeated failures.
	GiveUp Decision = "give up"
	// RestartTop schedules the restart of a top-level actor, which has no failure limit. Its
	// children are stopped.
	RestartTop Decision = "restart top"
	// Stopped reports that an actor stopped although its supervisor did not stop it, as with the fault
	// kill-child. It is not restarted; the next caller gets a new actor.
	Stopped Decision = "stopped"
)

// Event is one decision of a supervisor.
type Event struct {
	// Actor is the kind of actor: pool, connection, catalog, tokenrefresh, scheduler, runs, run, router or
	// carrier.
	Actor string
	// ID is the Run's ID, or the pool key's digest for a connection and its children; "" for
	// singletons.
	ID       string
	Decision Decision
	// Failures counts the actor's failures within the last minute, including this one; 0 for Restarted and Stopped.
	Failures int
	// Wait is the backoff before a restart; 0 for other decisions.
	Wait time.Duration
	// Reason is the panic value as text; "" for Restarted and Stopped.
	Reason string
	// Scope is the owner of a Run, or of a connection and its children. It is zero for a top-level actor, which serves all
	// tenants.
	Scope messages.Scope
}

// String describes the event.
func (e Event) String() string {
	text := fmt.Sprintf("%s: %s", e.Actor, e.Decision)
	if e.ID != "" {
		text = fmt.Sprintf("%s %s: %s", e.Actor, e.ID, e.Decision)
	}
	if e.Failures > 0 {
		text += fmt.Sprintf(" after failure %d", e.Failures)
	}
	return text
}
