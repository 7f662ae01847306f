package mcpwire

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/a2abridge"
)

// peer is the transport to an A2A agent. It presents the agent as a server of revision 2026-07-28 with one tool and
// the tasks extension, so that everything above it treats the agent like any other server.
type peer struct {
	*wire
	// endpoint is the URL and A2A protocol variant to which requests are sent. It was chosen from the latest valid
	// agent card.
	endpoint atomic.Pointer[a2abridge.Endpoint]
	// answered records which of the agent's questions have been answered. A task may still show a question after its
	// answer was sent, and if the agent keeps no message history, nothing else would prevent a second answer.
	answered taskTable
}

var peerHeader = []headerField{{Name: fieldAccept, Value: mediaJSON + ", application/a2a+json"}}

// connectPeer reads an agent's card and returns a session with the agent.
func connectPeer(ctx context.Context, o Options, target *url.URL, credential string) (*Session, error) {
	// An MCP server may ask for input only if the client has declared that capability. A2A has no such declaration, so
	// any agent may ask.
	o.Elicits = true
	p := &peer{wire: newWire(o, target)}
	if _, fault := p.Exchange(ctx, &Message{Method: methodListTools, Credential: credential}); fault != nil {
		p.Close()
		return nil, connectError(&o, fault)
	}
	return &Session{
		options:    &o,
		exchanger:  p,
		wire:       p.wire,
		version:    "A2A " + p.endpoint.Load().Version(),
		modern:     true,
		tools:      true,
		tasks:      true,
		listing:    make(chan struct{}, 1),
		watchTried: newCancellable(context.Background()),
	}, nil
}

// Exchange implements [Exchanger].
func (p *peer) Exchange(ctx context.Context, m *Message) (Reply, *Fault) {
	return p.repeatIfBroken(ctx, m, func() (Reply, *Fault) { return p.translate(ctx, m) })
}

// translate sends the A2A requests that correspond to the MCP request m.
func (p *peer) translate(ctx context.Context, m *Message) (Reply, *Fault) {
	if m.Method == methodListTools {
		return p.listTools(ctx, m.Credential)
	}
	x := &peerExchange{peer: p, message: m, endpoint: *p.endpoint.Load()}
	var result []byte
	var fault *Fault
	switch m.Method {
	case methodCallTool:
		result, fault = x.start(ctx)
	case methodTaskGet:
		result, fault = x.poll(ctx)
	case methodTaskCancel:
		_, fault = x.send(ctx, x.endpoint.Cancel(m.Name))
	default:
		fault = p.unsupportedByPeer()
	}
	if result == nil {
		return Reply{}, fault
	}
	return x.redactor.reply(m.Method, Reply{Result: result}), fault
}

// Notify implements [Exchanger]. A2A has no notifications.
func (p *peer) Notify(context.Context, *Message) *Fault { return p.unsupportedByPeer() }

// Listen implements [Exchanger]. A2A has no notifications.
func (p *peer) Listen(context.Context, *Message, Listener) *Fault { return p.unsupportedByPeer() }

// Lost implements [Exchanger]. A2A has no session to lose.
func (p *peer) Lost() context.Context { return context.Background() }

// Close implements [Exchanger].
func (p *peer) Close() { p.close() }

func (p *peer) unsupportedByPeer() *Fault {
	return p.fault(ClassUnsent, failure.KindMcpProtocolError, "is an A2A agent, which cannot be sent this request", false, errors.ErrUnsupported)
}

// listTools reads the agent card, stores the endpoint to use, and returns the agent's one tool as a tools/list reply.
//
// It first looks for the card under the agent's URL. If there is none, it tries the card at the root of the host, but
// accepts that only if it lists the agent's URL as one of its interfaces. Otherwise a mistyped path would silently
// reach a different agent on the same host.
func (p *peer) listTools(ctx context.Context, credential string) (Reply, *Fault) {
	x := &peerExchange{peer: p, message: &Message{Credential: credential}}
	own := a2abridge.CardURL(p.target)
	shared := a2abridge.OriginCardURL(p.target)
	card, fault := x.readCard(ctx, own)
	if fault != nil && (fault.Status == http.StatusNotFound || fault.Status == http.StatusMethodNotAllowed) {
		if own.Path != shared.Path {
			card, _ = x.readCard(ctx, shared)
		}
		if endpoint, listed := card.EndpointAt(p.target); listed {
			card.Endpoints[0] = endpoint
			fault = nil
		} else {
			status := strings.TrimSuffix(fault.Error(), ": "+fault.bodyExcerpt)
			fault.failure = failure.New(fault.kind(), status+" for its agent card, "+excerpt(secretname.Path(own)), fault.failure)
		}
	}
	if fault != nil {
		return Reply{}, fault
	}
	p.endpoint.Store(&card.Endpoints[0])
	return Reply{Result: x.redactor.result(methodListTools, card.Tools)}, nil
}

