package oauthgrant

import (
	"context"
	"errors"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

const revokeTimeout = 10 * time.Second

// Forgotten is a deleted grant that can still be revoked.
type Forgotten struct {
	owner  tokenstore.Owner
	record *record
}

// Forget deletes an owner's grants and returns them. An empty principal or URL matches all. The store still shows that
// a user has logged in; see [Keeper.HasLoggedIn]. Client registrations belong to the tenant and are kept.
func Forget(ctx context.Context, store tokenstore.Store, consents *Consents, owner tokenstore.Owner) ([]Forgotten, error) {
	keys, err := store.List(ctx, owner)
	if err != nil {
		return nil, err
	}
	var forgotten []Forgotten
	var errs error
	for _, key := range ownershipLast(keys) {
		switch {
		case isGrant(key):
			deleted, err := forgetGrant(ctx, store, key)
			forgotten = append(forgotten, deleted...)
			errs = errors.Join(errs, err)
		case isConsent(key):
			errs = errors.Join(errs, endConsent(ctx, store, key))
			consents.forget(key)
		case isOwnership(key): // deleting it prevents a first token request in flight from storing its result
			errs = errors.Join(errs, store.Delete(ctx, key, 0))
		}
	}
	return forgotten, errs
}

// forgetGrant deletes a grant's record, even if it is unreadable. Another process may store a refreshed token just then, which
// must be revoked too. So forgetGrant deletes only the version that it has read, and returns every version that it has seen.
func forgetGrant(ctx context.Context, store tokenstore.Store, key tokenstore.Key) (seen []Forgotten, errs error) {
	for {
		stored, err := store.Load(ctx, key)
		if err != nil || stored.Version == 0 {
			return seen, errors.Join(errs, store.Delete(ctx, key, 0))
		}
		if held, err := decode(stored); err == nil {
			seen = append(seen, Forgotten{key.Owner, held})
			if len(held.redirectURIs) > 0 { // only a user's grant has them
				errs = errors.Join(errs, saveEnded(ctx, store, key, held))
			}
		}
		if err := store.Delete(ctx, key, stored.Version); asConflict(err) == nil {
			return seen, errors.Join(errs, err)
		}
	}
}

// ownershipLast moves the ownership records to the end of keys. Such a record may hold the claim of a refresh in flight. If it
// were deleted before its grant, another process could send the same refresh token again.
func ownershipLast(keys []tokenstore.Key) []tokenstore.Key {
	var others, ownerships []tokenstore.Key
	for _, key := range keys {
		if isOwnership(key) {
			ownerships = append(ownerships, key)
		} else {
			others = append(others, key)
		}
	}
	return append(others, ownerships...)
}

// Tenant returns the grant's tenant.
func (f Forgotten) Tenant() string { return f.owner.Tenant }

// URL returns the canonical URL of the grant's MCP server.
func (f Forgotten) URL() string { return f.owner.URL }

// Revoke revokes the grant's tokens if the authorization server supports it (RFC 7009).
// Failures are logged.
func (f Forgotten) Revoke(ctx context.Context, out *http.Client, secrets secret.Resolver, logger *zap.Logger) {
	_ = f.TryRevoke(ctx, out, secrets, logger) // it has logged the error
}

// TryRevoke is like [Forgotten.Revoke], but also returns the failure.
func (f Forgotten) TryRevoke(ctx context.Context, out *http.Client, secrets secret.Resolver, logger *zap.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	scope := messages.Scope{Tenant: f.owner.Tenant, Principal: f.owner.Principal}
	client, err := f.record.resolveClient(ctx, secrets, scope)
	if err == nil {
		err = revoke(ctx, &oauth.Client{HTTP: out, Resource: f.owner.URL, Logger: logger}, f.record, client)
	}
	if err != nil {
		logger.Info("cannot revoke a grant", zap.Stringer("scope", scope), zap.Error(err))
	}
	return err
}

// revoke revokes both tokens, starting with the more valuable refresh token.
func revoke(ctx context.Context, oauthClient *oauth.Client, r *record, client oauth.Identity) error {
	if r.server.RevocationEndpoint == "" {
		return nil
	}
	var errs error
	if !r.refresh.IsZero() {
		errs = oauthClient.Revoke(ctx, r.server, client, r.refresh, "refresh_token")
	}
	return errors.Join(errs, oauthClient.Revoke(ctx, r.server, client, r.access, "access_token"))
}
