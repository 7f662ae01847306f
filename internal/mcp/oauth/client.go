package oauth

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/base/sockerr"
)

const (
	defaultTimeout = 15 * time.Second
	// maxBody is the maximum size of a response body in bytes.
	maxBody       = 1 << 20
	maxRedirects  = 5
	maxRetryAfter = time.Hour
)

// Client sends OAuth requests. It is safe for concurrent use.
type Client struct {
	// HTTP is the tenant's egress client and is required. Only its Transport is used.
	HTTP *http.Client
	// Resource is the canonical URL of the MCP server.
	Resource string
	// Timeout limits each request, including its response. The default is 15 s.
	Timeout time.Duration
	// Logger logs each response. It may be nil.
	Logger *zap.Logger
	// Override holds the operator's settings for this server.
	Override grant.Override
	// DPoP, if not nil, binds tokens to its key. An unbound token is then an error.
	DPoP Prover
}

func (c *Client) timeout() time.Duration {
	if c.Timeout <= 0 {
		return defaultTimeout
	}
	return c.Timeout
}

// resource returns the value of the resource parameter: the operator's override if there is one, and otherwise
// the advertised value. An empty result means that the parameter is omitted.
func (c *Client) resource(advertised string) string {
	if c.Override.Resource != nil {
		return *c.Override.Resource
	}
	return advertised
}

// reply is an HTTP response whose body has been read.
type reply struct {
	status int
	header http.Header
	body   []byte
}

func (a reply) ok() bool { return a.status >= 200 && a.status < 300 }

func (a reply) notFound() bool { return a.status == http.StatusNotFound || a.status == http.StatusGone }

func (a reply) demandsCredential() bool {
	return a.status == http.StatusUnauthorized || a.status == http.StatusForbidden
}

// transient reports whether the status reflects a temporary condition of the server rather than a problem with
// the request.
func (a reply) transient() bool {
	switch a.status {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return true
	}
	return a.status >= 500
}

// isHTML reports whether the body is a web page, which usually comes from a proxy and not from the endpoint.
func (a reply) isHTML() bool {
	start := strings.ToLower(strings.TrimSpace(string(a.body[:min(len(a.body), 64)])))
	return strings.Contains(strings.ToLower(a.header.Get("Content-Type")), "html") ||
		strings.HasPrefix(start, "<!doctype") || strings.HasPrefix(start, "<html")
}

func (a reply) retryAfter() time.Duration {
	return min(backoff.RetryAfter(a.header, time.Now()), maxRetryAfter)
}

// get fetches a metadata document. Redirects are followed on the same origin.
func (c *Client) get(ctx context.Context, what, where string, header http.Header) (reply, error) {
	return c.send(ctx, http.MethodGet, what, where, nil, header, func(next *http.Request, via []*http.Request) error {
		first := via[0].URL
		switch {
		case !hostname.SameOrigin(first, next.URL):
			return unusable("%s was redirected from %s to %s; only same-origin redirects are followed", what, displayURL(first), hostname.Origin(next.URL))
		case len(via) > maxRedirects:
			return unusable("%s at %s was redirected more than %d times", what, displayURL(first), maxRedirects)
		}
		return nil
	})
}

// post sends a request that carries credentials, so it follows no redirects.
func (c *Client) post(ctx context.Context, what, where string, body io.Reader, header http.Header) (reply, error) {
	got, err := c.send(ctx, http.MethodPost, what, where, body, header, func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse
	})
	if err == nil && got.status >= 300 && got.status < 400 {
		return reply{}, unusable("%s at %s returned a %d redirect, which is not followed for requests with credentials",
			what, displayRawURL(where), got.status)
	}
	return got, err
}

func (c *Client) send(
	ctx context.Context, method, what, where string, body io.Reader, header http.Header,
	redirected func(*http.Request, []*http.Request) error,
) (reply, error) {
	timeout := c.timeout()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, where, body) //nolint:gosec // egress checks the destination
	if err != nil {
		return reply{}, unusable("%s has an invalid URL: %s", what, displayRawURL(where))
	}
	maps.Copy(request.Header, header)
	request.Header.Set("Accept", "application/json")
	client := &http.Client{Transport: c.HTTP.Transport, CheckRedirect: redirected}
	response, err := client.Do(request) //nolint:gosec // egress checks the destination
	if err != nil {
		return reply{}, c.transportError(ctx, what, request.URL, timeout, err)
	}
	defer response.Body.Close() //nolint:errcheck // nothing was written to it
	read, err := io.ReadAll(io.LimitReader(response.Body, maxBody+1))
	switch {
	case err != nil:
		return reply{}, c.transportError(ctx, what, request.URL, timeout, err)
	case len(read) > maxBody:
		return reply{}, &Unusable{detail{what + " at " + displayURL(request.URL) + " returned more than 1 MiB",
			failure.KindMcpResponseTooLarge, nil}}
	}
	c.log().Debug(what+" responded", zap.String("url", secretname.Mask(displayURL(request.URL), c.Resource)), zap.Int("status", response.StatusCode))
	return reply{response.StatusCode, response.Header, read}, nil
}

// transportError returns the error for a request that got no complete response. A failure from egress or the
// redirect check is returned unchanged. The *url.Error wrapper is removed because it quotes the whole URL.
func (c *Client) transportError(ctx context.Context, what string, where *url.URL, timeout time.Duration, err error) error {
	if known, ok := errors.AsType[failure.Failure](err); ok {
		return known
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	switch {
	case errors.Is(ctx.Err(), context.Canceled):
		return temporary(ctx.Err(), "the request for %s at %s was cancelled", what, displayURL(where))
	case ctx.Err() != nil:
		return temporary(ctx.Err(), "%s at %s did not respond within %s", what, displayURL(where), timeout)
	}
	return temporary(err, "%s at %s could not be reached: %s", what, displayURL(where), sockerr.Reason(err))
}

func (c *Client) log() *zap.Logger {
	return cmp.Or(c.Logger, zap.NewNop())
}
