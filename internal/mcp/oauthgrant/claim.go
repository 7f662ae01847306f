package oauthgrant

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/tokenstore"
)

const (
	defaultTimeout = 15 * time.Second
	// retryWindow is how long a Keeper keeps its claim after a refresh request got no response. Meanwhile, only that
	// Keeper may resend the refresh token. No other claim lasts exactly this long; see [claim.hasFailed].
	retryWindow = 5 * time.Second
	// minPoll and maxPoll limit the delay between polls of another owner's claim.
	minPoll = 25 * time.Millisecond
	maxPoll = 500 * time.Millisecond
)

// errVersionChanged reports that the record no longer has the version to be exchanged, because another owner
// refreshed it or it was deleted.
var errVersionChanged = errors.New("the grant was refreshed concurrently")

// abandonedClaimError reports that another Keeper claimed the right to refresh a grant, and the claim expired
// before a result was stored. The grant's refresh token may have been used.
type abandonedClaimError struct{ node string }

func (d *abandonedClaimError) Error() string {
	if d.node == "" {
		return "the process that was refreshing it"
	}
	return fmt.Sprintf("the process on %q that was refreshing it", d.node)
}

// claim acquires the exclusive right to replace the grant's record, whose version must equal the have
// argument. If another owner holds a claim, it waits for the outcome. It returns errVersionChanged,
// [*abandonedClaimError], messages.SupersededError or a transient error. The caller must hold k.exchanging.
//
// isSpent reports whether the user's access token is of no further use; see [mayResend]. It is nil unless the caller
// wants to send a refresh token.
func (k *Keeper) claim(ctx context.Context, key tokenstore.Key, have uint64, isSpent func() bool) error {
	wanted := &claim{Name: key.Name, Version: have, Lasts: k.Timeout + storeTimeout}
	for polls := 0; ; {
		before := k.owned
		if before.version == 0 {
			var err error
			if before, err = k.loadOwnership(ctx); err != nil {
				return k.storeFailure(err)
			}
			open, err := k.hasOpenClaim(ctx, before)
			switch {
			case err != nil:
				return k.storeFailure(err)
			case open && before.ID != k.id && !k.claimExpired(before):
				polls++
				if err := k.wait(ctx, backoff.Exponential(minPoll, maxPoll, polls)); err != nil {
					return err
				}
				continue
			case open && before.ID != k.id && k.interactive() && !mayResend(before.Claim, isSpent):
				return &abandonedClaimError{before.Node}
			}
		}
		began := time.Now()
		err := k.writeOwnership(ctx, before, wanted, tokenstore.Guard{Key: key, Version: have})
		switch conflict := asConflict(err); {
		case err == nil && time.Since(began) < storeTimeout:
			return nil
		case err == nil:
			// The write was slow, so other owners may consider the claim nearly expired. Write it again.
		case conflict == nil:
			return k.storeFailure(err)
		case conflict.Key == key:
			return errVersionChanged
		case conflict.Actual == 0:
			k.owned = ownership{} // the record was deleted with an expired token, so the grant has no other owner
		case k.owned.version != 0:
			if err := k.superseded(ctx); err != nil {
				return err
			}
		}
	}
}

// mayResend reports whether a refresh token may be sent again, although another owner has sent it under a claim that has
// since expired. If the token was used then, an issuer that detects reuse revokes the whole grant. That costs nothing
// if the owner has no result to store and the access token has expired, because the only alternative is a login.
func mayResend(expired *claim, isSpent func() bool) bool {
	return expired.hasFailed() && isSpent != nil && isSpent()
}

// isSpent reports whether the access token has expired. If the issuer gave no lifetime, only a 401 shows that.
func (r *record) isSpent(refusal Refusal, now time.Time) bool {
	if r.expires.IsZero() {
		return refusal.Status == http.StatusUnauthorized
	}
	return r.expired(now)
}

