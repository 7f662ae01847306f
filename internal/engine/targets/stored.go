package targets

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"
	"golang.org/x/time/rate"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Grants lists the OAuth grants in the token store that belong to a scope. An empty tenant or principal matches all
// tenants or principals.
func (t *Targets) Grants(ctx context.Context, scope messages.Scope) ([]grant.Stored, error) {
	store := t.grants.store
	tenants := []string{scope.Tenant}
	if scope.Tenant == "" {
		var err error
		if tenants, err = tokenstore.Tenants(ctx, store); err != nil {
			return nil, listGrantsError(err)
		}
		slices.Sort(tenants)
	}
	var grants []grant.Stored
	for _, tenant := range tenants {
		found, err := oauthgrant.List(ctx, store, tokenstore.Owner{Tenant: tenant, Principal: scope.Principal})
		if err != nil {
			return nil, listGrantsError(err)
		}
		grants = append(grants, found...)
	}
	return grants, nil
}

// Revoke deletes the stored grants that match a request, closes their connections by calling disconnect, and then
// revokes the tokens at their authorization servers. It returns the number of connections that were closed. An empty
// principal in the request normally matches all principals. If exact is true, an empty principal matches only the
// grants that have no principal.
func (t *Targets) Revoke(ctx context.Context, request *messages.Disconnect, exact bool, disconnect func(context.Context, *messages.Disconnect) (int, error)) (int, error) {
	store := t.grants.store
	if exact {
		store = exactPrincipal{store}
	}
	// Delete the grants before disconnecting, so that no new connection loads them. Delete again afterwards,
	// to remove any that the connections stored while they closed.
	before, err := t.forget(ctx, store, request)
	if err != nil {
		return 0, err
	}
	closed, failed := disconnect(ctx, request)
	after, err := t.forget(ctx, store, request)
	for _, forgotten := range append(before, after...) {
		access := serverAccess{t, policy.Use{Tenant: forgotten.Tenant(), URL: forgotten.URL()}}
		if err := forgotten.TryRevoke(ctx, access.oauthClient(), access, t.Logger); err != nil {
			t.reportRevocation(forgotten.Tenant(), err)
		}
	}
	return closed, errors.Join(err, failed)
}

// reportRevocation reports that a tenant's grant may still be valid at its authorization server. err names that server.
func (t *Targets) reportRevocation(tenant string, err error) {
	t.Warnings.Report(warning.RevocationFailed, zap.String("tenant", tenant), zap.Error(err))
}

// forget deletes from the token store the OAuth grants that match the request's tenant, principal and URL. It returns
// them, so that their tokens can be revoked at the authorization server.
func (t *Targets) forget(ctx context.Context, store tokenstore.Store, request *messages.Disconnect) ([]oauthgrant.Forgotten, error) {
	forgotten, err := oauthgrant.Forget(ctx, store, t.grants.consents, tokenstore.Owner{
		Tenant:    request.GetTenant(),
		Principal: request.GetPrincipal(),
		URL:       request.GetUrl(),
	})
	if err != nil {
		return nil, failure.New(failure.KindInternal, "cannot delete the grants from the token store", err)
	}
	return forgotten, nil
}

func listGrantsError(err error) error {
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return failure.New(failure.KindInvalidArguments, "the token store cannot list its tenants; specify a tenant", err)
	case errors.Is(err, tokenstore.ErrAway):
		return failure.New(failure.KindBusy, "cannot list grants: the token store is unavailable", err)
	default:
		return failure.New(failure.KindInternal, "cannot list the grants in the token store", err)
	}
}

// exactPrincipal wraps a token store so that List with an empty principal returns only the records that have no
// principal, instead of those of all principals.
type exactPrincipal struct{ tokenstore.Store }

func (s exactPrincipal) List(ctx context.Context, of tokenstore.Owner) ([]tokenstore.Key, error) {
	keys, err := s.Store.List(ctx, of)
	return slices.DeleteFunc(keys, func(key tokenstore.Key) bool { return key.Principal != of.Principal }), err
}

// loggedTokens wraps a token store, and logs a warning when a record cannot be decrypted. Package grant treats such a
// record as missing. Without the warning, an operator who configured the wrong encryption key would see only that users
// have to authorize again.
type loggedTokens struct {
	tokenstore.Store
	logger *zap.Logger
	limit  *rate.Sometimes
}

func (s loggedTokens) Load(ctx context.Context, key tokenstore.Key) (tokenstore.Record, error) {
	record, err := s.Store.Load(ctx, key)
	if _, unreadable := errors.AsType[*tokenstore.Unreadable](err); unreadable {
		s.limit.Do(func() {
			s.logger.Warn("cannot decrypt a record in the token store; restore the token key or authorize again",
				zap.String("tenant", key.Tenant), zap.String("principal", key.Principal), zap.String("record", key.Name))
		})
	}
	return record, err
}

// logUnreadable wraps store so that it logs a warning about unreadable records, at most once a minute.
func logUnreadable(store tokenstore.Store, logger *zap.Logger) tokenstore.Store {
	return loggedTokens{store, logger, &rate.Sometimes{Interval: time.Minute}}
}
