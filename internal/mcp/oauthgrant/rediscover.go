package oauthgrant

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
)

// A grant stores its token endpoint and scopes, and each refresh repeats them. If the issuer changes either, a user logs
// in again, which runs discovery. This file does the same for a grant that has no user.

// rediscoveryInterval is the least time between two discoveries after failures that look like an outage.
const rediscoveryInterval = time.Minute

// rediscover handles the failed refresh of a grant without a user. If the issuer has moved its token endpoint or rejects
// the grant's scopes, it obtains a token with the current ones. Otherwise it returns cause. The caller must hold
// k.exchanging.
func (k *Keeper) rediscover(ctx context.Context, before *record, refusal Refusal, cause error) (Token, error) {
	if !k.mayBeOutdated(cause) {
		return Token{}, cause
	}
	k.rediscovered = time.Now()
	server, resource := k.currentServer(ctx, before, refusal)
	hasMoved := server.TokenEndpoint != before.server.TokenEndpoint
	var attempts [][]string
	if hasMoved {
		attempts = append(attempts, before.requested)
	}
	if hasMoved || rejectsScopes(cause) {
		attempts = append(attempts, k.otherScopes(before.requested, resource, refusal)...)
	}
	if len(attempts) == 0 {
		return Token{}, cause
	}
	return k.obtainWithAny(ctx, clientRequest{server: server, resource: resource, wanted: before.requested, refusal: refusal}, attempts)
}

// mayBeOutdated reports whether a refresh's error is worth a discovery. The old address of a token endpoint may fail in
// any way, such as with 502 or a refused connection. Such an error is usually an outage, so it counts only once in
// rediscoveryInterval.
func (k *Keeper) mayBeOutdated(err error) bool {
	temporary, isTemporary := errors.AsType[*oauth.Temporary](err)
	switch {
	case rejectsScopes(err):
		return true
	case isTemporary && (temporary.RetryAfter > 0 || temporary.Status == http.StatusTooManyRequests):
		return false
	case isTemporary && (temporary.Status == http.StatusNotFound || temporary.Status == http.StatusGone):
		return true
	default:
		return time.Since(k.rediscovered) >= rediscoveryInterval
	}
}

func rejectsScopes(err error) bool { return failure.KindOf(err) == failure.KindInsufficientScope }

// currentServer discovers a grant's authorization server again. Some MCP servers name their metadata only in a challenge,
// and an expired token provokes none. It then asks the grant's own issuer. If that fails too, it returns what is stored.
func (k *Keeper) currentServer(ctx context.Context, r *record, refusal Refusal) (oauth.Server, oauth.ProtectedResource) {
	server, resource, err := k.discover(ctx, oauth.TokenChallenge(refusal.Challenge))
	if err == nil && (resource.From != "" || refusal.Status == http.StatusUnauthorized) {
		return server, resource
	}
	resource = oauth.ProtectedResource{Resource: r.resource}
	if k.Override.TokenEndpoint != "" {
		return r.server, resource
	}
	server, err = k.oauthClient.DiscoverServer(ctx, r.server.Issuer, "")
	if err != nil {
		return r.server, resource
	}
	return server, resource
}

// otherScopes returns the sets of scopes to try, in order, if the issuer rejects those of an earlier token. The error does
// not name the scope that was withdrawn. Each set has the scopes that the Spec and the challenge require. The first adds
// the earlier ones that the server still advertises, and the second adds none, so that step-ups add what the calls need.
// Only if neither the Spec nor an actual 401 names a scope, the last has all advertised ones, as a first token would.
func (k *Keeper) otherScopes(rejected []string, resource oauth.ProtectedResource, refusal Refusal) [][]string {
	required := union(k.Config.GetScopes(), oauth.TokenChallenge(refusal.Challenge).Scopes())
	stillAdvertised := slices.DeleteFunc(slices.Clone(rejected), func(scope string) bool { return !slices.Contains(resource.Scopes, scope) })
	candidates := [][]string{union(required, stillAdvertised), required}
	if len(required) == 0 && refusal.Status == http.StatusUnauthorized {
		candidates = append(candidates, union(resource.Scopes, nil))
	}
	var sets [][]string
	for _, scopes := range candidates {
		isRepeated := slices.ContainsFunc(sets, func(earlier []string) bool { return slices.Equal(earlier, scopes) })
		if !isRepeated && !slices.Equal(scopes, rejected) {
			sets = append(sets, scopes)
		}
	}
	return sets
}

// obtainWithAny requests a token for each set of scopes in turn, until the issuer does not reject the scopes.
func (k *Keeper) obtainWithAny(ctx context.Context, request clientRequest, attempts [][]string) (token Token, err error) {
	for _, scopes := range attempts {
		token, err = k.obtainAsClient(ctx, request, scopes)
		if !rejectsScopes(err) {
			break
		}
	}
	return token, err
}
