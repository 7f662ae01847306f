package oauthgrant

import (
	"context"
	"errors"
	"fmt"
)

// This file holds the signals by which a login in a web application tells the actors that no request should wait
// for it. They pass through the public interfaces between package grant/browser and those actors.
//
// On a terminal, the request that needs a login waits for the user. In a web application the user may leave the login
// page open for minutes, while their other requests need a response.

// ErrNotStarted is the cause of a consent that failed without any prompt, because the user has not started a login.
var ErrNotStarted = errors.New("the user has not started a login")

// LoginRequired returns the error message for a server to which the user has yet to log in. A wait stores it as its
// reason, and the user may read that anywhere, so it gives no next step.
func LoginRequired(server string) string {
	return fmt.Sprintf("server %q requires user authorization", server)
}

type detachKey struct{}

// OnDetach returns the context for one consent flow, in which [Detach] calls detach.
func OnDetach(ctx context.Context, detach func()) context.Context {
	return context.WithValue(ctx, detachKey{}, detach)
}

// Detach reports that the flow of ctx continues in the background, so that no request should wait for it.
func Detach(ctx context.Context) {
	if detach, ok := ctx.Value(detachKey{}).(func()); ok {
		detach()
	}
}

// Status is the message with which a tokenrefresh actor describes its detached flows to its connection.
type Status struct {
	// Open means that a flow is in progress, which closing the connection would cancel.
	Open bool
	// Consented means that a flow has succeeded, so that the connection's pool key is stale.
	Consented bool
}
