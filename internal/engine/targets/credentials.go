package targets

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/mcp/mcpwire"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// serverAccess gives one tenant what it needs to authenticate to one MCP server: it resolves secrets, and is the HTTP
// transport for OAuth requests. Each method first checks the tenant's current policy. So when a reload forbids the
// server, even background work such as a token refresh stops at its next request.
type serverAccess struct {
	targets *Targets
	use     policy.Use
}

// Resolve implements [secret.Resolver]. It reports an outage of the resolver as [messages.ErrOwnFault], which
// makes a durable Run wait and retry.
func (a serverAccess) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	use := a.use
	use.Credential = name
	if err := a.targets.Planes.Admit(use); err != nil {
		return secret.Credential{}, err
	}
	credential, err := a.targets.Secrets.ResolveFor(ctx, scope, name, use.URL)
	if errors.Is(err, secret.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		err = failure.New(failure.KindMcpServerUnreachable,
			fmt.Sprintf("cannot read credential %s for server %q: %v", secretname.Quote(name), use.Server, secret.ErrUnavailable),
			messages.OwnFault(errors.Join(err, backoff.Hint{SecretsUnavailable: true})))
		// The "name" looks like a secret that was pasted where its name belongs. An embedder's resolver may quote the
		// name in its error, so remove it from the message.
	} else if err != nil && secretname.LooksLikeValue(name) {
		err = failure.New(failure.KindOf(err), secretname.Hide(err.Error(), name), err)
	}
	return credential, err
}

// latestSecrets resolves the secrets of a token request. They are not part of the pool key, so nothing else would notice
// that another process has just rotated one. Token requests are rare enough to read the store first.
type latestSecrets struct{ serverAccess }

// Resolve implements [secret.Resolver].
func (s latestSecrets) Resolve(ctx context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	s.targets.Secrets.CatchUp(ctx, scope.Tenant)
	return s.serverAccess.Resolve(ctx, scope, name)
}

// matchKey calls resolve, which reads the secrets of a pool key and fails with [messages.ErrStaleKey] if they do not
// match it. The key may come from another node that already knows of a rotation. So after a mismatch, matchKey loads the
// latest secrets and calls resolve again.
func matchKey[T any](ctx context.Context, t *Targets, key messages.PoolKey, resolve func() (T, error)) (T, error) {
	resolved, err := resolve()
	if !errors.Is(err, messages.ErrStaleKey) {
		return resolved, err
	}
	t.Secrets.CatchUp(ctx, key.Scope().Tenant)
	return resolve()
}

// checkRestricted keeps a tenant's admin from sending the operator's secrets to an OAuth server that the admin chose.
// It returns an error if the server needs such a secret. It resolves only the secrets for which Secrets.Restricted is
// true, and discards their values.
//
// OAuth secrets are normally resolved later, on the node that owns the connection. That node may not have loaded a new
// restriction yet, so the Run's own node checks here too.
func (a serverAccess) checkRestricted(ctx context.Context, scope messages.Scope) error {
	for _, name := range append([]string{a.use.Credential}, a.use.Secrets...) {
		if a.targets.Secrets.Restricted(scope.Tenant, name, a.use.URL) {
			if _, err := a.Resolve(ctx, scope, name); err != nil {
				return err
			}
		}
	}
	return nil
}

// oauthClient returns an HTTP client for OAuth discovery and for requests to the authorization server. It checks the
// tenant's policy before each request.
func (a serverAccess) oauthClient() *http.Client { return &http.Client{Transport: a} }

// RoundTrip implements [http.RoundTripper].
func (a serverAccess) RoundTrip(request *http.Request) (*http.Response, error) {
	if err := a.targets.Planes.Admit(a.use); err != nil {
		return nil, rejectRequest(request, err)
	}
	return a.targets.Egress.Client(a.use.Tenant).Transport.RoundTrip(request)
}

// authorize returns the function that a session calls before each request to get the token. It is for servers without
// OAuth, which use a fixed secret or no credential.
//
// The secret may be rotated while the connection is open, and the new value belongs to a different pool key. So the
// function resolves the credential each time, and fails with [messages.ErrStaleKey] unless its identity still matches
// the pool key that the connection was opened for. A token is therefore never sent on the connection of another key.
func (t *Targets) authorize(key messages.PoolKey, use policy.Use) func(context.Context, string) (mcpwire.Token, error) {
	return func(ctx context.Context, credential string) (mcpwire.Token, error) {
		if credential == "" {
			if key.CredentialIdentity() != "" {
				return mcpwire.Token{}, messages.ErrStaleKey
			}
			return mcpwire.Token{}, t.Planes.Admit(use)
		}
		return matchKey(ctx, t, key, func() (mcpwire.Token, error) {
			resolved, err := serverAccess{t, use}.Resolve(ctx, key.Scope(), credential)
			if err != nil {
				return mcpwire.Token{}, err
			}
			if resolved.Identity != key.CredentialIdentity() {
				return mcpwire.Token{}, messages.ErrStaleKey
			}
			return mcpwire.Token{Value: resolved.Value}, nil
		})
	}
}
