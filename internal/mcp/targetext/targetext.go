// Package targetext defines the optional interfaces of run.Targets and connection.Dialer. The actors find them by type
// assertion, and silently do without a missing one. They are here so that package targets can assert at compile time that
// it implements each of them.
package targetext

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/processlimit"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// All combines the optional interfaces of run.Targets.
type All interface {
	Shared
	Conversations
	OnDemand
	SlowStarts
	Processes
}

// Shared is for a runtime whose policies, secrets and grants are stored, and may be changed by other processes.
type Shared interface {
	// TargetInRun is like Target, and also makes the checks that depend on who wrote the Run's Spec.
	TargetInRun(ctx context.Context, started *journal.RunStarted, server spec.Server, session string) (*messages.Target, error)
	// Reload discards what the process has cached about a server's credentials.
	Reload(ctx context.Context, scope messages.Scope, server spec.Server)
}

// Conversations chooses the sessions of conversations. Without it, "session: conversation" means "session: run".
type Conversations interface {
	// ConversationSession returns the name of a root Run's session on the servers that have "session: conversation". The
	// result is the same for each call about one Run.
	ConversationSession(ctx context.Context, runID string, started *journal.RunStarted) (string, error)
}

// OnDemand checks the servers that have on_demand. Without it, every server counts as connected.
type OnDemand interface {
	// Unconnected returns one error for each server, which is nil if the user has connected it; see package ondemand.
	Unconnected(ctx context.Context, scope messages.Scope, servers []spec.Server) []error
}

// SlowStarts identifies the servers that may start slowly. Without it, a turn waits only briefly for any optional server.
type SlowStarts interface {
	// WaitsForStart reports whether a turn waits for an optional server as long as for a required one.
	WaitsForStart(target *messages.Target) bool
}

// Processes books the slots of a turn's stdio servers together. Without it, each process takes a slot when it starts.
type Processes interface {
	// BookProcesses must not block.
	BookProcesses(request processlimit.Request) processlimit.Booking
}

// ConversationDialer is an optional interface of connection.Dialer. Without it, the session of a conversation always counts
// as needed.
type ConversationDialer interface {
	// SessionState may block.
	SessionState(ctx context.Context, session toolcall.ConversationSession) toolcall.SessionState
}