// hasOpenClaim reports whether an ownership record holds a claim for a token request whose result has not been
// stored yet.
func (k *Keeper) hasOpenClaim(ctx context.Context, of ownership) (bool, error) {
	if of.Claim == nil {
		return false, nil
	}
	stored, err := k.Store.Load(ctx, tokenstore.Key{Owner: ownerOf(k.Key), Name: of.Claim.Name})
	return stored.Version == of.Claim.Version, err
}

// claimExpired reports whether another owner's claim has expired, counting from when k first saw it.
func (k *Keeper) claimExpired(of ownership) bool {
	if k.sighted.version != of.version {
		k.sighted = firstSeen{of.version, time.Now()}
	}
	return time.Since(k.sighted.at) >= of.Claim.Lasts
}

// wait sleeps between polls of another owner's claim. It fails if the caller's context is done.
func (k *Keeper) wait(ctx context.Context, pause time.Duration) error {
	if err := backoff.Sleep(callerContext(ctx), pause/2+rand.N(pause/2)); err != nil {
		return failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(
			"timed out waiting for another process to obtain the token for server %q", k.Server), err)
	}
	return nil
}

// send makes the token request for a claimed grant. On failure it releases the claim, unless the refresh token
// may have been used or the grant is about to be deleted.
func (k *Keeper) send(ctx context.Context, request func(ctx context.Context) (oauth.Token, error)) (oauth.Token, error) {
	var connected atomic.Bool
	token, err := request(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	claimed := *k.owned.Claim
	if k.interactive() && connected.Load() && !isRejected(err) {
		k.exchanged = claimed
	}
	switch {
	case err == nil, k.interactive() && isInvalidated(err):
	case k.exchanged.Name == claimed.Name && k.exchanged.Version == claimed.Version:
		claimed.Lasts = retryWindow
		if k.replaceClaim(ctx, &claimed) {
			k.Logger.Info("recorded a failed refresh, whose token may have been used",
				zap.String("server", k.Server), zap.String("tenant", k.Key.Scope().Tenant))
		}
	default:
		k.replaceClaim(ctx, nil)
	}
	return token, err
}

// replaceClaim replaces the current claim with next, or releases it if next is nil. It returns false if the
// write fails, and the current claim then expires on its own.
func (k *Keeper) replaceClaim(ctx context.Context, next *claim) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
	defer cancel()
	if err := k.writeOwnership(ctx, k.owned, next); err != nil {
		k.Logger.Info("cannot release the claim on a grant", zap.String("server", k.Server), zap.Error(err))
		return false
	}
	return true
}

// isInvalidated reports whether the authorization server declared the grant or its client invalid.
func isInvalidated(err error) bool {
	_, ended := errors.AsType[*oauth.GrantEnded](err)
	_, forgotten := errors.AsType[*oauth.ClientForgotten](err)
	return ended || forgotten
}

// isRejected reports whether the authorization server rejected a request, which leaves the refresh token
// unused. A timeout or gateway error from a proxy does not count: the server may have processed the request.
func isRejected(err error) bool {
	if temporary, ok := errors.AsType[*oauth.Temporary](err); ok {
		switch temporary.Status {
		case 0, http.StatusRequestTimeout, http.StatusBadGateway, http.StatusGatewayTimeout:
			return false
		}
		return true
	}
	_, denied := errors.AsType[*oauth.Denied](err)
	return denied || isInvalidated(err)
}

// abandonedFailure returns the error for a grant with an abandoned claim. The grant is not deleted, because
// its access token is valid until it expires and the outcome may still be stored.
func (k *Keeper) abandonedFailure(of *abandonedClaimError, r *record, refusal Refusal) error {
	if refusal.Status == 0 && !r.expired(time.Now()) {
		return failure.New(failure.KindMcpServerUnreachable, fmt.Sprintf(
			"cannot refresh the token for server %q: %s stored no response", k.Server, of), nil)
	}
	return failure.New(failure.KindAuthorizationRequired, fmt.Sprintf(
		"cannot refresh the token for server %q: %s stored no response, so the refresh token may have been used; the user must authorize again",
		k.Server, of), nil)
}
