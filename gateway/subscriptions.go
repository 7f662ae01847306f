package gateway

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/gateway/internal/mcpserver"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/turn/offer"
)

const (
	methodListChanged = "notifications/tools/list_changed"

	// subscriptionLifetime is how long a subscriptions/listen request lasts. The stream of an older client has no such
	// limit, because some of those clients close their whole session after a few streams that ended without an event.
	subscriptionLifetime = 15 * time.Minute
	// pollInterval is how often a stream checks for changed tools. A server may forbid caching its list, so that each
	// check costs it a request. After quietAfter without a change, the stream therefore uses quietPollInterval.
	pollInterval      = time.Second
	quietPollInterval = 10 * time.Second
	quietAfter        = time.Minute
	// keepAliveInterval is how often a stream sends a comment, so that proxies keep it open and a dead client is noticed.
	keepAliveInterval = 15 * time.Second

	maxCallerListeners = 32
	maxTenantListeners = 1024
)

// acquireListener counts a notification stream against the limits of its caller and tenant. Unless it fails, the caller
// must call release.
func (v *clientRequest) acquireListener() (release func(), err error) {
	scope := v.caller.Scope
	if !v.listeners.Acquire(scope, maxCallerListeners) {
		return nil, failure.New(failure.KindBusy, fmt.Sprintf("the caller already has %d listening clients", maxCallerListeners), nil)
	}
	if !v.tenantListeners.Acquire(scope.Tenant, maxTenantListeners) {
		v.listeners.Release(scope)
		return nil, failure.New(failure.KindBusy, fmt.Sprintf("the tenant already has %d listening clients", maxTenantListeners), nil)
	}
	return func() {
		v.tenantListeners.Release(scope.Tenant)
		v.listeners.Release(scope)
	}, nil
}

// listen serves subscriptions/listen. It returns when the subscription ends.
func (v *clientRequest) listen(ctx context.Context, m *mcpserver.Message) ([]byte, error) {
	wanted := rawjson.Member(m.Params, "notifications")
	if rawjson.FirstByte(wanted) != '{' {
		return nil, mcpserver.Errorf(mcpserver.CodeInvalidParams, "notifications must be an object")
	}
	release, err := v.acquireListener()
	if err != nil {
		return nil, err
	}
	defer release()
	var first *offer.Offer
	if !v.asAgent {
		if first, err = v.offered(ctx, handshakeWait, nil); err != nil {
			return nil, err
		}
	}
	accepted := mcpserver.Object{}
	if !v.asAgent && string(rawjson.Member(wanted, "toolsListChanged")) == "true" {
		accepted["toolsListChanged"] = true
	}
	tagged := mcpserver.Object{"_meta": mcpserver.Object{mcp.MetaKeySubscriptionID: json.RawMessage(m.ID)}}.Encode()
	v.response.Send(nil, "notifications/subscriptions/acknowledged", mcpserver.WithMember(tagged, "notifications", accepted.Encode()))
	if len(accepted) > 0 {
		ctx, cancel := context.WithTimeout(ctx, subscriptionLifetime)
		defer cancel()
		v.watch(ctx, toolsDigest(first), tagged)
	}
	return tagged, nil
}

// listenInSession serves the GET request with which a client older than 2026-07-28 opens its notification stream. It
// returns when the stream ends.
//
// The tools may have changed since initialize, which another process may have served. So the stream starts by comparing
// them with the digest in the session's ID.
func (v *clientRequest) listenInSession(ctx context.Context) error {
	if err := v.verifySession(ctx); err != nil {
		return err
	}
	if v.asAgent || v.session.Nonce == "" {
		return v.methodNotAllowed()
	}
	if err := mcpserver.CheckStreamRequest(v.request); err != nil {
		return err
	}
	release, err := v.acquireListener()
	if err != nil {
		return &mcpserver.Error{Code: mcpserver.CodeInternal, Message: err.Error(), Status: http.StatusTooManyRequests}
	}
	defer release()
	v.response = mcpserver.NewResponse(v.writer, v.request, false)
	v.response.KeepAlive() // sends the headers
	v.watch(ctx, v.session.Tools, []byte("{}"))
	v.response.Close(false)

	// If the client has ended its session, the last poll may have opened the sessions with its servers again.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), listWait)
	defer cancel()
	if v.sessionHasEnded(ctx, 0) {
		v.engine.EndSession(ctx, v.caller.Scope, v.version, v.upstreamSession())
	}
	return nil
}

// watch polls the caller's tools, and sends list_changed with the given params after each change. known is the digest
// of the tools that the client last saw. watch returns once the caller may no longer use the Spec, or the session has
// ended. If the caller's token stops being valid, package accesswatch cancels ctx.
func (v *clientRequest) watch(ctx context.Context, known string, params []byte) {
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	keepAlive := time.NewTicker(keepAliveInterval)
	defer keepAlive.Stop()
	var last *offer.Offer
	changedAt := time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.listening.Done():
			return
		case <-keepAlive.C:
			v.response.KeepAlive()
			last = nil // a poll hardly waits for a server that the last offer lacks, so let one wait in full
			continue
		case <-poll.C:
		}
		if time.Since(changedAt) >= quietAfter {
			poll.Reset(quietPollInterval)
		}
		if found, _ := v.findSpec(ctx); !found || v.sessionHasEnded(ctx, keepAliveInterval) {
			return
		}
		found, err := v.offered(ctx, handshakeWait, last)
		if ctx.Err() != nil || failure.KindOf(err) == failure.KindAccessDenied {
			return
		}
		if err != nil || found == last {
			continue
		}
		last = found
		if digest := toolsDigest(found); digest != known {
			known = digest
			changedAt = time.Now()
			poll.Reset(pollInterval)
			v.response.Send(nil, methodListChanged, params)
		}
	}
}

// toolsDigest returns a short text that changes whenever the result of tools/list does.
func toolsDigest(found *offer.Offer) string {
	sum := sha256.Sum256(found.AppendDefinitions(nil, false))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}
