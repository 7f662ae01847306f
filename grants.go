package psych

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/messages"
)

// AuthorizationRedirect prompts a user to authorize a server; see [MCP.Redirect].
type AuthorizationRedirect = grant.AuthorizationRedirect

// Authorization describes the access that a user is prompted to grant.
type Authorization = grant.Authorization

// Redirection is one flow of an [AuthorizationRedirect].
type Redirection = grant.Redirection

// AuthorizationOverride holds workarounds for a server whose authorization does not follow
// the specification.
type AuthorizationOverride = grant.Override

// Grant is the status of an OAuth grant. It holds no secret.
type Grant struct {
	// State is none, acquiring, valid, refreshing, backing-off or
	// needs-authorization.
	State string
	// ValidUntil is when the access token expires; zero if that is unknown or there is no
	// token.
	ValidUntil time.Time
	// Why explains a missing token or a failed refresh.
	Why    string
	Issuer string
	Scopes []string
}

func grantOf(status *messages.GrantStatus) *Grant {
	if status == nil {
		return nil
	}
	result := &Grant{
		State:  status.GetState(),
		Why:    status.GetWhy(),
		Issuer: status.GetIssuer(),
		Scopes: status.GetScopes(),
	}
	if until := status.GetValidUntilUnixMs(); until > 0 {
		result.ValidUntil = time.UnixMilli(until).UTC()
	}
	return result
}

// StoredGrant describes an OAuth grant in the token store. It holds no secret.
type StoredGrant = grant.Stored

// Grants lists the OAuth grants in the token store, one per scope and server, whether or
// not a connection is open. An empty principal matches every principal. An empty tenant
// matches every tenant and requires a store that is a [tokenstore.TenantLister].
func (r *Runtime) Grants(ctx context.Context, scope Scope) ([]StoredGrant, error) {
	return r.engine.Targets.Grants(ctx, scope)
}

// DisconnectGrant is [Runtime.Disconnect] for a grant that [Runtime.Grants] returned, even
// an unreadable one. For a grant without a principal, it closes all of the tenant's
// connections to the server but keeps the principals' own grants.
func (r *Runtime) DisconnectGrant(ctx context.Context, stored StoredGrant) (int, error) {
	return r.engine.DisconnectGrant(ctx, stored)
}
