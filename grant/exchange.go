package grant

import (
	"context"
	"time"
)

// exchangeGrace is how long a token exchange continues after its caller's context is done.
const exchangeGrace = 3 * time.Second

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
		case <-time.After(exchangeGrace):
			cancel()
		case <-detached.Done():
		}
	})
	defer stop()
	return work(detached)
}
