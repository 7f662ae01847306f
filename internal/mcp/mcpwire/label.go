package mcpwire

import (
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// Label returns a random name of the server's current session, which changes when that session is replaced. Unlike the
// session's ID, it is no secret. It is "" for a Streamable HTTP server without sessions. Label does not block.
func (s *Session) Label() string {
	if stream, ok := s.exchanger.(*streamable); ok {
		return stream.agreed.Load().sessionLabel()
	}
	return s.label
}

// sessionLabel returns the label of the session. a is nil during negotiation.
func (a *negotiated) sessionLabel() string {
	if a == nil {
		return ""
	}
	return a.label
}

// checkSession returns a fault if call, which may be nil, requires another session than the one with the given label.
// The server is healthy then, so the fault has a kind that no circuit breaker counts.
func (o *Options) checkSession(call *messages.CallTool, label string) *Fault {
	required := call.GetRequiredSession()
	if required == "" || label == "" || label == required {
		return nil
	}
	cause := toolcall.SessionReplacedError{Label: label}
	return o.fault(ClassUnsent, failure.KindCancelled, "has lost the session that the call requires", false, cause)
}
