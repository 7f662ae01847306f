package oauthgrant

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// Registrations stores dynamically registered clients for reuse. It is safe for concurrent
// use.
type Registrations struct {
	store tokenstore.Store
	// flights merges this process's concurrent registrations of one key.
	flights singleflight.Group
}

// NewRegistrations returns a Registrations backed by store.
func NewRegistrations(store tokenstore.Store) *Registrations {
	return &Registrations{store: overwritingStore{store}}
}

// clientJSON is the stored form of a registered client.
type clientJSON struct {
	ID      string    `json:"id"`
	Secret  string    `json:"secret,omitempty"`
	Method  string    `json:"method"`
	Expires time.Time `json:"expires,omitzero"`
	// Scopes are those that the client was registered for. Some servers let it request no others.
	Scopes []string `json:"scopes,omitempty"`
	// RedirectURIs are those that the client was registered with. Older records lack them.
	RedirectURIs []string `json:"redirect_uris,omitempty"`

	// version is the version in the store.
	version uint64
}

// covers reports whether c is a client that was registered for all of scopes.
func (c *clientJSON) covers(scopes []string) bool {
	return c != nil && containsAll(c.Scopes, scopes)
}

// fits reports whether c is a client that was registered for the requested scopes and redirect URIs.
//
// The store's key identifies each URI except for a loopback port, which a terminal chooses for each login. RFC 8252
// section 7.3 allows that, but some servers accept only the registered port, so such a URI must match exactly.
func (c *clientJSON) fits(requested oauth.Registration) bool {
	if !c.covers(requested.Scopes) {
		return false
	}
	for _, uri := range requested.RedirectURIs {
		if withoutLoopbackPort(uri) != uri && !slices.Contains(c.RedirectURIs, uri) {
			return false
		}
	}
	return true
}

// maxRegisteredScopes limits the scopes that a client accumulates.
const maxRegisteredScopes = 100

const secretExpiryMargin = time.Minute

// client returns the tenant's client at an authorization server. If there is none, its secret has expired or it
// lacks a requested scope or redirect URI, it registers one and writes it to store, unless admit fails.
func (r *Registrations) client(ctx context.Context, store tokenstore.Store, oauthClient *oauth.Client, tenant string, server oauth.Server, requested oauth.Registration, admit func() error) (oauth.Identity, error) {
	key, err := r.keyOf(ctx, tenant, server.Issuer, requested)
	if err != nil {
		return oauth.Identity{}, err
	}
	known, err := r.load(ctx, key)
	if err != nil || known.fits(requested) {
		return identityOf(known), err
	}
	if known == nil { // a replacement needs no more quota
		if err := admit(); err != nil {
			return oauth.Identity{}, err
		}
	}
	// Other callers share the registration, so cancelling the first caller must not cancel it.
	flightKey := digest(tenant, key.Name, strings.Join(requested.Scopes, " "), strings.Join(requested.RedirectURIs, " "))
	flight := r.flights.DoChan(flightKey, func() (any, error) {
		return r.register(context.WithoutCancel(ctx), store, oauthClient, key, server, requested)
	})
	select {
	case result := <-flight:
		if result.Err != nil {
			return oauth.Identity{}, result.Err
		}
		return result.Val.(oauth.Identity), nil
	case <-ctx.Done():
		return oauth.Identity{}, ctx.Err()
	}
}

// load returns the stored client, or nil. It deletes a client that is invalid or about to expire.
func (r *Registrations) load(ctx context.Context, key tokenstore.Key) (*clientJSON, error) {
	stored, err := r.store.Load(ctx, key)
	if err != nil || stored.Version == 0 {
		return nil, err
	}
	var known clientJSON
	if err := json.Unmarshal(stored.Value, &known); err != nil || known.ID == "" {
		return nil, r.store.Delete(ctx, key, stored.Version)
	}
	if !known.Expires.IsZero() && time.Until(known.Expires) < secretExpiryMargin {
		return nil, r.store.Delete(ctx, key, stored.Version)
	}
	known.version = stored.Version
	return &known, nil
}

func identityOf(known *clientJSON) oauth.Identity {
	if known == nil {
		return oauth.Identity{}
	}
	return oauth.Identity{
		ID:            known.ID,
		Secret:        secret.NewText(known.Secret),
		Method:        known.Method,
		SecretExpires: known.Expires,
	}
}

