package mcpwire

import (
	"context"
	"encoding/json"
	"strconv"

	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// MCP method names.
const (
	methodCancelled    = "notifications/cancelled"
	methodInitialize   = "initialize"
	methodInitialized  = "notifications/initialized"
	methodDiscover     = "server/discover"
	methodListen       = "subscriptions/listen"
	methodAcknowledged = "notifications/subscriptions/acknowledged"
	methodListChanged  = "notifications/tools/list_changed"
	methodCallTool     = "tools/call"
	methodListTools    = "tools/list"
	methodPing         = "ping"
)

const (
	// maxPendingResponses limits how many responses to a server's own requests, such as ping, are being sent at the
	// same time. Each needs a goroutine, so if a server floods the client, its further requests get no response.
	maxPendingResponses = 8
	// maxIDLength limits the ID of a server's request, in bytes.
	maxIDLength = 256
)

// handleMessage dispatches a message from the server that is not the awaited reply: a notification or a request.
// Progress and elicitation requests go to the call that they belong to, and a tool list change goes to the listener.
// Other notifications are dropped. Before 2026-07-28, any other request gets a default response, so that the server
// does not wait forever. origin is the held call on whose response stream m arrived, or nil.
func (s *streamable) handleMessage(x *httpExchange, m *inbound, agreed *negotiated, credential string, origin *heldCall) {
	respond := func(ctx context.Context, body []byte) *Fault {
		return s.post(ctx, agreed, &Message{Credential: credential}, body)
	}
	if s.inbox.deliver(m, origin, respond, x.redactor) {
		return
	}
	if !m.isRequest() {
		s.changed.notify(m.method, nil)
		return
	}
	if agreed == nil || agreed.modern {
		return
	}
	s.respondByDefault(m, respond)
}

// oversizedResponse finds the ID of a message that was too large to read, so that the request that waits for it can
// fail immediately. start and end are the message's first and last bytes; servers put the ID before or after the large
// result.
//
// If either part has a method member, the message is a request or notification from the server, and the returned
// message has no ID. The server numbers its requests independently, so its ID could equal that of one of ours.
func oversizedResponse(start, end []byte) *inbound {
	m := &inbound{}
	response := true
	visit := func(name, value []byte) {
		if string(name) == "id" && !m.hasID() {
			m.id = value
		}
		response = response && string(name) != "method"
	}
	_ = rawjson.EachMember(start, visit) // it fails where start ends
	rawjson.EachLastMember(end, visit)
	if !response {
		m.id = nil
	}
	return m
}

// respondByDefault sends the [defaultResponse] to the server's request m in the background. It sends nothing if
// maxPendingResponses responses are already in flight.
func (w *wire) respondByDefault(m *inbound, respond responder) {
	body := defaultResponse(m)
	if body == nil {
		return
	}
	if w.responding.Add(1) > maxPendingResponses {
		w.responding.Add(-1)
		return
	}
	started := w.sendBestEffort("answer", func(ctx context.Context) *Fault {
		defer w.responding.Add(-1)
		return respond(ctx, body)
	})
	if !started {
		w.responding.Add(-1)
	}
}

// defaultResponse returns the response to a server's request: success for ping and an error for anything else.
// It returns nil if the ID is invalid.
func defaultResponse(m *inbound) []byte {
	if len(m.id) > maxIDLength || !json.Valid(m.id) {
		return nil
	}
	b := append([]byte(`{"jsonrpc":"2.0","id":`), m.id...)
	if m.method == methodPing {
		return append(b, `,"result":{}}`...)
	}
	if m.method == elicitation.Method {
		return append(b, `,"error":{"code":-32601,"message":"elicitation is disabled, or the request is invalid or cannot be matched to one tool call; `+
			`send it on the call's response stream, or configure this server with session: run"}}`...)
	}
	return append(b, `,"error":{"code":-32601,"message":"method not supported by this client"}}`...)
}

// notifyCancelled tells the server, with notifications/cancelled, that the client has stopped waiting for the request
// id. It does so in the background, and only if fault is a timeout or a cancellation. Since 2026-07-28 it sends
// nothing, because closing the response has the same effect.
func (s *streamable) notifyCancelled(fault *Fault, agreed *negotiated, id int64, credential string) {
	if agreed == nil || agreed.modern || !fault.isAbandoned() {
		return
	}
	m := cancellation(id, credential)
	s.sendBestEffort("cancellation", func(ctx context.Context) *Fault {
		return s.post(ctx, agreed, m, m.encode(0))
	})
}

func cancellation(id int64, credential string) *Message {
	params := append([]byte(`{"requestId":`), strconv.FormatInt(id, 10)...)
	params = append(params, `,"reason":"the caller stopped waiting"}`...)
	return &Message{Method: methodCancelled, Params: params, Credential: credential}
}
