package mcpwire

import (
	"context"

	"github.com/psych-systems/psych-go/failure"
)

// Exchanger is the transport to one server. Its methods are safe for concurrent use, and a failure of one call
// does not affect others.
type Exchanger interface {
	// Exchange sends a request and returns its reply or a fault. If ctx is cancelled, the MCP transports also try to
	// cancel the request at the server.
	Exchange(ctx context.Context, m *Message) (Reply, *Fault)
	// Notify sends a notification.
	Notify(ctx context.Context, m *Message) *Fault
	// Listen opens the stream on which the server sends notifications, passes them to l, and returns when the stream
	// ends. m is the subscriptions/listen request; before 2026-07-28 it holds only the credential's name.
	Listen(ctx context.Context, m *Message, l Listener) *Fault
	// Lost returns a context that is done when the connection is permanently lost.
	Lost() context.Context
	// Close cancels all exchanges and waits for background work.
	Close()
}

// Reply is the successful response to a JSON-RPC request.
type Reply struct {
	// Result is the raw result member of the reply, and belongs to the caller. Decoding has checked only its overall
	// structure and nesting depth, so a caller that needs valid JSON must validate it.
	Result []byte
	// session is the response's Mcp-Session-Id.
	session string
	// label is that of the Streamable HTTP session in which the request was sent, or "".
	label string
	// fileRedacted means that redaction has altered or withheld a file in Result.
	fileRedacted bool
}

// Listener receives the events of a notification stream.
type Listener struct {
	// Opened is called when the server has opened the stream.
	Opened func()
	// Notified is called for each notification, possibly before Opened. It must not retain params. Returning
	// false closes the stream.
	Notified func(method string, params []byte) bool
}

// outcome holds the server's response to one request: a reply or a fault. Both are nil if no response has been found
// yet.
type outcome struct {
	reply *Reply
	fault *Fault
	// nonRPCError is true if a message had an error member that is not a valid JSON-RPC error, such as "error":
	// "failed".
	nonRPCError bool
}

func (f *outcome) done() bool { return f.reply != nil || f.fault != nil }

// findReply searches the JSON-RPC messages in text, which is a response body or the data of one event, for the response
// to the request id. It passes the server's own requests and notifications to handle. The result in the returned reply
// is a slice of text, not a copy.
func (x *httpExchange) findReply(text []byte, id int64, handle func(*inbound)) (outcome, error) {
	var f outcome
	err := decodeEvent(text, func(m *inbound) {
		switch {
		case f.done():
		case m.method != "":
			handle(m)
		case m.nonRPCError:
			f.nonRPCError = true
		case !m.isReply() || (m.hasID() && !m.respondsTo(id)):
		case m.fault != nil:
			// The error has this request's ID or none. One without an ID belongs to this request too, since an HTTP
			// exchange carries only one. But it may come from a gateway whose backend died during the call, so the
			// request counts as possibly executed unless the error code rules that out.
			f.fault = x.rpcFault(m.fault)
			f.fault.sent = !m.hasID() && !m.fault.isStandard()
		case m.hasID():
			f.reply = &Reply{Result: m.result}
		}
	})
	return f, err
}

// rpcFault converts a JSON-RPC error to a fault. It redacts credentials, which a server may echo.
func (x *httpExchange) rpcFault(e *ServerError) *Fault {
	x.redactor().serverError(e)
	return x.wire.rpcFault(e.omitting(x.call))
}

// redactFault removes credentials from the message of fault, which may be nil.
func (x *httpExchange) redactFault(fault *Fault) *Fault {
	if fault == nil {
		return nil
	}
	message := fault.Error()
	if clean := x.redactor().message(message); clean != message {
		fault.failure = failure.New(fault.kind(), clean, fault.failure.Unwrap())
	}
	return fault
}