func (r *Registrations) register(ctx context.Context, store tokenstore.Store, oauthClient *oauth.Client, key tokenstore.Key, server oauth.Server, requested oauth.Registration) (_ oauth.Identity, err error) {
	defer panics.Recover(panics.LoggerFrom(ctx), &err)
	known, err := r.load(ctx, key)
	if err != nil || known.fits(requested) {
		return identityOf(known), err
	}
	// The new client also gets the old one's scopes. Otherwise two Specs with different scopes would replace each
	// other's client forever. Grants of the old client keep working, because each has a copy of it.
	var replaced uint64
	scopes := requested
	if known != nil {
		replaced = known.version
		if len(known.Scopes) < maxRegisteredScopes {
			scopes.Scopes = union(known.Scopes, requested.Scopes)
		}
	}
	made, err := oauthClient.Register(ctx, server, scopes)
	if len(scopes.Scopes) > len(requested.Scopes) && mayRejectScopes(err) { // an old scope may no longer exist
		scopes = requested
		made, err = oauthClient.Register(ctx, server, scopes)
	}
	if len(scopes.Scopes) > 0 && mayRejectScopes(err) { // some servers assign the scopes themselves
		unscoped := requested
		unscoped.Scopes = nil
		made, err = oauthClient.Register(ctx, server, unscoped)
	}
	if err != nil && known.covers(requested.Scopes) {
		// The stored client differs at most in its loopback port, which a conforming server ignores.
		return identityOf(known), nil
	}
	if err != nil {
		return oauth.Identity{}, err
	}
	value, err := json.Marshal(clientJSON{
		ID:           made.ID,
		Secret:       made.Secret.Reveal(),
		Method:       made.Method,
		Expires:      made.SecretExpires,
		Scopes:       scopes.Scopes,
		RedirectURIs: requested.RedirectURIs,
	})
	if err != nil {
		return oauth.Identity{}, err
	}
	// errDisconnected is ignored, because other callers may be waiting for this registration and can use the
	// client even if it was not stored.
	if _, err := store.Swap(ctx, key, replaced, value); err != nil && !errors.Is(err, errDisconnected) {
		if _, lost := errors.AsType[*tokenstore.Conflict](err); !lost {
			return oauth.Identity{}, err
		}
		// Another process registered first, so use its client.
		if known, err := r.load(ctx, key); err != nil || known.fits(requested) {
			return identityOf(known), err
		}
	}
	return made, nil
}

// mayRejectScopes reports whether a registration may have failed because of its scopes. RFC 7591 has no error code for
// that, so servers use invalid_client_metadata, invalid_scope or insufficient_scope.
func mayRejectScopes(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "invalid_client_metadata") || strings.Contains(err.Error(), "_scope"))
}

// forget deletes the stored client with the given ID, which the authorization server no longer knows, so that
// a new client is registered. It does nothing if the client has already been replaced.
func (r *Registrations) forget(ctx context.Context, tenant string, server oauth.Server, requested oauth.Registration, id string) error {
	key, err := r.keyOf(ctx, tenant, server.Issuer, requested)
	if err != nil {
		return err
	}
	stored, err := r.store.Load(ctx, key)
	if err != nil || stored.Version == 0 {
		return err
	}
	var known clientJSON
	if json.Unmarshal(stored.Value, &known) == nil && known.ID != id {
		return nil
	}
	err = r.store.Delete(ctx, key, stored.Version)
	if _, lost := errors.AsType[*tokenstore.Conflict](err); lost {
		return nil
	}
	return err
}

// keyOf returns the store's key for a client. Releases up to 0.10.0 kept the port of a URI with the name localhost in
// the key. A client that is stored under such a key stays there.
func (r *Registrations) keyOf(ctx context.Context, tenant, issuer string, requested oauth.Registration) (tokenstore.Key, error) {
	key := registrationKey(tenant, issuer, requested, withoutLoopbackPort)
	older := registrationKey(tenant, issuer, requested, withoutPortOfLoopbackAddress)
	if older == key {
		return key, nil
	}
	stored, err := r.store.Load(ctx, older)
	if stored.Version != 0 {
		return older, err
	}
	return key, err
}

func registrationKey(tenant, issuer string, requested oauth.Registration, normalize func(uri string) string) tokenstore.Key {
	uris := make([]string, len(requested.RedirectURIs))
	for i, uri := range requested.RedirectURIs {
		uris[i] = normalize(uri)
	}
	slices.Sort(uris)
	return tokenstore.Key{
		Owner: tokenstore.Owner{Tenant: tenant},
		Name: clientPrefix + digest(issuer, strings.Join(uris, "\n"), requested.ApplicationType,
			strings.Join(requested.GrantTypes, " "), requested.AuthMethod, requested.Name),
	}
}

// withoutLoopbackPort removes the port from a loopback redirect URI, because that port may differ between
// flows (RFC 8252 section 7.3).
func withoutLoopbackPort(uri string) string {
	parsed, err := url.Parse(uri)
	if err != nil || parsed.Scheme != "http" || !hostname.IsLoopback(parsed.Hostname()) {
		return uri
	}
	parsed.Host = strings.TrimSuffix(parsed.Host, ":"+parsed.Port())
	return parsed.String()
}

// withoutPortOfLoopbackAddress is like [withoutLoopbackPort], but leaves a URI with a host name unchanged.
func withoutPortOfLoopbackAddress(uri string) string {
	if parsed, err := url.Parse(uri); err != nil || net.ParseIP(parsed.Hostname()) == nil {
		return uri
	}
	return withoutLoopbackPort(uri)
}
