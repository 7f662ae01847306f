package targets

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net/http"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/messages"
)

// sessionClients are the HTTP clients of one MCP session. The client in the field calls sends requests, such as tool
// calls. The client in the field streams carries notifications and their streams, and all traffic of the HTTP+SSE
// transport.
type sessionClients struct {
	streams, calls *http.Client
	// close closes the session's private connections, which exist only if it presents a client certificate. Otherwise
	// it does nothing.
	close func()
}

// clients returns the HTTP clients for a new session with a target. If the target's OAuth grant uses DPoP, they add a
// proof to each request.
func (k *keyDialer) clients(ctx context.Context, target *messages.Target) (sessionClients, error) {
	clients, err := k.egressClients(ctx, target)
	if err == nil && target.GetGrant() != nil {
		keeper := k.keeperFor(target.GetGrant(), target.GetServer())
		clients.streams = keeper.Client(clients.streams)
		clients.calls = keeper.Client(clients.calls)
	}
	return clients, err
}

// egressClients returns HTTP clients that connect through the tenant's egress. If the target has a client certificate,
// they present it, on connections that no other session shares.
func (k *keyDialer) egressClients(ctx context.Context, target *messages.Target) (sessionClients, error) {
	tenant := k.key.Scope().Tenant
	client := k.Egress.Client(tenant) // with its own TLS session cache
	shared := sessionClients{client, client, func() {}}
	if target.GetHttp().GetClientCertificate() == "" {
		return shared, nil
	}
	resolved, err := k.currentHTTP(ctx, target)
	if err != nil {
		return sessionClients{}, err
	}
	identity, err := resolved.tlsIdentity(k.Egress)
	if err != nil {
		return sessionClients{}, err
	}
	return sessionClients{identity.Client(shared.streams), identity.Client(shared.calls), identity.Close}, nil
}

// tlsIdentity parses the client certificate and its key from the resolved secrets, and returns an egress identity that
// presents it. The caller must close the result.
func (s httpSecrets) tlsIdentity(out *egress.Egress) (*egress.Identity, error) {
	name := s.settings.GetClientCertificate()
	pair, err := tls.X509KeyPair([]byte(s.values[name].Reveal()), []byte(s.values[cmp.Or(s.settings.GetClientKey(), name)].Reveal()))
	// The parser's error may quote the secret, so do not wrap it.
	if err != nil {
		const advice = ": it must be PEM, with the matching unencrypted key in the same secret or in client_key"
		what := fmt.Sprintf("client certificate %s is invalid", secretname.Quote(name))
		return nil, modeltext.Failure(failure.KindSpecInvalid, what, advice, backoff.Hint{Rejected: true})
	}
	return out.NewIdentity(func(context.Context) (*tls.Certificate, error) { return &pair, nil }), nil
}
