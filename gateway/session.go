package gateway

import (
	"cmp"
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/gate"
)

func (v *clientRequest) owner() mcpserver.Owner {
	return mcpserver.Owner{Scope: v.caller.Scope, Spec: strings.TrimPrefix(resourcePath(v.request), "/mcp/")}
}

// upstreamSession returns the value of psych.Client.Session, which selects the sessions that the request uses
// on upstream servers. All of a caller's clients that have no gateway session share one value.
func (v *clientRequest) upstreamSession() string { return cmp.Or(v.session.Nonce, gate.Sessionless) }

func (v *clientRequest) verifySession(ctx context.Context) (err error) {
	if !v.stateless {
		v.session, err = v.sessions.Verify(ctx, v.owner(), v.request.Header.Get(mcpserver.SessionHeader))
	}
	return err
}

// sessionHasEnded reports whether the client has ended the request's session. If it did so at another process, the
// result may be out of date by maxAge.
func (v *clientRequest) sessionHasEnded(ctx context.Context, maxAge time.Duration) bool {
	return !v.stateless && v.sessions.HasEnded(ctx, v.owner(), v.request.Header.Get(mcpserver.SessionHeader), maxAge)
}

func (v *clientRequest) endSession(ctx context.Context) error {
	if err := v.verifySession(ctx); err != nil {
		return err
	}
	if v.session.Nonce == "" {
		return v.methodNotAllowed()
	}
	if err := v.sessions.End(ctx, v.caller.Scope, v.session); err != nil {
		return err
	}
	v.engine.EndSession(ctx, v.caller.Scope, v.version, v.upstreamSession())
	v.writer.WriteHeader(http.StatusNoContent)
	return nil
}

func (v *clientRequest) address(requestID []byte, cancellation bool) mcpserver.Address {
	return mcpserver.Address{
		Scope:        v.caller.Scope,
		Nonce:        v.session.Nonce,
		RequestID:    string(requestID),
		Cancellation: cancellation,
	}
}

// deliver passes a cancellation or a response to the call that it concerns.
func (v *clientRequest) deliver(ctx context.Context, m *mcpserver.Message) error {
	switch {
	case v.session.Nonce == "": // the request ID could be another client's
		return nil
	case m.Method == "notifications/cancelled":
		return v.sessions.Deliver(ctx, v.address(rawjson.Member(m.Params, "requestId"), true), []byte("{}"))
	case m.Method != "":
		return nil
	case m.Result == nil: // the client could not prompt its user
		return v.sessions.Deliver(ctx, v.address(m.ID, false), []byte(`{"action":"cancel"}`))
	default:
		return v.sessions.Deliver(ctx, v.address(m.ID, false), m.Result)
	}
}
