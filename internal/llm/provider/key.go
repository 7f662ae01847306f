package provider

import (
	"context"

	"github.com/psych-systems/psych-go/secret"
)

type keyOverride struct{}

// WithKey returns a context whose model requests use key instead of the endpoint's own, for a tenant that brings its key.
// The key is not among the [Extras], because a program's own port may build a new request. That request would then be sent
// with the operator's key.
func WithKey(ctx context.Context, key func(context.Context) (secret.Text, error)) context.Context {
	return context.WithValue(ctx, keyOverride{}, key)
}

// KeyFrom returns the key source that [WithKey] stored in ctx, or nil.
func KeyFrom(ctx context.Context) func(context.Context) (secret.Text, error) {
	key, _ := ctx.Value(keyOverride{}).(func(context.Context) (secret.Text, error))
	return key
}
