package faults

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// Transport wraps a transport with the plan's network faults, if there are any.
func (p *Plan) Transport(next http.RoundTripper) http.RoundTripper {
	if !p.faulty(Network) {
		return next
	}
	return &faultyTransport{next: next, plan: p}
}

type faultyTransport struct {
	next http.RoundTripper
	plan *Plan
}

// RoundTrip implements [http.RoundTripper].
func (b *faultyTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	fault, hit := b.plan.happens(taking, Network, methodOf(request), func(What) bool { return true })
	if b.plan.isDown(Network) {
		closeBody(request.Body)
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	if hit && fault.What == ResetBefore {
		closeBody(request.Body)
		return nil, reset("write")
	}
	if hit && fault.What == Slow {
		if err := backoff.Sleep(request.Context(), fault.For); err != nil {
			closeBody(request.Body)
			return nil, err
		}
	}
	if hit && fault.What == EndStream {
		return b.endAfter(request, fault.For)
	}
	response, err := b.next.RoundTrip(request)
	if err == nil && hit && fault.What == ResetAfter {
		closeBody(response.Body)
		return nil, reset("read")
	}
	return response, err
}

func closeBody(body io.Closer) {
	if body != nil {
		_ = body.Close()
	}
}

// reset returns the error of a connection that the peer has reset.
func reset(operation string) error {
	return &net.OpError{Op: operation, Net: "tcp", Err: syscall.ECONNRESET}
}

// methodOf returns a request's operation name; see [Network].
func methodOf(request *http.Request) string {
	method := request.Header.Get("Mcp-Method")
	if method == "" && request.GetBody != nil && strings.HasPrefix(request.Header.Get("Content-Type"), "application/json") {
		method = methodInBody(request)
	}
	streams := strings.Contains(request.Header.Get("Accept"), "text/event-stream")
	switch {
	case method == "subscriptions/listen", request.Method == http.MethodGet && streams:
		return Watch
	case method != "":
		return method
	default:
		return request.Method
	}
}

// methodInBody reads the JSON-RPC method from the body, because older revisions have no header for it.
func methodInBody(request *http.Request) string {
	body, err := request.GetBody()
	if err != nil {
		return ""
	}
	defer closeBody(body)
	var message struct {
		Method string `json:"method"`
	}
	if json.NewDecoder(body).Decode(&message) != nil {
		return ""
	}
	return message.Method
}

// truncatedBody ends early, as when a server or a proxy closes the stream.
type truncatedBody struct {
	io.ReadCloser
	over   atomic.Bool
	timer  *time.Timer
	cancel context.CancelFunc
}

// endAfter sends a request, and ends its response's body after wait. Since Go 1.27, closing a body first drains it, which
// would compete with the reader. So endAfter cancels the request instead.
func (b *faultyTransport) endAfter(request *http.Request, wait time.Duration) (*http.Response, error) {
	ctx, cancel := context.WithCancel(request.Context())
	response, err := b.next.RoundTrip(request.WithContext(ctx))
	if err != nil {
		cancel()
		return nil, err
	}
	body := &truncatedBody{ReadCloser: response.Body, cancel: cancel}
	body.timer = time.AfterFunc(wait, func() {
		body.over.Store(true)
		cancel()
	})
	response.Body = body
	return response, nil
}

// Read implements [io.Reader].
func (e *truncatedBody) Read(buffer []byte) (int, error) {
	n, err := e.ReadCloser.Read(buffer)
	if err != nil && e.over.Load() {
		err = io.EOF
	}
	return n, err
}

// Close implements [io.Closer].
func (e *truncatedBody) Close() error {
	defer e.cancel()
	e.timer.Stop()
	return e.ReadCloser.Close()
}
