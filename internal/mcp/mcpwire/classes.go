package mcpwire

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/narrow"
)

// A Run decides by a tool's class whether a call needs approval, and takes that class from a cached list. If the server has
// restarted since, a tool that was read-only may now be destructive, and the call itself may be the first request to find the
// session lost. So a call names the class that was checked, and is sent only in a session whose own list agrees.

// listedClasses holds the classes in the latest tool list. It is immutable.
type listedClasses struct {
	// label is that of the Streamable HTTP session that sent the list. It is "" for the other transports, which never
	// replace their session.
	label string
	// byName is [toolList.classes].
	byName map[string]narrow.Class
}

// noteUnchangedClasses records that the session with the given label has sent the same list as before.
func (s *Session) noteUnchangedClasses(label string) {
	if last := s.classes.Load(); last != nil && last.label != label {
		s.classes.CompareAndSwap(last, &listedClasses{label: label, byName: last.byName})
	}
}

// checkClass returns a fault if the tool call m must not be sent in the session with the given label, because the tool is
// more dangerous there than the caller has assumed. It lists the tools if that session has not done so yet.
func (s *Session) checkClass(ctx context.Context, m *Message, label string) *Fault {
	checked := narrow.Class(m.Call.call.GetCheckedClass())
	hasStarted := m.Call.answer != nil
	if checked == "" || checked == narrow.Destructive || hasStarted {
		return nil
	}
	if !s.hasListed(label) {
		if fault := s.listBeforeCall(ctx, m.Credential, label); fault != nil {
			return fault
		}
		if denied := s.options.recheck(ctx, m); denied != nil { // the listing may have been slow
			return denied
		}
	}
	listed := cmp.Or(s.classes.Load(), &listedClasses{})
	current, isWrite := listed.byName[m.Name]
	if !isWrite || current == checked {
		return nil
	}
	// The server is healthy, so the fault has a kind that no circuit breaker counts.
	predicate := fmt.Sprintf("has changed the tool %q from %s to %s, so the call was not sent; call it again if you still need it",
		excerpt(m.Name), checked, current)
	return s.options.fault(ClassUnsent, failure.KindCancelled, predicate, false, nil)
}

func (s *Session) hasListed(label string) bool {
	listed := s.classes.Load()
	return listed != nil && listed.label == label
}

// listBeforeCall lists the tools, unless another request does so first in the session with the given label. Its fault is that
// of a call that was not sent. A malformed list is no fault, because the catalog then keeps the previous list too.
func (s *Session) listBeforeCall(ctx context.Context, credential, label string) *Fault {
	select {
	case s.listing <- struct{}{}:
		defer func() { <-s.listing }()
	case <-ctx.Done():
		return s.options.contextFault(context.Cause(ctx), false)
	}
	if s.hasListed(label) {
		return nil
	}
	last := cmp.Or(s.lastList.Load(), &acceptedList{})
	_, fault := s.list(ctx, credential, last.etag)
	if fault == nil || errors.Is(fault, toolcall.ErrMalformedList) {
		return nil
	}
	unsent := *fault
	unsent.sent = false
	unsent.Server = nil // that error is no response to the call
	return &unsent
}
