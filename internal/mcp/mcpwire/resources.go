package mcpwire

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/resourcetools"
	"github.com/psych-systems/psych-go/messages"
)

// callResources sends one round of a call to one of the tools through which a model lists and reads a server's
// resources; see [toolcall.ForResources]. The server has no such tools, so the call becomes resource requests such as
// resources/read. They take the same path as tools/call, so the lease check, the size limit, progress and requests for
// input apply to them too.
func (s *Session) callResources(ctx context.Context, call *messages.CallTool, arguments []byte, answer *messages.InputResponse) (*messages.ToolResult, error) {
	if call.GetTool() == toolcall.ListResources {
		return s.listResources(ctx, call, arguments)
	}
	uri := rawjson.Text(arguments, "uri")
	if uri == "" {
		return nil, s.options.fault(ClassUnsent, failure.KindInvalidArguments, "was not called: uri must be a string and not empty", false, nil)
	}
	m := s.resourceMessage(ctx, call, resourcetools.MethodRead, resourcetools.ReadParams(uri))
	m.Name = uri
	m.Call.answer = answer
	m.Call.sendBy = roundSendBy(call, answer)
	reply, held, fault := s.request(ctx, call, m)
	switch {
	case held != nil:
		return &messages.ToolResult{Task: held}, nil
	case fault != nil:
		return nil, s.resourceFault(fault)
	}
	return reply.annotate(s.readResult(ctx, call, reply.Result, call.GetVerbatim()))
}

// exchangeCall sends the request of a call and returns its reply. If the request is resources/read, it converts the
// reply to a tool result. The conversion happens this early because the request may be held open for user input (see
// [heldCall]), and the code that later collects a held reply expects a tool result.
func (s *Session) exchangeCall(ctx context.Context, m *Message) (Reply, *Fault) {
	reply, fault := s.exchanger.Exchange(ctx, m)
	if fault != nil || m.Method != resourcetools.MethodRead {
		return reply, fault
	}
	result, err := resourcetools.ReadResult(reply.Result)
	if err != nil {
		return Reply{}, s.options.malformed("returned a malformed resource", err)
	}
	reply.Result = result
	return reply, nil
}

func (s *Session) listResources(ctx context.Context, call *messages.CallTool, arguments []byte) (*messages.ToolResult, error) {
	result, err := resourcetools.List(arguments, func(method string, params []byte) ([]byte, error) {
		reply, fault := s.exchanger.Exchange(ctx, s.resourceMessage(ctx, call, method, params))
		if fault != nil && isMethodNotFound(fault) {
			return nil, errors.Join(resourcetools.ErrUnsupported, fault)
		}
		if fault != nil {
			return nil, fault
		}
		return reply.Result, nil
	})
	if fault, ok := errors.AsType[*Fault](err); ok {
		return nil, s.resourceFault(fault)
	}
	switch {
	case errors.Is(err, resourcetools.ErrCursor):
		return nil, s.options.fault(ClassUnsent, failure.KindInvalidArguments, "was not called: "+err.Error(), false, nil)
	case err != nil:
		return nil, s.options.malformed("returned a malformed list of resources", err)
	}
	return s.readResult(ctx, call, result, call.GetVerbatim())
}

func (s *Session) resourceMessage(ctx context.Context, call *messages.CallTool, method string, params []byte) *Message {
	// Use s.meta and not s.runMeta, which may declare the tasks extension. That extension applies only to tools/call.
	meta := s.meta
	if s.modern && call.GetVerbatim() && !call.GetRelayInput() {
		meta = s.options.requestMeta(s.version, false)
	}
	return &Message{Method: method, Credential: call.GetTarget().GetCredential(), Call: callParams{
		meta:      meta,
		call:      call,
		arguments: params,
		bare:      true,
		sendBy:    call.GetSendByUnixMs(),
		recorder:  toolcall.RecorderOf(ctx),
		revision:  s.version,
	}}
}

func isMethodNotFound(fault *Fault) bool {
	return fault.Server != nil && fault.Server.Code == codeMethodNotFound
}

// resourceFault returns the fault to report for a failed resource request. "Method not found" becomes a tool error
// which says that the server does not offer resources. Other faults are passed through [Session.callFault].
func (s *Session) resourceFault(fault *Fault) *Fault {
	if isMethodNotFound(fault) {
		return s.options.fault(ClassRefused, failure.KindMcpToolError, "does not offer resources", false, nil)
	}
	return s.callFault(fault)
}
