package run

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// sharedTargets is an optional interface of [Targets], for a runtime whose policies, secrets and grants are stored, and
// may be changed by other processes.
type sharedTargets interface {
	// TargetInRun is like Target, and also makes the checks that depend on who wrote the Run's Spec.
	TargetInRun(ctx context.Context, started *journal.RunStarted, server spec.Server, session string) (*messages.Target, error)
	// Reload discards what the process has cached about a server's credentials.
	Reload(ctx context.Context, scope messages.Scope, server spec.Server)
}

// targetFinder resolves the servers of one Run, on a worker goroutine.
type targetFinder struct {
	targets Targets
	started *journal.RunStarted
	session string
}

func (r *run) targetFinder() targetFinder {
	return targetFinder{targets: r.deps.Targets, started: r.machine.log.Started, session: r.sessionName()}
}

func (f targetFinder) find(ctx context.Context, server spec.Server) (*messages.Target, error) {
	if shared, ok := f.targets.(sharedTargets); ok {
		return shared.TargetInRun(ctx, f.started, server, f.session)
	}
	return f.targets.Target(ctx, f.started.Scope, server, f.session)
}

// reload makes the next call of find use the latest credentials, even if another process has only just changed them.
func (f targetFinder) reload(ctx context.Context, server spec.Server) {
	if shared, ok := f.targets.(sharedTargets); ok {
		shared.Reload(ctx, f.started.Scope, server)
	}
}
