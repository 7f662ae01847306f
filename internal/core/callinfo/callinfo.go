// Package callinfo passes the identity of a tool call to a host tool.
package callinfo

import "context"

// Info identifies a tool call.
type Info struct{ RunID, CallID string }

// Key returns an identifier that is the same in every attempt at the call, and unique
// across Runs.
func (i Info) Key() string { return i.RunID + "/" + i.CallID }

type contextKey struct{}

// With returns a context that carries info.
func With(ctx context.Context, info Info) context.Context {
	return context.WithValue(ctx, contextKey{}, info)
}

// From returns the identity that a context carries.
func From(ctx context.Context) (Info, bool) {
	info, ok := ctx.Value(contextKey{}).(Info)
	return info, ok
}