// peerExchange holds the state of one MCP request while it is translated into one or more A2A requests.
type peerExchange struct {
	*peer
	message  *Message
	endpoint a2abridge.Endpoint
	// redactor removes the credentials that the A2A requests so far have carried from the agent's responses.
	redactor redactor
}

func (x *peerExchange) readCard(ctx context.Context, at *url.URL) (a2abridge.Card, *Fault) {
	raw, fault := x.send(ctx, a2abridge.Request{HTTPMethod: http.MethodGet, URL: at})
	if fault != nil {
		return a2abridge.Card{}, fault
	}
	card, err := a2abridge.ParseCard(raw, x.target)
	if err != nil {
		fault = x.malformed("has an agent card that "+excerpt(x.redactor.message(err.Error())), nil)
		if errors.Is(err, a2abridge.ErrOtherOrigin) {
			fault = fault.withAdvice("; correct the card or the peer's url")
		}
		return card, fault
	}
	return card, nil
}

// withContext reports whether a result should include the A2A context ID, with which a later call can continue the same
// conversation with the agent. It is false for a call that the gateway relays, because an MCP client has no
// conversation in which to use the ID.
func (x *peerExchange) withContext() bool { return !x.message.Call.call.GetVerbatim() }

// start translates a call of the agent's tool into an A2A message that carries the "task" argument. It returns the
// agent's response as a tools/call result, which may be an unfinished task.
func (x *peerExchange) start(ctx context.Context) ([]byte, *Fault) {
	task := rawjson.Text(x.message.Call.arguments, "task")
	if x.message.Name != toolcall.PeerTool || task == "" {
		return nil, x.fault(ClassUnsent, failure.KindInvalidArguments, `was not called: its only tool is "ask", which requires the argument "task"`, false, nil)
	}
	key := cmp.Or(x.message.Call.call.GetIdempotencyKey(), rand.Text())
	response, fault := x.send(ctx, x.endpoint.Start(key, toolcall.ContextOf(x.message.Call.arguments), task))
	if fault != nil {
		return nil, fault
	}
	result, err := a2abridge.CallResult(x.endpoint.UpgradeStarted(response), x.withContext())
	if err != nil {
		return nil, x.malformed(err.Error(), nil)
	}
	return result, nil
}

// poll fetches an A2A task and returns its state as a tasks/get result. If the agent is waiting for an answer to a
// question, poll sends the user's answer if the call carries one, and otherwise returns the question as a request for
// input. If the user declined, or the caller cannot wait for a user, poll cancels the task.
func (x *peerExchange) poll(ctx context.Context) ([]byte, *Fault) {
	response, fault := x.send(ctx, x.endpoint.Get(x.message.Name))
	if fault != nil {
		return nil, fault
	}
	task := x.endpoint.Upgrade(response)
	call := x.message.Call.call
	question, open := task.Question()
	if !open || x.answered.isAnswered(x.message.Name, question.Key) || question.Received(call.GetIdempotencyKey()) {
		return task.Status(x.withContext()), nil
	}
	switch given, accepted := question.Response(call.GetInputResponse().GetResponses()); {
	case accepted:
		return x.answer(ctx, task, question)
	case given:
		return x.abandon(ctx, question, "the user declined")
	case !call.GetDetach() && !call.GetRelayInput():
		return x.abandon(ctx, question, "this call cannot wait for the user")
	default:
		return question.Ask(), nil
	}
}

