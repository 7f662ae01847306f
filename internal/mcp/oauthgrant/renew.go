package oauthgrant

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// Renew replaces a token without user interaction. The have argument is the version of the token to replace.
// If another owner has already stored a newer token, Renew returns that one.
//
// It returns failure.AuthorizationRequired if the grant has ended, messages.ErrStaleKey if
// it has a new pool key, messages.SupersededError if another owner took over and has no
// newer token, and failure.McpServerUnreachable if a retry may help.
func (k *Keeper) Renew(ctx context.Context, have uint64, refusal Refusal) (Token, error) {
	return k.exchange(ctx, func(ctx context.Context) (Token, error) { return k.renew(ctx, have, refusal) })
}

// renew calls renewOnce, and retries if the grant changed concurrently. If this Keeper was superseded, it
// returns the new owner's token, if there is one, instead of the error.
func (k *Keeper) renew(ctx context.Context, have uint64, refusal Refusal) (Token, error) {
	for {
		token, err := k.renewOnce(ctx, have, refusal)
		_, superseded := errors.AsType[*messages.SupersededError](err)
		switch current := k.current.Load(); {
		case errors.Is(err, errVersionChanged):
			continue
		case !superseded || current == nil:
			return token, err
		default:
			stored, loadErr := k.load(ctx, keyOf(k.Key, current.server.Issuer))
			if loadErr == nil && stored != nil && stored.version != have && !stored.expired(time.Now()) {
				return k.adopt(stored), nil
			}
			return token, err
		}
	}
}

func (k *Keeper) renewOnce(ctx context.Context, have uint64, refusal Refusal) (Token, error) {
	current := k.current.Load()
	if current == nil {
		return k.obtain(ctx, nil, refusal, false)
	}
	stored, err := k.load(ctx, keyOf(k.Key, current.server.Issuer))
	switch {
	case err != nil:
		return Token{}, k.storeFailure(err)
	case stored == nil && k.interactive():
		k.clearCurrent()
		return Token{}, k.deletedFailure(ctx)
	case stored == nil:
		k.clearCurrent()
		return k.obtain(ctx, current.requested, refusal, false)
	case k.unsaved != nil && k.unsaved.before.version == stored.version:
		return k.save(ctx, k.unsaved.next, k.unsaved.before)
	case stored.version != have && !stored.expired(time.Now()):
		return k.adopt(stored), nil
	}
	if refusal.Status == http.StatusUnauthorized {
		if changed, issuer := k.issuerChanged(ctx, refusal, stored); changed {
			if k.interactive() {
				if err := k.claim(ctx, keyOf(k.Key, stored.server.Issuer), stored.version, nil); err != nil {
					return Token{}, k.claimFailure(err, stored, refusal)
				}
				k.issuerChange.Store(&refusal)
				return Token{}, k.discard(ctx, stored, failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
					"server %q now uses the authorization server %s; the user must authorize again", k.Server, issuer), nil))
			}
			return k.obtain(ctx, stored.requested, refusal, false)
		}
	}
	return k.refresh(ctx, stored, refusal)
}

// issuerChanged reports whether the MCP server now names an authorization server other than the grant's, and
// returns its issuer. It reports false if discovery fails. Without resource metadata, which may be missing only briefly,
// the issuer is a guess, so it reports false then too.
func (k *Keeper) issuerChanged(ctx context.Context, refusal Refusal, r *record) (bool, string) {
	if k.Override.TokenEndpoint != "" {
		return false, "" // the operator has chosen the authorization server
	}
	server, resource, err := k.discover(ctx, oauth.TokenChallenge(refusal.Challenge))
	if err != nil || server.Issuer == r.server.Issuer {
		return false, ""
	}
	if resource.From == "" {
		// The guess may be right. Unless a refresh succeeds, the next login must not simply return to the grant's issuer.
		k.issuerChange.Store(&refusal)
		return false, ""
	}
	return true, server.Issuer
}

