package egress

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"unicode"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
)

const maxRedirects = 5

var errClosed = failure.New(failure.KindCancelled, "egress client is closed", nil)

// guard is a client's transport. It checks each request before any of it is written, and limits the response
// size. The checks apply to any http.Client that uses it, regardless of the client's redirect policy.
type guard struct {
	egress *Egress
	// tenant selects the policy; "" is the process-wide one.
	tenant string
	// model is the route of a model client, and otherwise nil.
	model *route
	// sessions caches this client's TLS sessions for resumption. Clients do not share it, so one tenant never resumes
	// the TLS session of another. If it is nil, no session is resumed.
	sessions tls.ClientSessionCache
	// identity is the client certificate; nil for none.
	identity *Identity
}

// RoundTrip implements http.RoundTripper.
func (g *guard) RoundTrip(request *http.Request) (*http.Response, error) {
	route := g.route()
	destination, err := checkRequest(route, request)
	if err != nil {
		g.logBlocked(err)
		if request.Body != nil {
			_ = request.Body.Close()
		}
		return nil, err
	}
	response, err := g.transportFor(route).RoundTrip(withASCIIHost(request, destination))
	if err != nil {
		g.egress.adviseProxy(request.Context(), err, destination)
		return nil, g.explainError(request.Context(), err, destination)
	}
	// If the response is a redirect, checkRedirect finds the previous request through this field. Give it the caller's
	// request, not the copy that withASCIIHost may have made.
	response.Request = request
	response.Body = g.limitBody(response)
	return response, nil
}

// explainError converts the error of a request to a failure with a readable message. It returns EgressDenied if the
// host resolved to a blocked address. It returns McpServerUnreachable if the proxy failed or the client certificate was
// rejected, unless this is a model client or ctx is done. Other errors are returned unchanged.
func (g *guard) explainError(ctx context.Context, err error, destination origin) error {
	if reason := connectionProblem(err, destination); reason != "" && g.model == nil && ctx.Err() == nil {
		return failure.New(failure.KindMcpServerUnreachable, reason, modeltext.Cause(reason, fmt.Sprintf("cannot connect to %s", destination), err))
	}
	blocked, ok := errors.AsType[*blockedAddressError](err)
	if !ok {
		return err
	}
	err = deniedHost(destination.host, err, "the host %s resolves to %s, %s", destination.host, blocked.address, blocked.reason)
	g.logBlocked(err)
	return err
}

// connectionProblem describes a proxy failure or a rejected client certificate. It returns
// "" for other errors.
func connectionProblem(err error, destination origin) string {
	if proxy, ok := errors.AsType[*ProxyError](err); ok {
		return proxy.Error()
	}
	// A server that rejects the client certificate sends a TLS alert. crypto/tls does not export the type of a received
	// alert, so recognize it by the operation and the error's text.
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" && strings.Contains(op.Err.Error(), "certificate") {
		return fmt.Sprintf("%s rejected the TLS handshake (%v); check the server's client_certificate setting", destination, op.Err)
	}
	return ""
}

// route returns the policy and connection pool for the client's next request, or nil once the Egress or the client's
// Identity is closed.
func (g *guard) route() *route {
	current := g.egress.tenant(g.tenant)
	if current == nil {
		return nil
	}
	if g.model != nil {
		current = g.model
	}
	if g.identity != nil {
		return g.identity.routeFor(current)
	}
	return current
}

func (g *guard) transportFor(route *route) http.RoundTripper {
	transport := route.transport.WithSessions(g.sessions)
	if around := g.egress.options.Around; around != nil && g.model == nil {
		return around(transport)
	}
	return transport
}

// checkRequest validates a request against the route's policy and returns its origin.
func checkRequest(route *route, request *http.Request) (origin, error) {
	if route == nil {
		return origin{}, errClosed
	}
	destination, err := originOf(request.URL)
	if err != nil {
		return destination, err
	}
	if request.Host != "" && !strings.EqualFold(request.Host, request.URL.Host) {
		return destination, denied(nil, "the request for %s has a different Host header", destination)
	}
	if err := checkRedirect(request, destination); err != nil {
		return destination, err
	}
	return destination, route.checker.checkOrigin(destination)
}

// checkRedirect validates a request that results from a redirect, and returns nil for any other request. It rejects a
// redirect to another origin, which could leak a credential. It rejects a change of method, because a POST that became
// a GET (RFC 9110 section 15.4) would not do what the caller requested. It also rejects more than maxRedirects
// redirects in a row.
func checkRedirect(request *http.Request, destination origin) error {
	hops := 0
	for response := request.Response; response != nil && response.Request != nil; response = response.Request.Response {
		hops++
	}
	if hops == 0 {
		return nil
	}
	before := request.Response.Request
	from, err := originOf(before.URL)
	switch {
	case err != nil:
		return err
	case from != destination:
		return denied(nil, "%s redirects to %s; only same-origin redirects are followed", from, destination)
	case method(before) != method(request):
		return denied(nil, "%s redirects a %s with status %d, which would make it a %s",
			from, method(before), request.Response.StatusCode, method(request))
	case hops > maxRedirects:
		return denied(nil, "%s redirects more than %d times in a row", from, maxRedirects)
	}
	return nil
}

func method(request *http.Request) string {
	return cmp.Or(request.Method, http.MethodGet)
}

// withASCIIHost returns a request whose host is the ASCII (Punycode) form that the policy checked. If the host is
// already ASCII, it returns the request itself. net/http would otherwise convert an internationalized name on its own,
// and any difference between the two conversions would send the request to a host that was never checked.
func withASCIIHost(request *http.Request, destination origin) *http.Request {
	if !strings.ContainsFunc(request.URL.Host, func(r rune) bool { return r > unicode.MaxASCII }) {
		return request
	}
	target := *request.URL
	sent := *request
	target.Host = destination.authority()
	sent.URL = &target
	sent.Host = ""
	return &sent
}

func (g *guard) logBlocked(err error) {
	if errors.Is(err, errClosed) {
		return
	}
	logger := g.egress.options.Logger
	if g.model == nil {
		logger = logger.With(zap.String("tenant", g.tenant))
	}
	logger.Info("egress blocked a request", zap.Error(err))
}
