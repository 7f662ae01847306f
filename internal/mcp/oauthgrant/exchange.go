package oauthgrant

import (
	"context"
	"time"
)

// unattendedGrace is the [Keeper.exchangeGrace] of a grant that needs no user. Its token is easy to replace.
const unattendedGrace = 3 * time.Second

// exchangeGrace returns how long a token exchange continues after its caller's context is done. A user must log in again if
// a rotated refresh token is lost, so their exchange gets the time for a whole request and for storing its result.
func (k *Keeper) exchangeGrace() time.Duration {
	if k.interactive() {
		return k.Timeout + storeTimeout
	}
	return unattendedGrace
}

type callerKey struct{}

// callerContext returns the context of the caller that requested an exchange.
func callerContext(ctx context.Context) context.Context {
	if of, ok := ctx.Value(callerKey{}).(context.Context); ok {
		return of
	}
	return ctx
}

// exchange calls the work function, which makes a request that cannot be repeated, such as rotating a refresh
// token, and stores the result. Exchanges run one at a time, and ctx limits the wait for the previous one.
// Once started, the function may continue for exchangeGrace after ctx is cancelled, as happens when the caller
// restarts or the process shuts down.
func (k *Keeper) exchange(ctx context.Context, work func(ctx context.Context) (Token, error)) (Token, error) {
	select {
	case k.exchanging <- struct{}{}:
	case <-ctx.Done():
		return Token{}, ctx.Err()
	}
	defer func() { <-k.exchanging }()
	if ctx.Err() != nil {
		return Token{}, ctx.Err()
	}
	if k.Enter != nil {
		leave, err := k.Enter()
		if err != nil {
			return Token{}, err
		}
		defer leave()
	}
	detached, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), callerKey{}, ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-time.After(k.exchangeGrace()):
			cancel()
		case <-detached.Done():
		}
	})
	defer stop()
	return work(detached)
}