// refresh requests a new token from the authorization server that issued the grant.
func (k *Keeper) refresh(ctx context.Context, before *record, refusal Refusal) (Token, error) {
	client, err := k.resolveClient(ctx, before)
	if err != nil {
		return Token{}, err
	}
	isSpent := func() bool { return before.isSpent(refusal, time.Now()) }
	if err := k.claim(ctx, keyOf(k.Key, before.server.Issuer), before.version, isSpent); err != nil {
		return Token{}, k.claimFailure(err, before, refusal)
	}
	if k.interactive() && before.refresh.IsZero() {
		return Token{}, k.discard(ctx, before, failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
			"the token for server %q has expired and there is no refresh token; the user must authorize again", k.Server), nil))
	}
	token, err := k.send(ctx, func(ctx context.Context) (oauth.Token, error) {
		if k.interactive() {
			return k.redeemRefreshToken(ctx, before, client)
		}
		return k.requestUnattended(ctx, before, client)
	})
	if err != nil {
		return k.handleRefreshError(ctx, before, refusal, err)
	}
	k.issuerChange.Store(nil)
	next := *before
	if !k.interactive() {
		next.tried = nil // the time of the token is also the time of its step-ups; see [Keeper.triedUntil]
	}
	next.applyToken(token, time.Now())
	return k.save(ctx, &next, before)
}

func (k *Keeper) claimFailure(cause error, r *record, refusal Refusal) error {
	if of, ok := errors.AsType[*abandonedClaimError](cause); ok {
		return k.abandonedFailure(of, r, refusal)
	}
	return cause
}

// handleRefreshError adopts another owner's grant, registers the client again, repeats discovery or deletes the grant,
// depending on why a refresh failed.
func (k *Keeper) handleRefreshError(ctx context.Context, before *record, refusal Refusal, cause error) (Token, error) {
	_, isEnded := errors.AsType[*oauth.GrantEnded](cause)
	_, isForgotten := errors.AsType[*oauth.ClientForgotten](cause)
	if !isEnded && !isForgotten {
		if !k.interactive() {
			return k.rediscover(ctx, before, refusal, cause)
		}
		return Token{}, cause
	}
	// Another owner may have used the same refresh token first.
	stored, err := k.load(ctx, keyOf(k.Key, before.server.Issuer))
	switch {
	case err != nil:
		return Token{}, k.storeFailure(err)
	case stored != nil && stored.version != before.version:
		return k.adopt(stored), nil
	case isForgotten && before.registered:
		if err := k.Registrations.forget(ctx, k.Key.Scope().Tenant, before.server, k.registration(before.redirectURIs), before.client.ID); err != nil {
			return Token{}, k.storeFailure(err)
		}
		if !k.interactive() {
			return k.obtain(ctx, before.requested, Refusal{}, false)
		}
		return Token{}, k.discard(ctx, before, cause)
	case isForgotten:
		k.replaceClaim(ctx, nil)
		return Token{}, cause
	case !k.interactive():
		return Token{}, cause
	default:
		return Token{}, k.discard(ctx, before, cause)
	}
}

// discard deletes a grant that only a new consent can restore, and returns cause. The caller must hold the
// claim.
func (k *Keeper) discard(ctx context.Context, r *record, cause error) error {
	key := keyOf(k.Key, r.server.Issuer)
	if err := saveEnded(ctx, k.Store, key, r); err != nil {
		k.Logger.Info("cannot record the scopes of an ended grant", zap.String("server", k.Server), zap.Error(err))
	}
	err := k.Store.Delete(ctx, key, r.version, k.guard())
	switch conflict := asConflict(err); {
	case conflict != nil && conflict.Key == key:
		return errVersionChanged
	case conflict != nil:
		if err := k.superseded(ctx); err != nil {
			return err
		}
		return errVersionChanged
	}
	k.clearCurrent()
	if err != nil {
		return k.storeFailure(err)
	}
	return cause
}

func (r *record) applyToken(token oauth.Token, now time.Time) {
	r.access = token.Access
	r.obtained = now
	r.expires = time.Time{}
	if token.ExpiresIn > 0 {
		r.expires = now.Add(token.ExpiresIn)
	}
	if !token.Refresh.IsZero() {
		r.refresh = token.Refresh
	}
	if token.Scopes != nil {
		r.scopes = splitCommas(token.Scopes, r.requested)
	} else if r.scopes == nil {
		r.scopes = r.requested
	}
}

// splitCommas splits the comma-separated scopes that GitHub and Slack return. A comma is legal in a scope, so
// a scope that matches a requested one is not split.
func splitCommas(granted, requested []string) []string {
	scopes := make([]string, 0, len(granted))
	for _, scope := range granted {
		if slices.Contains(requested, scope) {
			scopes = append(scopes, scope)
		} else {
			scopes = append(scopes, strings.Fields(strings.ReplaceAll(scope, ",", " "))...)
		}
	}
	return scopes
}

