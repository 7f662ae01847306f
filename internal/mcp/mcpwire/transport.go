package mcpwire

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// handshaker is an [Exchanger] that can take part in negotiation. Its extra methods set the revision and session that
// later requests use.
type handshaker interface {
	Exchanger
	// openSession sends the initialize request m, checks the revision in the reply, and makes later requests use that
	// revision and session.
	openSession(ctx context.Context, m *Message) (Reply, *Fault)
	// setModern makes later requests use the given revision, which is 2026-07-28 or later. discover holds the params of
	// the server/discover request that succeeded, for later probes.
	setModern(version string, discover []byte)
}

// transport adapts an Exchanger to go-sdk, which is used only to negotiate the revision. go-sdk first sends
// server/discover (the probe), and falls back to initialize if that returns a JSON-RPC error. Older servers reject the
// probe in many other ways, such as an HTTP error or silence, so transport presents every failure to go-sdk as a
// JSON-RPC error, and keeps the real fault for the caller.
type transport struct {
	exchanger  handshaker
	options    *Options
	credential string
	// ctx limits the negotiation. go-sdk itself is given a context that is never cancelled, because it would start
	// background work for a cancelled request. Each exchange uses this context instead.
	ctx      context.Context
	incoming chan jsonrpc.Message
	done     chan struct{}
	close    sync.Once

	// waitForProbe disables the probe's own timeout.
	waitForProbe bool
	discovery    []byte // the params of the probe
	handshake    []byte // the latest result
	probeFault   *Fault // the fault of server/discover
	initFault    *Fault // the fault of the initialize handshake
	// missedInitialized is true if notifications/initialized has failed; see initialized.go.
	missedInitialized bool
}

func newTransport(ctx context.Context, exchanger handshaker, options *Options, credential string) *transport {
	return &transport{
		exchanger:  exchanger,
		options:    options,
		credential: credential,
		ctx:        ctx,
		incoming:   make(chan jsonrpc.Message, 1),
		done:       make(chan struct{}),
	}
}

// Connect implements mcp.Transport. It returns t itself, which is also the connection.
func (t *transport) Connect(context.Context) (mcp.Connection, error) { return t, nil }

// SessionID returns "", because the exchanger manages sessions.
func (t *transport) SessionID() string { return "" }

// Read returns the responses that Write queued.
func (t *transport) Read(context.Context) (jsonrpc.Message, error) {
	select {
	case m := <-t.incoming:
		return m, nil
	case <-t.done:
		return nil, io.EOF
	}
}

// Close unblocks Read. It does not close the exchanger.
func (t *transport) Close() error {
	t.close.Do(func() { close(t.done) })
	return nil
}

// Write sends one of go-sdk's messages through the exchanger. For a request, it blocks until the server has responded,
// and queues the response for Read. It always returns nil, and records a fault in t instead.
func (t *transport) Write(_ context.Context, message jsonrpc.Message) error {
	request, ok := message.(*jsonrpc.Request)
	if !ok {
		return nil // a response; the exchanger has already responded to the server
	}
	m := &Message{Method: request.Method, Params: request.Params, Credential: t.credential}
	if !request.IsCall() {
		fault := t.exchanger.Notify(t.ctx, m)
		t.missedInitialized = fault != nil
		if fault != nil && fault.Class != ClassStatus {
			t.initFault = fault
		}
		return nil
	}
	var reply Reply
	var fault *Fault
	switch request.Method {
	case methodDiscover:
		reply, fault = t.discover(m)
	case methodInitialize:
		reply, fault = t.initialize(m)
	default:
		fault = t.options.malformed("cannot be sent this request during negotiation", errors.ErrUnsupported)
	}
	t.handshake = reply.Result
	response := &jsonrpc.Response{ID: request.ID, Result: reply.Result}
	if fault != nil {
		response.Result = nil
		response.Error = wireError(fault)
	}
	select {
	case t.incoming <- response:
	case <-t.done:
	}
	return nil
}

// limitProbe returns the context for m, the server/discover request. An older server may never respond to it. So unless
// t.waitForProbe is set, the probe gets at most ProbeTimeout and a quarter of the remaining time, which leaves time to
// fall back to initialize. A process that is still starting gets longer; see [stdio.limitProbe].
func (t *transport) limitProbe(m *Message) (context.Context, context.CancelFunc) {
	if t.waitForProbe {
		return t.ctx, func() {}
	}
	limit := t.options.ProbeTimeout
	if deadline, ok := t.ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/4)
	}
	if process, ok := t.exchanger.(*stdio); ok {
		return process.limitProbe(t.ctx, m, limit)
	}
	return context.WithTimeout(t.ctx, limit)
}

