// Package delegate passes, in a context, the name of a principal that acts for another one. Admission records
// the name in the Run's first record.
package delegate

import "context"

type key struct{}

// With returns a context whose work is requested by the named delegate.
func With(ctx context.Context, name string) context.Context {
	return WithFunc(ctx, func() string { return name })
}

// WithFunc is like [With], for a context that is created before its request is authenticated. The name function
// must be safe for concurrent use.
func WithFunc(ctx context.Context, name func() string) context.Context {
	return context.WithValue(ctx, key{}, name)
}

// From returns the name of the context's delegate, or "" if it has none.
func From(ctx context.Context) string {
	if name, ok := ctx.Value(key{}).(func() string); ok {
		return name()
	}
	return ""
}