// resolveClient returns the grant's client with freshly resolved secrets.
func (k *Keeper) resolveClient(ctx context.Context, r *record) (oauth.Identity, error) {
	return r.resolveClient(ctx, k.Secrets, k.Key.Scope())
}

func (r *record) resolveClient(ctx context.Context, secrets secret.Resolver, scope messages.Scope) (oauth.Identity, error) {
	client := r.client
	if r.registered || client.Method == methodNone {
		return client, nil
	}
	var err error
	client.Secret, client.Key, err = credentials(ctx, secrets, scope, r.secretName, r.keyName)
	return client, err
}

const methodNone = "none"

// credentials resolves a client's secret and private key. An empty name yields a zero value.
func credentials(ctx context.Context, secrets secret.Resolver, scope messages.Scope, secretName, keyName string) (clientSecret, key secret.Text, err error) {
	for _, named := range []struct {
		name string
		to   *secret.Text
	}{{secretName, &clientSecret}, {keyName, &key}} {
		if named.name == "" {
			continue
		}
		resolved, err := secrets.Resolve(ctx, scope, named.name)
		if err != nil {
			return secret.Text{}, secret.Text{}, err
		}
		*named.to = resolved.Value
	}
	return clientSecret, key, nil
}

// revoke revokes a grant's tokens if the authorization server supports it (RFC 7009). Failures are logged.
func (k *Keeper) revoke(ctx context.Context, r *record) {
	client, err := k.resolveClient(ctx, r)
	if err == nil {
		err = revoke(ctx, k.oauthClient, r, client)
	}
	if err != nil {
		k.Logger.Info("cannot revoke a grant", zap.String("server", k.Server), zap.Error(err))
	}
	if err != nil && k.OnRevocationFailure != nil {
		k.OnRevocationFailure(err)
	}
}

// redeemRefreshToken sends a refresh request with the scopes of the original authorization request. RFC 6749 makes
// them optional, but without them Microsoft Entra ID returns an error or a token for another resource. The granted
// scopes would not do, because Entra reports them in another form, and without offline_access.
//
// If the server rejects the scopes, as Salesforce always does, the request is repeated without them.
func (k *Keeper) redeemRefreshToken(ctx context.Context, r *record, client oauth.Identity) (oauth.Token, error) {
	ctx, cancel := context.WithTimeout(ctx, k.Timeout) // both requests must fit in the claim
	defer cancel()
	refresh := func(scopes []string) (oauth.Token, error) {
		return k.boundTo(r.proofKey).Refresh(ctx, r.server, client, r.refresh, scopes, r.resource)
	}
	// If only offline_access was requested, the server chose the other scopes. Sending it alone would drop them.
	hasOtherScopes := slices.ContainsFunc(r.requested, func(scope string) bool { return scope != offlineAccess })
	if k.rejectsScope || !hasOtherScopes {
		return refresh(nil)
	}
	token, first := refresh(r.requested)
	if !r.mayBeScopeError(first) {
		return token, first
	}
	token, err := refresh(nil)
	k.rejectsScope = err == nil && mentionsScope(first)
	if err != nil && err.Error() != first.Error() {
		err = failure.New(failure.KindOf(err), fmt.Sprintf("%v; without the scope parameter, %v", first, err), modeltext.Quoting(first, err))
	}
	return token, err
}

// mayBeScopeError reports whether the scope parameter may have caused a refresh to be rejected. It is false after
// a timeout, for example, because the refresh token may have been used.
func (r *record) mayBeScopeError(err error) bool {
	if denied, ok := errors.AsType[*oauth.Denied](err); ok {
		return denied.Code == "" || denied.Code == "invalid_request" || mentionsScope(err)
	}
	// Some servers respond with invalid_grant to a scope that the user did not grant.
	withheld := func(scope string) bool { return scope != offlineAccess && !slices.Contains(r.scopes, scope) }
	_, ended := errors.AsType[*oauth.GrantEnded](err)
	return ended && (mentionsScope(err) || slices.ContainsFunc(r.requested, withheld))
}

// scopeWord matches "scope" and "invalid_scope", but not a host such as api.descope.com.
var scopeWord = regexp.MustCompile(`(?i)(\b|_)scopes?\b`)

func mentionsScope(err error) bool { return scopeWord.MatchString(err.Error()) }