// discover sends server/discover, the probe that finds out whether the server supports 2026-07-28 or later.
func (t *transport) discover(m *Message) (Reply, *Fault) {
	ctx, cancel := t.limitProbe(m)
	defer cancel()
	m.Version = versionOf(m.Params)
	t.discovery = m.Params
	reply, fault := t.exchanger.Exchange(ctx, m)
	if fault == nil && !rawjson.IsObject(reply.Result) {
		fault = t.options.malformed("returned an invalid server/discover result", nil)
	}
	t.probeFault = fault
	return reply, fault
}

// initialize sends the handshake of the revisions before 2026-07-28. If the preceding probe could not be sent at all,
// or was rejected because the grant has no token yet, initialize sends nothing and returns the probe's fault.
func (t *transport) initialize(m *Message) (Reply, *Fault) {
	if t.probeFault != nil && (t.probeFault.Class == ClassUnsent || t.lacksToken()) {
		t.initFault = t.probeFault
		return Reply{}, t.probeFault
	}
	reply, fault := t.exchanger.openSession(t.ctx, m)
	if fault == nil && !rawjson.IsObject(reply.Result) {
		fault = t.options.malformed("returned an invalid initialize result", nil)
	}
	t.initFault = fault
	return reply, fault
}

// lacksToken reports whether the probe was rejected because the OAuth grant has no token yet. The negotiation should
// then fail, and be repeated with a token. Some servers accept initialize without a token, so falling back to it would
// succeed, but with an older revision than the server supports.
func (t *transport) lacksToken() bool {
	have, _, _, refused := t.probeFault.Refusal()
	return t.options.Granted && refused && have == 0
}

// shouldRetryProbe reports whether a failed negotiation is worth repeating with more time for the server/discover
// probe. The server must have rejected initialize, and one of two things must have happened. Either the probe timed
// out, or the probe failed without a JSON-RPC error and the rejection of initialize demands 2026-07-28. Such a server
// probably supports only that revision, and its response to the probe was slow, lost or replaced by a proxy.
func (t *transport) shouldRetryProbe() bool {
	if t.probeFault == nil || t.initFault == nil || t.initFault.Server == nil || t.probeFault.Status == http.StatusUnauthorized {
		return false
	}
	return t.probeFault.Class == ClassTimeout || (t.probeFault.Server == nil && t.initFault.Server.asksForModern())
}

// probeProvedNothing reports whether the server/discover probe got a response that an outage or a proxy could explain,
// such as a 503, a 404 or a web page. The server may then support 2026-07-28 although initialize has succeeded.
//
// An older server rejects the probe with a JSON-RPC error or a 400, or ignores it. An outage can cause silence too, but
// probing a silent server again would delay each of its sessions.
func (t *transport) probeProvedNothing() bool {
	fault := t.probeFault
	switch {
	case fault == nil, fault.Class == ClassTimeout, fault.Status == http.StatusBadRequest:
		return false
	case fault.Server == nil:
		return true
	default:
		return !fault.Server.isStandard()
	}
}

// bestFault returns the fault to report for a failed negotiation, which is normally the fault of initialize. It returns
// the fault of the server/discover probe instead if the probe got a 401 or an error that 2026-07-28 defines, or if
// [transport.shouldRetryProbe] is true.
func (t *transport) bestFault() *Fault {
	if t.shouldRetryProbe() {
		return t.probeFault
	}
	if t.probeFault == nil {
		return t.initFault
	}
	if t.probeFault.Server != nil && t.probeFault.Server.modernCode() != 0 {
		return t.probeFault // a 2026-07-28 error, which also explains why initialize failed
	}
	if t.probeFault.Status == http.StatusUnauthorized {
		return t.probeFault // initialize may have failed only because a 2026-07-28 server lacks it
	}
	return t.initFault
}

// wireError converts a fault to the JSON-RPC error that go-sdk sees. go-sdk falls back to initialize after any error
// that 2026-07-28 does not define, so a fault without a JSON-RPC error is presented as "method not found". The error
// codes of that revision's draft are translated to the final ones.
func wireError(fault *Fault) *jsonrpc.Error {
	rpcErr := fault.Server
	if rpcErr == nil {
		return &jsonrpc.Error{Code: codeMethodNotFound, Message: fault.Error()}
	}
	return &jsonrpc.Error{Code: cmp.Or(rpcErr.modernCode(), rpcErr.Code), Message: rpcErr.Message, Data: rpcErr.Data}
}
