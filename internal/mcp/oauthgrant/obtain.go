package oauthgrant

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/mcp/dpop"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
)

// Obtain runs discovery, identifies the client and obtains a token. It requests the union of the scopes in
// wanted, in the Spec and in the server's challenge. If that union is empty, it requests the scopes in the
// resource metadata.
//
// If allowConsent is true it may request consent. After a consent it returns
// [messages.ErrStaleKey], because the grant has a new pool key.
func (k *Keeper) Obtain(ctx context.Context, wanted []string, refusal Refusal, allowConsent bool) (Token, error) {
	if k.interactive() {
		return k.obtain(ctx, wanted, refusal, allowConsent) // consent can be slow and must not block refreshes
	}
	return k.exchange(ctx, func(ctx context.Context) (Token, error) { return k.obtain(ctx, wanted, refusal, allowConsent) })
}

func (k *Keeper) obtain(ctx context.Context, wanted []string, refusal Refusal, allowConsent bool) (Token, error) {
	if k.interactive() {
		if moved, err := k.consentChanged(ctx); moved || err != nil {
			return Token{}, err
		}
		if !allowConsent {
			return Token{}, failure.New(failure.KindAuthorizationRequired, LoginRequired(k.Server), nil)
		}
	}
	if k.current.Load() == nil {
		if err := k.Admit(); err != nil {
			return Token{}, err
		}
	}
	if change := k.issuerChange.Load(); change != nil && refusal.Status == 0 {
		refusal = *change
	}
	last, err := k.previousGrant(ctx)
	if err != nil {
		return Token{}, err
	}
	challenge := oauth.TokenChallenge(refusal.Challenge)
	server, resource, err := k.discover(ctx, challenge)
	if last != nil && refusal.Status == 0 {
		// No request was sent, so there is no challenge. Some servers name their scopes and metadata nowhere else.
		wanted = union(wanted, last.Scopes)
		_, permanent := errors.AsType[*oauth.Unusable](err)
		foundNoMetadata := (err == nil || permanent) && resource.From == ""
		if foundNoMetadata && k.Override.TokenEndpoint == "" {
			server = last.Server
			resource = oauth.ProtectedResource{Resource: last.Resource}
			err = nil
		}
	}
	if err != nil {
		return Token{}, err
	}
	scopes := union(wanted, union(challenge.Scopes(), k.Config.GetScopes()))
	if len(scopes) == 0 {
		scopes = union(resource.Scopes, nil)
	}
	if k.interactive() {
		return Token{}, k.requestConsent(ctx, server, resource, scopes, refusal)
	}
	attempts := [][]string{scopes}
	if last != nil && refusal.Status != http.StatusForbidden {
		attempts = append(attempts, k.otherScopes(scopes, resource, refusal)...)
	}
	return k.obtainWithAny(ctx, clientRequest{server: server, resource: resource, wanted: scopes, refusal: refusal}, attempts)
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (k *Keeper) discover(ctx context.Context, challenge oauth.Challenge) (oauth.Server, oauth.ProtectedResource, error) {
	issuer := k.Config.GetIssuer()
	server, resource, err := k.oauthClient.Discover(ctx, challenge, issuer, k.interactive())
	if err == nil && k.usesAssertion() && resource.From == "" && k.Override.TokenEndpoint == "" && server.Issuer == issuer {
		// Without resource metadata the endpoints came from the MCP server, which can claim
		// any issuer. Only the issuer itself may specify where its assertions go.
		server, err = k.oauthClient.DiscoverServer(ctx, issuer, "")
	}
	return server, resource, err
}

// clientRequest describes a token that is to be obtained without a user.
type clientRequest struct {
	server   oauth.Server
	resource oauth.ProtectedResource
	// wanted lists the scopes that the grant's refreshes request, even if this token has to do with others.
	wanted  []string
	refusal Refusal
}

// obtainAsClient obtains a token for scopes with a grant type that needs no user, such as client credentials (RFC 6749
// section 4.4). If the authorization server no longer knows a dynamically registered client, it registers
// again, once.
func (k *Keeper) obtainAsClient(ctx context.Context, request clientRequest, scopes []string) (Token, error) {
	server := request.server
	for again := false; ; {
		client, registered, err := k.identity(ctx, server, nil, scopes)
		if err != nil {
			return Token{}, err
		}
		before, have, err := k.previous(ctx, server)
		if err != nil {
			return Token{}, err
		}
		if k.canAdopt(before, have, scopes) {
			return k.adopt(before), nil
		}
		next := k.newRecord(server, client, registered, nil, request.resource.Resource, scopes)
		if next.proofKey, err = k.proofKey(before); err != nil {
			return Token{}, err
		}
		if err := k.claim(ctx, keyOf(k.Key, server.Issuer), have, nil); errors.Is(err, errVersionChanged) {
			continue
		} else if err != nil {
			return Token{}, err
		}
		token, err := k.send(ctx, func(ctx context.Context) (oauth.Token, error) {
			return k.requestUnattended(ctx, next, client)
		})
		if _, forgotten := errors.AsType[*oauth.ClientForgotten](err); forgotten && registered && !again {
			again = true
			if err := k.Registrations.forget(ctx, k.Key.Scope().Tenant, server, k.registration(nil), client.ID); err != nil {
				return Token{}, k.storeFailure(err)
			}
			continue
		}
		if err != nil {
			return Token{}, err
		}
		next.applyToken(token, time.Now())
		next.requested = request.wanted
		next.tried = k.tried(scopes, request.refusal)
		return k.save(ctx, next, before)
	}
}

// canAdopt reports whether a stored grant was obtained by another owner, has not expired and covers scopes.
func (k *Keeper) canAdopt(stored *record, version uint64, scopes []string) bool {
	current := k.current.Load()
	byOtherOwner := version != 0 && (current == nil || current.version != version)
	return byOtherOwner && !stored.expired(time.Now()) && containsAll(stored.requested, scopes)
}

// containsAll reports whether each of the wanted scopes is in scopes.
func containsAll(scopes, wanted []string) bool {
	for _, scope := range wanted {
		if !slices.Contains(scopes, scope) {
			return false
		}
	}
	return true
}

func (k *Keeper) newRecord(server oauth.Server, client oauth.Identity, registered bool, redirectURIs []string, resource string, scopes []string) *record {
	return &record{
		server:       server,
		client:       client,
		registered:   registered,
		redirectURIs: redirectURIs,
		resource:     resource,
		requested:    scopes,
		secretName:   k.Config.GetClientSecretCredential(),
		keyName:      k.Config.GetPrivateKeyCredential(),
	}
}

// tried returns the scopes requested in step-up authorizations so far. The new grant records them so that its
// owner does not request them again in a loop.
func (k *Keeper) tried(scopes []string, refusal Refusal) []string {
	before := k.current.Load()
	if before == nil {
		return nil
	}
	earlier := before.tried
	if until := k.triedUntil(before); !until.IsZero() && !time.Now().Before(until) {
		earlier = nil
	}
	if refusal.Status == http.StatusForbidden {
		return union(earlier, scopes)
	}
	return earlier
}

// triedFor is how long a grant without a user does not request scopes again that its issuer has withheld.
const triedFor = time.Minute

// triedUntil returns when the scopes in r.tried may be requested again. An issuer's policy may change at any time. A
// user's decision stands until they log in again, so for a user's grant it returns the zero time.
func (k *Keeper) triedUntil(r *record) time.Time {
	if k.interactive() {
		return time.Time{}
	}
	return r.obtained.Add(triedFor)
}

// previous returns the grant that a new one replaces, or nil, and its stored version. The version is 0 if no
// grant is stored for this authorization server.
func (k *Keeper) previous(ctx context.Context, server oauth.Server) (*record, uint64, error) {
	stored, err := k.load(ctx, keyOf(k.Key, server.Issuer))
	switch {
	case err != nil:
		return nil, 0, k.storeFailure(err)
	case stored != nil:
		return stored, stored.version, nil
	}
	if former := k.current.Load(); former != nil && former.server.Issuer != server.Issuer {
		return former, 0, nil
	}
	return nil, 0, nil
}

// masked returns an issuer for an error message. An issuer may repeat a key from the path of the server's URL.
func (k *Keeper) masked(issuer string) string { return secretname.Mask(issuer, k.Key.URL()) }

const (
	// offlineAccess is the scope that yields a refresh token. It is requested if the server supports it, unless
	// [oauth.Override.OmitOfflineAccess] is set.
	offlineAccess = "offline_access"
	// maxStrayCallbacks limits the callbacks with a wrong state that one flow tolerates.
	maxStrayCallbacks = 16
)

// requestConsent runs one authorization code flow with PKCE. On success it returns [messages.ErrStaleKey],
// because the new grant is stored under a new pool key.
func (k *Keeper) requestConsent(ctx context.Context, server oauth.Server, resource oauth.ProtectedResource, scopes []string, refusal Refusal) (outcome error) {
	if err := k.checkLoginPossible(server, refusal); err != nil {
		return err
	}
	if slices.Contains(server.ScopesSupported, offlineAccess) && !k.Override.OmitOfflineAccess {
		scopes = union(scopes, []string{offlineAccess})
	}
	until, _ := ctx.Deadline()
	redirection, err := k.Redirect.Begin(ctx, grant.Authorization{
		Scope:        k.Key.Scope(),
		Server:       k.Server,
		URL:          k.Key.URL(),
		Issuer:       server.Issuer,
		RedirectURIs: k.Config.GetRedirectUris(),
		Until:        until,
	})
	if err != nil {
		return k.consentFailure(err)
	}
	defer func() {
		result := outcome
		if errors.Is(outcome, messages.ErrStaleKey) {
			result = nil
		}
		redirection.Finish(result)
	}()
	uris := []string{redirection.RedirectURI()}
	client, registered, err := k.identity(ctx, server, uris, scopes)
	if err != nil {
		return err
	}
	flow := flow{state: oauth.NewState(), verifier: oauth.NewVerifier(), redirectURI: uris[0]}
	// A new consent has a new pool key, so it never inherits a DPoP key.
	if flow.proofKey, err = k.proofKey(nil); err != nil {
		return err
	}
	code, err := k.consent(ctx, redirection, server, client, flow, resource.Resource, scopes)
	// The Redirect may time out before the flow's deadline.
	noCallback := errors.Is(err, context.DeadlineExceeded)
	if err == nil {
		_, err = k.exchange(ctx, func(ctx context.Context) (Token, error) {
			token, err := k.boundTo(flow.proofKey).Exchange(ctx, server, client, code, flow.verifier, flow.redirectURI, resource.Resource)
			if err != nil {
				return Token{}, err
			}
			next := k.newRecord(server, client, registered, uris, resource.Resource, scopes)
			next.proofKey = flow.proofKey
			next.applyToken(token, time.Now())
			next.tried = k.tried(scopes, refusal)
			return Token{}, k.saveConsent(ctx, next)
		})
		if errors.Is(err, messages.ErrStaleKey) {
			return err
		}
	}
	// If no callback arrived or the client is unknown, the registration may be invalid. Delete it so that the
	// next flow registers again.
	_, forgotten := errors.AsType[*oauth.ClientForgotten](err)
	if registered && (forgotten || noCallback || ctx.Err() != nil) {
		clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
		defer cancel()
		if err := k.Registrations.forget(clean, k.Key.Scope().Tenant, server, k.registration(uris), client.ID); err != nil {
			k.Logger.Info("cannot delete a client registration", zap.String("server", k.Server), zap.Error(err))
		}
	}
	return k.consentFailure(err)
}

// storeTimeout limits store writes that must proceed after the caller's deadline.
const storeTimeout = 5 * time.Second

// flow holds the single-use values of one authorization code flow.
type flow struct {
	state, verifier, redirectURI string
	proofKey                     *dpop.Key
}

// consent shows the authorization URL to the user and waits for the authorization code.
func (k *Keeper) consent(ctx context.Context, redirection grant.Redirection, server oauth.Server, client oauth.Identity, f flow, resource string, scopes []string) (string, error) {
	page, err := k.boundTo(f.proofKey).AuthorizationURL(server, oauth.AuthorizationRequest{
		ClientID:    client.ID,
		RedirectURI: f.redirectURI,
		State:       f.state,
		Verifier:    f.verifier,
		Resource:    resource,
		Scopes:      scopes,
	})
	if err != nil {
		return "", err
	}
	if err := redirection.Visit(ctx, page); err != nil {
		return "", err
	}
	for range maxStrayCallbacks {
		callback, err := redirection.Callback(ctx)
		if err != nil {
			return "", err
		}
		if callback.Get("state") != f.state {
			k.Logger.Warn("ignoring an OAuth callback with the wrong state", zap.String("server", k.Server))
			continue
		}
		return oauth.ReadCallback(server, f.state, callback)
	}
	return "", failure.New(failure.KindAuthorizationRequired,
		fmt.Sprintf("authorization for server %q received too many callbacks with the wrong state", k.Server), nil)
}

// consentFailure converts the error of a consent flow to a failure that can be shown to the user.
func (k *Keeper) consentFailure(err error) error {
	if known, ok := errors.AsType[failure.Failure](err); ok && failure.KindOf(err) != failure.KindInternal {
		return known
	}
	reason := "could not be requested"
	if errors.Is(err, context.DeadlineExceeded) {
		reason = "timed out; authorize again"
	}
	return failure.New(failure.KindAuthorizationRequired,
		fmt.Sprintf("authorization for server %q %s", k.Server, reason), err)
}

// saveConsent stores the grant of a new consent under a new pool key that includes the consent's ID, and
// records that ID as the latest. On success it returns [messages.ErrStaleKey], because this Keeper's pool key
// is then obsolete.
func (k *Keeper) saveConsent(ctx context.Context, next *record) error {
	moved := proto.CloneOf(k.Config)
	moved.Consent = rand.Text()
	key, err := messages.NewPoolKey(k.Key.Scope(), k.Key.URL(), k.Key.Transport(), moved.Identity())
	if err != nil {
		return err
	}
	value, err := next.encode()
	if err != nil {
		return k.storeFailure(err)
	}
	_, err = k.persist(ctx, k.whileOwned(ctx, k.Store), keyOf(key, next.server.Issuer), 0, value)
	// The store may commit a write and lose its response. The retry then conflicts with that write. No other process knows
	// the new key yet, so a conflict means that the grant is stored.
	if err != nil && asConflict(err) == nil {
		if errors.Is(err, errDisconnected) {
			k.revoke(ctx, next)
		}
		return k.storeFailure(err)
	}
	if err := k.Consents.renew(ctx, k.whileOwned(ctx, k.Consents.store), consentKey(k.Key.Scope(), k.Key.URL(), k.Key.Transport(), k.Config), moved.Consent); err != nil {
		return k.storeFailure(err)
	}
	k.moved.Store(true)
	k.deleteEnded(ctx)
	if former := k.current.Swap(nil); former != nil {
		if err := k.Store.Delete(ctx, keyOf(k.Key, former.server.Issuer), 0); err != nil {
			k.Logger.Info("cannot delete a replaced grant", zap.String("server", k.Server), zap.Error(err))
		}
	}
	if err := k.Store.Delete(ctx, ownershipKey(k.Key), 0); err != nil {
		k.Logger.Info("cannot delete the ownership record of a replaced grant", zap.String("server", k.Server), zap.Error(err))
	}
	return messages.ErrStaleKey
}
