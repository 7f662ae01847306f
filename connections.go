package psych

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/mcp/connhealth"
	"github.com/psych-systems/psych-go/messages"
)

// Connection is the status of a pooled connection. It holds no secret.
type Connection struct {
	// ID is the digest of the pool key.
	ID        string
	Scope     Scope
	Server    string
	URL       string
	Transport messages.Transport
	// State is idle, connecting, ready, backing-off or closed.
	State string
	// Revision is the negotiated protocol revision; "" before the first handshake.
	Revision string
	Tools    int
	// CatalogueBytes is the total size of the tools' names, descriptions and schemas.
	CatalogueBytes int64
	// CatalogueAge and CatalogueTTL describe the cached tool list; both are 0 without one.
	CatalogueAge, CatalogueTTL time.Duration
	Etag                       string
	// Breaker is closed, half-open or open.
	Breaker string
	// LastError is the latest failure to connect, list tools or reach the server; a success clears it. For a minute after
	// a crash of the connection, or repeated crashes of a child, it mentions that, without the panic's value.
	LastError string
	// CheckedAt is the time of the latest success, or of LastError. It is zero if that is unknown.
	CheckedAt time.Time
	// Failing reports that the next request would probably fail. It is false despite a LastError if the failure concerned one
	// call, if the secret has been replaced, or if another of the listed connections has since shown that the cause is over.
	Failing                     bool
	CallsInFlight, CallsWaiting int
	// Restarts counts the restarts of the connection's own actor, each of which loses its sessions. Those of its catalog
	// and tokenrefresh children lose none, and are reported to [Options.OnSupervision] and the log.
	Restarts int
	// Grant is the OAuth grant that the connection uses; nil for a server without OAuth.
	Grant *Grant
	// Node is the cluster node that holds the connection. It is empty without a cluster, and
	// in the result of [Runtime.Held].
	Node string
}

// Connections lists a tenant's connections. If tenant is empty, it lists those of all tenants.
func (r *Runtime) Connections(ctx context.Context, tenant string) ([]Connection, error) {
	connections, err := r.listConnections(ctx, tenant)
	if !slices.ContainsFunc(connections, isFailing) {
		return connections, err
	}
	if checked, err := r.listWithCredentialCheck(ctx, tenant); err == nil {
		return checked, nil
	}
	return connections, nil
}

func isFailing(connection Connection) bool { return connection.Failing }

// listConnections is like [Runtime.Connections], but does not check whether a failure concerns an outdated credential.
func (r *Runtime) listConnections(ctx context.Context, tenant string) ([]Connection, error) {
	return connectionsOf(ask[*messages.Connections](ctx, r, &messages.ListConnections{RequestId: newRequestID(), Tenant: tenant}))
}

// listWithCredentialCheck lists connections, and does not count one as failing if its credential has since been replaced, or has
// worked for another user. That needs the connections' targets, which make the response much larger.
func (r *Runtime) listWithCredentialCheck(ctx context.Context, tenant string) ([]Connection, error) {
	response, err := ask[*messages.Connections](ctx, r, &messages.ListConnections{RequestId: newRequestID(), Tenant: tenant, WithTargets: true})
	connections, err := connectionsOf(response, err)
	ctx, cancel := context.WithTimeout(ctx, rotationCheckTimeout)
	defer cancel()
	for i := range connections {
		if connections[i].Failing && ctx.Err() == nil {
			connections[i].Failing = !r.targets.IsRotated(ctx, response.GetConnections()[i].GetTarget())
		}
	}
	return connections, err
}

// rotationCheckTimeout limits how long [Runtime.Connections] reads secrets to find those that have been replaced.
const rotationCheckTimeout = 500 * time.Millisecond

func connectionsOf(response *messages.Connections, err error) ([]Connection, error) {
	if err != nil {
		return nil, err
	}
	if err := response.GetFailure().Err(); err != nil {
		return nil, err
	}
	connections := make([]Connection, len(response.GetConnections()))
	failing := connhealth.Failing(response.GetConnections())
	for i, status := range response.GetConnections() {
		connections[i] = connectionOf(status, time.Now())
		connections[i].Failing = failing[i]
	}
	return connections, nil
}

func connectionOf(status *messages.ConnectionStatus, now time.Time) Connection {
	key := status.GetKey()
	result := Connection{
		ID:             status.GetId(),
		Scope:          Scope{Tenant: key.GetTenant(), Principal: key.GetPrincipal()},
		Server:         status.GetServer(),
		URL:            key.GetUrl(),
		Transport:      messages.Transport(key.GetTransport()),
		State:          status.GetState(),
		Revision:       status.GetProtocolVersion(),
		Tools:          int(status.GetToolCount()),
		CatalogueBytes: status.GetCatalogueBytes(),
		CatalogueTTL:   time.Duration(status.GetCatalogueTtlMs()) * time.Millisecond,
		Etag:           status.GetEtag(),
		Breaker:        status.GetBreaker(),
		LastError:      status.GetLastError(),
		CallsInFlight:  int(status.GetCallsInFlight()),
		CallsWaiting:   int(status.GetCallsWaiting()),
		Restarts:       int(status.GetRestarts()),
		Grant:          grantOf(status.GetGrant()),
		Node:           status.GetNode(),
	}
	if checked := status.GetCheckedUnixMs(); checked > 0 {
		result.CheckedAt = time.UnixMilli(checked).UTC()
	}
	if fetched := status.GetCatalogueFetchedUnixMs(); fetched > 0 {
		result.CatalogueAge = now.Sub(time.UnixMilli(fetched))
	}
	return result
}

