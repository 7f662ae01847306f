package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/core/wakeup"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// hintedMachine has three slots, two of them for one tenant.
type hintedMachine struct {
	*machine
	current conditions
}

func newHintedMachine(serves bool) *hintedMachine {
	now := time.Now()
	m := &hintedMachine{newMachine(settings{
		durable: true, maxRuns: 3, maxPerTenant: 2, lease: time.Minute,
		preferred: func(id string) bool { return id != "elsewhere" },
		newHandle: func(string) Handle { return nil }, hasMemory: func(string) bool { return true },
	}), conditions{now: now, term: term{until: now.Add(time.Minute)}}}
	if serves {
		m.send(serve{1}, tick{}, orphansListed{})
	}
	return m
}

// send returns "inspect ID" and "announce ID" for the effects of those kinds.
func (m *hintedMachine) send(events ...any) (effects []string) {
	m.effects = nil
	for _, event := range events {
		m.step(event, m.current)
	}
	for _, effect := range m.effects {
		switch e := effect.(type) {
		case inspect:
			effects = append(effects, "inspect "+e.id)
		case announce:
			effects = append(effects, "announce "+e.RunID)
		}
	}
	return effects
}

func claimable(id, tenant string) hinted {
	return hinted{wakeup.Hint{RunID: id, Tenant: tenant, Kind: wakeup.Claimable}, true}
}

// found is the result of inspecting an unowned Run.
func (m *hintedMachine) found(id, tenant string, status journal.Status) inspected {
	drive := run.Drive{RunID: id, Scope: messages.Scope{Tenant: tenant}, Log: make([]journal.Record, 1)}
	return inspected{id: id, attempt: m.runs[id].attempt, snapshot: snapshot{standing: journal.Standing{Status: status}, drive: drive}}
}

func wantEffects(t *testing.T, when string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: effects are %q, want %q", when, got, want)
	}
}

func TestHint_ObeysTheConditionsOfAClaim(t *testing.T) {
	m := newHintedMachine(true)
	wantEffects(t, "for another node's Run", m.send(claimable("elsewhere", "a")), "announce elsewhere")
	wantEffects(t, "beyond a tenant's slots", m.send(claimable("a1", "a"), claimable("a2", "a"), claimable("a3", "a")), "inspect a1", "inspect a2", "announce a3")
	wantEffects(t, "beyond all slots", m.send(claimable("b1", "b"), claimable("b2", "b")), "inspect b1", "announce b2")
	m.send(m.found("a1", "a", journal.Status(journal.StateCompleted)))
	wantEffects(t, "while others may be queued", m.send(claimable("c", "c")), "announce c")

	m = newHintedMachine(true)
	m.current.refusal = errSimulated
	wantEffects(t, "while fenced", m.send(claimable("a", "a")), "announce a")
	m.current.refusal, m.current.term = nil, term{}
	wantEffects(t, "without a lease", m.send(claimable("a", "a")), "announce a")
	wantEffects(t, "from another process", m.send(hinted{Hint: claimable("a", "a").Hint}))
}

func TestHint_WithTheWrongTenantExecutesNothing(t *testing.T) {
	m := newHintedMachine(true)
	m.send(claimable("run", "a"))
	if m.send(m.found("run", "b", journal.StatusRunning)); m.slots != 0 || len(m.runs) != 0 {
		t.Errorf("the machine keeps %d slots and %d runs", m.slots, len(m.runs))
	}
}

func TestHint_DuringAnAttemptIsRepeated(t *testing.T) {
	m := newHintedMachine(true)
	wantEffects(t, "twice", m.send(claimable("run", "a"), claimable("run", "a")), "inspect run")
	wantEffects(t, "after an early read", m.send(m.found("run", "a", journal.StatusSuspended)), "inspect run")
	m.send(m.found("run", "a", journal.StatusRunning), claimable("run", "a"))
	wantEffects(t, "after a suspension", m.send(stopped{id: "run", standing: journal.Standing{Status: journal.StatusSuspended}}), "inspect run")
}

func TestHint_LeavesTheRunToACallerThatResumesIt(t *testing.T) {
	m := newHintedMachine(true)
	if m.send(claimable("run", "a"), lookup{id: "run", hold: true}); m.slots != 0 || len(m.runs) != 0 {
		t.Errorf("the machine keeps %d slots and %d runs", m.slots, len(m.runs))
	}

	m = newHintedMachine(false)
	wantEffects(t, "in the grace period", m.send(claimable("resumed", "a"), claimable("left", "a"), lookup{id: "resumed", hold: true}, tick{}))
	m.current.now = m.current.now.Add(callerGrace)
	wantEffects(t, "after it", m.send(tick{}), "announce left")
	wantEffects(t, "before closing", m.send(claimable("last", "a"), drain{}), "announce last")
}

func TestHint_OfAProgramsDecisionDelaysOnlyOtherProcesses(t *testing.T) {
	decided := func(id string) hinted {
		e := claimable(id, id)
		e.MayResume = true
		return e
	}
	m := newHintedMachine(true)
	wantEffects(t, "for a Run of this node", m.send(decided("here")), "inspect here")
	wantEffects(t, "in the grace period", m.send(decided("elsewhere"), tick{}, awaited{"unknown"}))
	wantEffects(t, "for a caller that waits", m.send(awaited{"elsewhere"}), "announce elsewhere")
	wantEffects(t, "for a caller that resumes", m.send(decided("elsewhere"), lookup{id: "elsewhere", hold: true}, awaited{"elsewhere"}))
	m.send(decided("elsewhere"))
	m.current.now = m.current.now.Add(callerGrace)
	wantEffects(t, "after it", m.send(tick{}), "announce elsewhere")
	wantEffects(t, "before closing", m.send(decided("elsewhere"), drain{}), "announce elsewhere")
}

func TestMachine_ReportsTheSlotOfARunThatItClaims(t *testing.T) {
	m := newHintedMachine(true)
	expect := func(when string, want bool) {
		t.Helper()
		m.send(slotQuery{id: "elsewhere"})
		if got := m.effects[0].(reportSlot).hasSlot; got != want {
			t.Errorf("%s, hasSlot is %t", when, got)
		}
	}
	hint := claimable("elsewhere", "acme")
	m.send(hint)
	expect("after leaving the Run to another node", false)
	hint.Watched = true
	m.send(hint)
	expect("while claiming", true)
	r := m.runs["elsewhere"]
	m.execute(r, run.Drive{RunID: r.id})
	expect("while executing", true)
	m.park(r, m.now)
	expect("while waiting", false)
}
