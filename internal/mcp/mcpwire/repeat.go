package mcpwire

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/mcp/resourcetools"
)

const (
	// maxRepeats limits how often a request is sent again because its response broke off.
	maxRepeats = 2
	// repeatDelay is the wait before the last repeat. The first one is immediate, because usually only one connection
	// has failed.
	repeatDelay = 250 * time.Millisecond
)

// changesNothing reports whether the server may receive m twice without any effect on its data.
//
// tools/call never qualifies, whatever the tool's annotations say: the connection decides that. A request that carries
// a user's input does not either, because the server may accept that input only once. tasks/result is missing because
// the task's next poll repeats it.
func (m *Message) changesNothing() bool {
	switch m.Method {
	case methodDiscover, methodInitialize, methodListTools, methodTaskGet,
		resourcetools.MethodList, resourcetools.MethodListTemplates, resourcetools.MethodRead:
		return m.Call.answer == nil
	default:
		return false
	}
}

// repeatIfBroken calls send, which must send m as a new request with a new ID. If the connection breaks before the
// response is complete and m changes nothing, it calls send again, as revision 2026-07-28 requires ("Streamable HTTP").
// It returns the result of the last attempt.
func (w *wire) repeatIfBroken(ctx context.Context, m *Message, send func() (Reply, *Fault)) (Reply, *Fault) {
	for repeats := 0; ; repeats++ {
		reply, fault := send()
		if fault == nil || fault.Class != ClassBroken || !m.changesNothing() || repeats == maxRepeats {
			return reply, fault
		}
		if repeats > 0 && backoff.Sleep(ctx, repeatDelay) != nil {
			return reply, fault
		}
		if denied := w.recheck(ctx, m); denied != nil {
			return Reply{}, denied
		}
		w.Logger.Debug("repeating a request whose response broke off", zap.String("server", w.Server), zap.String("method", m.Method))
	}
}

// recheck calls Options.Recheck for a request that is about to be sent again. It skips the requests that negotiate a session,
// because the caller has not checked those either. It also skips a call's later rounds, because the outcome of a write that is
// abandoned there would be unknown.
func (o *Options) recheck(ctx context.Context, m *Message) *Fault {
	negotiates := m.Method == methodDiscover || m.Method == methodInitialize
	if o.Recheck == nil || negotiates || isLaterRound(m.Call.call, m.Call.answer) {
		return nil
	}
	err := o.Recheck(ctx, m.Call.call)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return o.contextFault(context.Cause(ctx), false)
	default:
		return o.credentialFault(err)
	}
}