// answer sends the user's answer to the agent's question, and returns the task's state as a tasks/get result. If the
// agent rejects the answer and still waits for one, answer cancels the task, unless the question was a request for
// authorization.
func (x *peerExchange) answer(ctx context.Context, task a2abridge.Task, question a2abridge.Question) ([]byte, *Fault) {
	call := x.message.Call.call
	_, rejection := x.send(ctx, x.endpoint.Answer(question, call.GetIdempotencyKey(), call.GetInputResponse().GetResponses()))
	switch {
	case rejection != nil && !rejectsAnswer(rejection):
		return nil, rejection
	case rejection == nil, question.Authorization:
		// The question counts as answered. That includes a rejected answer to a request for authorization: the agent
		// may notice by itself that the user has authorized it, and need not accept a message about that.
		x.answered.markAnswered(x.message.Name, question.Key)
		return task.Status(x.withContext()), nil
	}
	current, fault := x.send(ctx, x.endpoint.Get(x.message.Name))
	if fault != nil {
		return nil, fault
	}
	task = x.endpoint.Upgrade(current)
	if open, _ := task.Question(); open.Key != question.Key { // the task has continued without the answer
		return task.Status(x.withContext()), nil
	}
	return x.abandon(ctx, question, "the answer was rejected ("+rejection.Error()+")")
}

// rejectsAnswer reports whether the agent has definitely rejected the user's answer, so that neither a retry nor
// another token would help.
func rejectsAnswer(fault *Fault) bool {
	forbidden := fault.Status == http.StatusForbidden && fault.tokenStatus == 0
	return forbidden || rejectsTaskRequest(fault)
}

// abandon cancels a task whose question gets no answer, and returns a result that quotes the question.
func (x *peerExchange) abandon(ctx context.Context, question a2abridge.Question, why string) ([]byte, *Fault) {
	_, _ = x.send(ctx, x.endpoint.Cancel(x.message.Name)) // the task cannot continue either way
	return question.Unanswered(why), nil
}

// send makes one A2A request and returns its result, which is valid JSON.
func (x *peerExchange) send(ctx context.Context, request a2abridge.Request) ([]byte, *Fault) {
	exchange := x.begin(ctx)
	defer exchange.finish()
	exchange.transport = x.calls
	exchange.sendBy = x.message.Call.sendBy
	exchange.fence = x.message.Call.fence
	result, fault := x.sendAndRead(exchange, request)
	x.redactor = exchange.redactor()
	if fault == nil && !rawjson.Valid(result) {
		fault = x.malformed("responded with invalid JSON", nil)
	}
	return result, exchange.redactFault(fault)
}

func (x *peerExchange) sendAndRead(exchange *httpExchange, request a2abridge.Request) ([]byte, *Fault) {
	id := int64(0)
	body := request.Body
	if request.Method != "" {
		id = x.ids.Add(1)
		body = (&Message{Method: request.Method, Params: body}).encode(id)
	}
	response, fault := exchange.send(request.HTTPMethod, request.URL, x.header(body != nil), body, x.message.Credential)
	if fault != nil {
		return nil, fault
	}
	if response.StatusCode < 200 || response.StatusCode > 299 {
		return nil, exchange.httpFault(response, id)
	}
	defer response.Body.Close() //nolint:errcheck // nothing was written to it
	body, fault = exchange.withIdleTimeout(response.Body).readAll(response.ContentLength)
	if fault != nil || id == 0 {
		return bytes.TrimPrefix(body, byteOrderMark), fault
	}
	reply, fault := exchange.parseJSONReply(body, id, func(*inbound) {})
	return reply.Result, fault
}

func (x *peerExchange) header(hasBody bool) header {
	h := header{common: peerHeader, own: []headerField{{Name: "A2a-Version", Value: x.endpoint.Version()}}}
	if hasBody {
		h.own = append(h.own, headerField{Name: fieldContentType, Value: mediaJSON})
	}
	call := x.message.Call.call
	for _, field := range []headerField{{Name: "Traceparent", Value: call.GetTraceParent()}, {Name: "Tracestate", Value: call.GetTraceState()}} {
		if field.Value != "" && fitsField(field.Value) {
			h.own = append(h.own, field)
		}
	}
	return h
}
