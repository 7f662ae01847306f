package targets

import (
	"context"

	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/mcpwire"
	"github.com/psych-systems/psych-go/messages"
)

// open opens a session behind a key, with the tokens of that key.
func (t *Targets) open(ctx context.Context, target *messages.Target, tokens *keyed) (connection.Session, error) {
	clients, err := tokens.clients(ctx, target)
	if err != nil {
		return nil, err
	}
	leave, err := t.sessions.enter()
	if err != nil {
		clients.close()
		return nil, err
	}
	ctx, done := t.memory.Ensure(ctx, tokens.key.Scope().Tenant)
	defer done()
	session, err := t.dial(ctx, target, tokens, clients)
	if err != nil {
		clients.close()
		leave()
		return nil, err
	}
	t.crowd.Join()
	closed := func() {
		clients.close()
		t.crowd.Leave()
		leave()
	}
	return &countedSession{Session: session, closed: closed, fenced: t.fenced, planes: t.planes, key: tokens.key}, nil
}

// countedSession is a session that counts until it is closed, which happens once.
type countedSession struct {
	connection.Session
	planes *policy.Planes
	key    messages.PoolKey
	closed func()
	fenced func() error
}

// CallTool implements [connection.Session]. A node that is not sure that it is a member
// calls nothing: another may have its place.
func (s *countedSession) CallTool(ctx context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
	if err := s.fenced(); err != nil {
		return nil, err
	}
	// The call may have waited through a reload, and its alias need not be the session's.
	if err := s.planes.AdmitTarget(s.key, call.GetTarget()); err != nil {
		return nil, err
	}
	return s.Session.CallTool(ctx, call)
}

// Close implements [connection.Session].
func (s *countedSession) Close() {
	defer s.closed()
	s.Session.Close()
}

func (t *Targets) dial(ctx context.Context, target *messages.Target, tokens *keyed, clients sessionClients) (*mcpwire.Session, error) {
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		return nil, err
	}
	if key.Transport() == messages.TransportStdio {
		return t.launch(ctx, key, target)
	}
	session, err := mcpwire.Connect(ctx, mcpwire.Options{
		URL: key.URL(), Transport: key.Transport(), Server: target.GetServer(),
		Client: clients.streams, Calls: clients.calls, Jar: tokens.jar.Fork(),
		Authorize: tokens.credentials(target), Granted: target.GetGrant() != nil, Accepted: tokens.accepted(target),
		MaxResponseBytes: t.egress.MaxResponseBytes, ConnectTimeout: tokens.connectTimeout, Logger: t.logger,
		Elicits: t.elicits, Lists: &t.lists, KnownVersion: t.revisions.of(key),
	}, target.GetCredential())
	if err != nil {
		return nil, err
	}
	t.revisions.note(key, session.ProtocolVersion())
	if tokens.saved.Journal.Durable() {
		if err := session.Persist(ctx, tokens.saved, target.GetSession()); err != nil {
			session.Close()
			return nil, err
		}
	}
	return session, nil
}
