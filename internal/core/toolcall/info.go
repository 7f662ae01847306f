package toolcall

import "context"

// Info identifies a tool call.
type Info struct {
	RunID, CallID string
	// Metadata is that of the Run. It must not be modified.
	Metadata map[string]string
}

// Key returns an identifier that is the same in every attempt at the call, and unique
// across Runs.
func (i Info) Key() string { return i.RunID + "/" + i.CallID }

type contextKey struct{}

// WithInfo returns a context that carries info.
func WithInfo(ctx context.Context, info Info) context.Context {
	return context.WithValue(ctx, contextKey{}, info)
}

// InfoFrom returns the identity that a context carries.
func InfoFrom(ctx context.Context) (Info, bool) {
	info, ok := ctx.Value(contextKey{}).(Info)
	return info, ok
}
