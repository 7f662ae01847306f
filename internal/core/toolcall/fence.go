package toolcall

import "context"

// Fence returns an error if this process must no longer send one particular call. A cluster node that loses its lease also
// loses its connections, so another node may already have repeated the call and sent later ones.
//
// A call can wait for a long time after it has started, such as for its secret or for a TCP connection. So the transport checks
// the fence again immediately before it writes the call.
type Fence func() error

// Check calls f. A nil Fence permits the call.
func (f Fence) Check() error {
	if f == nil {
		return nil
	}
	return f()
}

// Fencing is implemented by a session whose calls have a fence.
type Fencing interface {
	// NewFence returns the fence of a call that starts now, or nil.
	NewFence() Fence
}

type fenceKey struct{}

// WithFence returns a context for the call that fence guards. fence may be nil.
func WithFence(ctx context.Context, fence Fence) context.Context {
	if fence == nil {
		return ctx
	}
	return context.WithValue(ctx, fenceKey{}, fence)
}

// FenceOf returns the fence of the call that ctx belongs to, or nil.
func FenceOf(ctx context.Context) Fence {
	fence, _ := ctx.Value(fenceKey{}).(Fence)
	return fence
}
