package targets

import (
	"cmp"
	"context"

	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/mcpwire"
	"github.com/psych-systems/psych-go/messages"
)

// open opens a session for a pool key, with that key's tokens.
func (t *Targets) open(ctx context.Context, target *messages.Target, dialer *keyDialer) (connection.Session, error) {
	clients, err := dialer.clients(ctx, target)
	if err != nil {
		return nil, err
	}
	leave, err := t.sessions.enter()
	if err != nil {
		clients.close()
		return nil, err
	}
	ctx, done := t.memory.Ensure(ctx, dialer.key.Scope().Tenant)
	defer done()
	session, err := t.dial(ctx, target, dialer, clients)
	if err != nil {
		clients.close()
		leave()
		return nil, err
	}
	t.population.Join()
	closed := func() {
		clients.close()
		t.population.Leave()
		leave()
	}
	return &countedSession{Session: session, closed: closed, fenced: t.fenced, planes: t.planes, key: dialer.key}, nil
}

// countedSession is a session that [Targets.Close] waits for. It must be closed exactly once.
type countedSession struct {
	connection.Session
	planes *policy.Planes
	key    messages.PoolKey
	closed func()
	fenced func() error
}

// CallTool implements [connection.Session]. A node whose cluster membership is invalid sends no call, because
// another node may already own the connection.
func (s *countedSession) CallTool(ctx context.Context, call *messages.CallTool) (*messages.ToolResult, error) {
	if err := s.fenced(); err != nil {
		return nil, err
	}
	// Check the policy again: it may have been reloaded while the call waited, and the call may use a
	// different server alias than the one that opened the session.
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

func (t *Targets) dial(ctx context.Context, target *messages.Target, dialer *keyDialer, clients sessionClients) (*mcpwire.Session, error) {
	key, err := messages.PoolKeyOf(target.GetKey())
	if err != nil {
		return nil, err
	}
	if key.Transport() == messages.TransportStdio {
		return t.launch(ctx, key, target)
	}
	session, err := mcpwire.Connect(ctx, mcpwire.Options{
		URL: key.URL(), Transport: key.Transport(), Server: target.GetServer(),
		Client: clients.streams, Calls: clients.calls, Jar: dialer.jar.Fork(),
		Authorize: dialer.credentials(target), Granted: target.GetGrant() != nil, Accepted: dialer.accepted(target),
		MaxResponseBytes: t.egress.MaxResponseBytes, ConnectTimeout: dialer.connectTimeout, Logger: t.logger,
		Elicits: t.elicits, Lists: &t.lists, KnownVersion: cmp.Or(preferredRevision(target), t.revisions.get(key)),
	}, target.GetCredential())
	if err != nil {
		return nil, err
	}
	t.revisions.set(key, session.ProtocolVersion())
	if dialer.saved.Journal.Durable() {
		if err := session.Persist(ctx, dialer.saved, target.GetSession()); err != nil {
			session.Close()
			return nil, err
		}
	}
	return session, nil
}
