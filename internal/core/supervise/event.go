package supervise

import (
	"fmt"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/messages"
)

// Watch holds the observers of supervision events.
type Watch struct {
	Logger *zap.Logger
	// Observe, if set, is called on the goroutine of the supervisor or of the restarted actor, so calls may be
	// concurrent. It must not block. A panic in it is recovered and logged.
	Observe func(supervision.Event)
	// Describe, if set, returns the owner of a supervised child for [supervision.Event.Scope], and fields for the log entries about
	// that child. It is called on the supervisor's goroutine.
	Describe func(child *actor.PID) (owner messages.Scope, fields []zap.Field)
}

func (w Watch) notify(event supervision.Event) {
	if w.Observe == nil {
		return
	}
	defer func() {
		if reason := recover(); reason != nil {
			w.Logger.Error("supervision observer panicked", zap.String("reason", fmt.Sprint(reason)), zap.Stack("stack"))
		}
	}()
	w.Observe(event)
}

// Kinds of actors that have no parent, for [Guardian].
const (
	Pool      = "pool"
	Runs      = "runs"
	Scheduler = "scheduler"
	Router    = "router"
	Carrier   = "carrier"
)

// parseName extracts a child actor's kind and ID from its name, which ends in connection/<digest>,
// connection/<digest>/catalog$1 or run/<id>.
func parseName(name string) (kind, id string) {
	parts := strings.Split(name, "/")
	for i, part := range parts {
		if i+1 < len(parts) && (part == "connection" || part == "run") {
			kind = part
			id = parts[i+1]
		}
	}
	last, _, prefixed := strings.Cut(parts[len(parts)-1], "$")
	if prefixed && last != "" {
		kind = last
	}
	return kind, id
}
