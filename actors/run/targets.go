package run

import (
	"context"

	"github.com/psych-systems/psych-go/internal/mcp/targetext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// targetFinder resolves the servers of one Run, on a worker goroutine.
type targetFinder struct {
	targets Targets
	runID   string
	started *journal.RunStarted
	// session names the Run's session on a server that has "session: run".
	session  string
	sessions *sessions
}

func (r *run) targetFinder() targetFinder {
	return targetFinder{
		targets:  r.deps.Targets,
		runID:    r.drive.RunID,
		started:  r.machine.log.Started,
		session:  r.sessionName(),
		sessions: r.sessions,
	}
}

func (f targetFinder) find(ctx context.Context, server spec.Server) (*messages.Target, error) {
	session, err := f.sessionOn(ctx, server)
	if err != nil {
		return nil, err
	}
	if shared, ok := f.targets.(targetext.Shared); ok {
		return shared.TargetInRun(ctx, f.started, server, session)
	}
	return f.targets.Target(ctx, f.started.Scope, server, session)
}

// sessionOn returns the name of the Run's session on a server whose session is not shared. A sub-agent and a gateway
// client have no conversation of their own, so for them "session: conversation" means "session: run".
func (f targetFinder) sessionOn(ctx context.Context, server spec.Server) (string, error) {
	conversations, supported := f.targets.(targetext.Conversations)
	hasConversation := f.started.Parent == nil && f.started.Client == ""
	if server.Session != spec.SessionConversation || !supported || !hasConversation {
		return f.session, nil
	}
	if cached := f.sessions.ofConversation.Load(); cached != nil {
		return *cached, nil
	}
	name, err := conversations.ConversationSession(ctx, f.runID, f.started)
	if err != nil {
		return "", err
	}
	f.sessions.ofConversation.Store(&name)
	return name, nil
}

// reload makes the next call of find use the latest credentials, even if another process has only just changed them.
func (f targetFinder) reload(ctx context.Context, server spec.Server) {
	if shared, ok := f.targets.(targetext.Shared); ok {
		shared.Reload(ctx, f.started.Scope, server)
	}
}