// Reconnect is like [Runtime.Disconnect], but keeps the OAuth grants for the next
// connection.
func (r *Runtime) Reconnect(ctx context.Context, scope Scope, serverURL string) (int, error) {
	request, err := disconnectRequest(scope, serverURL)
	if err != nil {
		return 0, err
	}
	return r.disconnect(ctx, request)
}

// disconnectRequest returns a request that selects a scope's connections to a server. An empty serverURL
// selects all servers.
func disconnectRequest(scope Scope, serverURL string) (*messages.Disconnect, error) {
	request := &messages.Disconnect{RequestId: newRequestID(), Tenant: scope.Tenant, Principal: scope.Principal}
	if serverURL == "" {
		return request, nil
	}
	canonical, err := messages.CanonicalAddress(serverURL)
	request.Url = canonical
	return request, err
}

func (r *Runtime) disconnect(ctx context.Context, request *messages.Disconnect) (int, error) {
	response, err := ask[*messages.Disconnected](ctx, r, request)
	if err != nil {
		return 0, err
	}
	return int(response.GetClosed()), response.GetFailure().Err()
}

// Disconnect closes a scope's connections to a server and returns their number. An empty
// URL matches all servers, and an empty principal all of the tenant's principals. Each
// call in flight gets an outcome. OAuth grants are deleted, and revoked if the
// authorization server supports RFC 7009. The next use reconnects. A user who had logged
// in must do so again before a write is sent.
func (r *Runtime) Disconnect(ctx context.Context, scope Scope, serverURL string) (int, error) {
	request, err := disconnectRequest(scope, serverURL)
	if err != nil {
		return 0, err
	}
	return r.targets.Revoke(ctx, request, false, r.disconnect)
}

// Held lists this process's connections, excluding those of other cluster nodes.
func (r *Runtime) Held(ctx context.Context) ([]Connection, error) {
	return connectionsOf(askAt[*messages.Connections](ctx, r, r.pool, &messages.ListConnections{RequestId: newRequestID()}))
}

// defaultRequestTimeout limits a request to the pool if the caller's context has no deadline.
const defaultRequestTimeout = time.Minute

// ask sends a request to the connection pool and waits for the response. On a cluster node, the router
// forwards the request to the nodes that own the affected connections.
func ask[Response any](ctx context.Context, r *Runtime, request any) (Response, error) {
	return askAt[Response](ctx, r, r.front, request)
}

// askAt is like ask, but sends to the given actor, which is nil in a runtime without MCP.
func askAt[Response any](ctx context.Context, r *Runtime, at *actor.PID, request any) (Response, error) {
	var none Response
	if at == nil {
		return none, errNoPool
	}
	if r.isClosed() {
		return none, errClosed
	}
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultRequestTimeout)
		defer cancel()
	}
	response, err := supervise.Ask(ctx, r.system.Root, at, request)
	if typed, ok := response.(Response); ok && err == nil {
		return typed, nil
	}
	cause := ctx.Err()
	if errors.Is(cause, context.Canceled) {
		return none, failure.New(failure.KindCancelled, "the request was cancelled", cause)
	}
	if cause != nil {
		return none, failure.New(failure.KindDeadlineExceeded, "the connection timed out", cause)
	}
	return none, failure.New(failure.KindMcpServerUnreachable, "the connection timed out", err)
}

func newRequestID() string { return admission.NewRunID() }

var errNoPool = failure.New(failure.KindSpecInvalid, "the runtime has no connections: Options.MCP is not set", nil)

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
	return r.targets.Grants(ctx, scope)
}

// DisconnectGrant is [Runtime.Disconnect] for a grant that [Runtime.Grants] returned, even
// an unreadable one. For a grant without a principal, it closes all of the tenant's
// connections to the server but keeps the principals' own grants.
func (r *Runtime) DisconnectGrant(ctx context.Context, stored StoredGrant) (int, error) {
	if stored.Scope.Tenant == "" || stored.URL == "" {
		return 0, failure.New(failure.KindInvalidArguments, "cannot disconnect a grant without a tenant and a URL", nil)
	}
	return r.targets.Revoke(ctx, &messages.Disconnect{
		RequestId: newRequestID(),
		Tenant:    stored.Scope.Tenant,
		Principal: stored.Scope.Principal,
		Url:       stored.URL,
	}, true, r.disconnect)
}
