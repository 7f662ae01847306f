package access

import (
	"context"
	"errors"
)

// Chain tries authenticators in order until one accepts the token. An empty Chain rejects
// every token.
type Chain []Authenticator

// Authenticate implements [Authenticator]. If no authenticator accepts the token and one of them was
// unavailable, Authenticate returns the error of the unavailable one.
func (c Chain) Authenticate(ctx context.Context, token string) (Caller, error) {
	var last error = &Unknown{Why: "no authenticator is configured"}
	for _, one := range c {
		caller, err := one.Authenticate(ctx, token)
		if err == nil {
			return caller, nil
		}
		if _, unknown := errors.AsType[*Unknown](last); unknown {
			last = err
		}
	}
	return Caller{}, last
}
