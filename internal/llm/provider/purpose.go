package provider

import "context"

// Purpose tells a built-in client which part a request plays in a Run's recovery from errors. It travels in the
// context, because it must pass through [model.Port] and a program's own ports.
type Purpose int

const (
	// Direct is a request from outside a Run, as from a program that uses a client on its own.
	Direct Purpose = iota
	// FirstTry is a request of a Run that has not failed yet. A rejection may be the endpoint's own temporary
	// problem, so the client confirms it before it guesses at a change.
	FirstTry
	// Probe is a request that only tests whether the endpoint works. The client stops reading at the first output,
	// and remembers none of its adaptations.
	Probe
	// AfterProbe is a request that follows a successful probe. If it is rejected, the request is the cause.
	AfterProbe
	// Optional is a request for which the Run has an alternative. The client returns its first rejection, and does not
	// try to repair it.
	Optional
)

// ProbeText is the only message of a request that tests an endpoint.
const ProbeText = "Reply with OK."

type purposeKey struct{}

// WithPurpose returns a context whose model requests have the given purpose.
func WithPurpose(ctx context.Context, purpose Purpose) context.Context {
	return context.WithValue(ctx, purposeKey{}, purpose)
}

// PurposeFrom returns the context's purpose, or [Direct].
func PurposeFrom(ctx context.Context) Purpose {
	purpose, _ := ctx.Value(purposeKey{}).(Purpose)
	return purpose
}

type singleUseKey struct{}

// WithSingleUse returns a context for a request whose prompt no later request repeats. A built-in client then avoids the
// charge for writing it to the prompt cache.
func WithSingleUse(ctx context.Context) context.Context {
	return context.WithValue(ctx, singleUseKey{}, true)
}

// IsSingleUse reports whether ctx comes from [WithSingleUse].
func IsSingleUse(ctx context.Context) bool { return ctx.Value(singleUseKey{}) != nil }
