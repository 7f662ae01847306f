package connection

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// A conversation's session outlives its Runs, and those may execute in any process. No message reports that the last one
// has finished, or that the conversation was deleted. So each sweep reads from the store whether the session is still needed.

func (s *slot) isOfConversation() bool {
	_, ok := toolcall.AsConversationSession(s.name)
	return ok
}

// isNeededByConversation reports whether an unfinished Run may use the slot's session as that of its conversation. If a
// request has arrived since the latest check started, that check may have missed its Run.
func (s *slot) isNeededByConversation() bool {
	return s.isOfConversation() && (s.need == toolcall.SessionInUse || !s.used.Before(s.checked))
}

// onChecked records the states of conversations' sessions, by name, from a check that started at the given time.
func (m *machine) onChecked(states map[string]toolcall.SessionState, at time.Time) {
	for name, state := range states {
		if s, known := m.slots[name]; known && !at.Before(s.checked) {
			s.need = state
			s.checked = at
		}
	}
}

// spares returns the open sessions that may be closed to free a process, sorted by name. Those are the sessions of
// conversations without an unfinished Run. If the connection has only the shared session, the pool closes the whole
// connection instead. Otherwise the shared session is spare too. It skips the sessions in held.
func (m *machine) spares(held map[string]bool) (found []toolcall.SpareProcess) {
	for _, name := range slices.Sorted(maps.Keys(m.slots)) {
		s := m.slots[name]
		unneeded := s.isOfConversation() && !s.isNeededByConversation()
		if name == "" {
			unneeded = m.hasPrivateSession()
		}
		if unneeded && s.state == stateReady && !held[name] && !m.hasCalls(name) {
			found = append(found, toolcall.SpareProcess{Session: name, LastUsed: s.used})
		}
	}
	return found
}

// conversationCheck reads the states of some sessions of conversations.
type conversationCheck struct {
	dialer Dialer
	// states has an entry for the name of each session. at is when the check started.
	states map[string]toolcall.SessionState
	at     time.Time
}

// newConversationCheck prepares a check of those of the named sessions that belong to conversations.
func (c *connection) newConversationCheck(names []string) conversationCheck {
	check := conversationCheck{dialer: c.deps.Dialer, states: map[string]toolcall.SessionState{}, at: time.Now()}
	for _, name := range names {
		if _, ok := toolcall.AsConversationSession(name); ok {
			check.states[name] = toolcall.SessionInUse
		}
	}
	return check
}

// run fills in the states. It blocks, so it must be called on a worker.
func (k conversationCheck) run(ctx context.Context) {
	for name := range k.states {
		session, _ := toolcall.AsConversationSession(name)
		k.states[name] = k.dialer.SessionState(ctx, session)
	}
}

// spares is like [machine.spares], and skips the sessions that have a task or are listing their tools.
func (c *connection) spares() []toolcall.SpareProcess {
	held := c.retained.sessionsWithTasks()
	for name, s := range c.slots {
		if s.holder.listing.Load() > 0 {
			held[name] = true
		}
	}
	return c.machine.spares(held)
}

// reportProcesses sends the pool a report about a stdio server's processes, unless it equals the previous one.
func (c *connection) reportProcesses(ctx actor.Context) {
	if c.key.GetTransport() != string(messages.TransportStdio) {
		return
	}
	report := toolcall.Processes{Connection: c.id, Spare: c.spares()}
	for _, s := range c.machine.slots {
		if s.state == stateReady {
			report.Running++
		}
	}
	previous := c.status.processes
	if previous != nil && previous.Running == report.Running && slices.Equal(previous.Spare, report.Spare) {
		return
	}
	c.status.processes = &report
	ctx.Send(ctx.Parent(), report)
}

// spareChecked is the message with which a worker completes [connection.stopSpare].
type spareChecked struct {
	spare toolcall.SpareProcess
	check conversationCheck
}

// stopSpare handles the pool's request to stop a process. The conversation may have got a new Run since the last sweep,
// which has not sent a request yet. So stopSpare first checks the session again.
func (c *connection) stopSpare(spare toolcall.SpareProcess) {
	check := c.newConversationCheck([]string{spare.Session})
	async.Go(c.work, time.Minute,
		func(ctx context.Context) (struct{}, error) {
			check.run(ctx)
			return struct{}{}, nil
		},
		func(struct{}, error) any { return spareChecked{spare, check} })
}

func (c *connection) onSpareChecked(ctx actor.Context, result spareChecked) {
	c.machine.onChecked(result.check.states, result.check.at)
	var effects []effect
	if slices.Contains(c.spares(), result.spare) {
		effects = c.machine.becomeClosed(c.machine.slots[result.spare.Session])
	}
	c.applyAll(ctx, effects)
}
