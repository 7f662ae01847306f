package provider

import "context"

// Observer follows the HTTP requests of one model call. Its methods are not called
// concurrently, nor after the call returns.
type Observer interface {
	// Sending is called before each attempt.
	Sending(url string)
	// Chunk receives each event of the response. It must not retain data.
	Chunk(data []byte)
}

type observerKey struct{}

// WithObserver returns a context whose model call is reported to observer.
func WithObserver(ctx context.Context, observer Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, observer)
}

// ObserverFrom returns the context's observer, or nil.
func ObserverFrom(ctx context.Context) Observer {
	observer, _ := ctx.Value(observerKey{}).(Observer)
	return observer
}
