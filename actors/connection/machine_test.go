package connection

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	begin          = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	errInterrupted = failure.New(failure.KindMcpServerUnreachable, "cut off", nil)
)

func asked(id string) supervise.Asked { return supervise.Asked{Asker: "run", ID: id} }

func ready(t testing.TB) *machine {
	t.Helper()
	m := newMachine(limits{calls: 2, waiting: 3, callTime: time.Minute})
	m.onGetCatalogue(asked("c"), &messages.GetCatalogue{Target: &messages.Target{Server: "crm"}}, begin)
	m.onDialed("", m.slots[""].epoch, nil, begin)
	if m.state() != stateReady {
		t.Fatalf("the slot is %s", m.state())
	}
	return m
}

func responses(effects []effect) map[string]*messages.CallDone {
	found := map[string]*messages.CallDone{}
	for _, one := range effects {
		if e, ok := one.(respondToCall); ok {
			found[e.asked.ID] = e.done
		}
	}
	return found
}

func TestMachine_MapsCallErrorsToOutcomes(t *testing.T) {
	for name, test := range map[string]struct {
		err        error
		sent       bool
		repeatable bool
		kind       failure.Kind
		stale      bool
		repeats    bool
	}{
		"interrupted after sending":                {errInterrupted, true, false, failure.KindOutcomeUnknown, false, false},
		"interrupted and repeatable":               {errInterrupted, true, true, "", false, true},
		"not sent":                                 {errInterrupted, false, true, failure.KindMcpServerUnreachable, false, false},
		"timed out after sending":                  {failure.New(failure.KindDeadlineExceeded, "late", nil), true, false, failure.KindOutcomeUnknown, false, false},
		"refused by the server":                    {failure.New(failure.KindMcpProtocolError, "no", nil), false, false, failure.KindMcpProtocolError, false, false},
		"invalid response":                         {failure.New(failure.KindMcpProtocolError, "odd", nil), true, false, failure.KindOutcomeUnknown, false, false},
		"response too large":                       {failure.New(failure.KindMcpResponseTooLarge, "big", nil), true, true, failure.KindOutcomeUnknown, false, false},
		"not sent, because its secret was rotated": {fmt.Errorf("wrapped: %w", messages.ErrStaleKey), false, true, "", true, false},
		"not sent, because its secret is gone":     {failure.New(failure.KindCredentialNotFound, "none", nil), false, true, failure.KindCredentialNotFound, false, false},
		"panic in the session":                     {failure.New(failure.KindInternal, "oh", nil), true, false, failure.KindOutcomeUnknown, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := ready(t)
			m.onCallTool(asked("1"), &messages.CallTool{CallId: "1", Tool: "x", Target: &messages.Target{Server: "crm"}, Repeatable: test.repeatable}, begin)
			effects := m.onCallFinished(asked("1"), 1, nil, test.err, test.sent, begin)
			if test.repeats {
				if _, again := effects[0].(*startCall); !again {
					t.Fatalf("not retried: %v", effects)
				}
				effects = m.onCallFinished(asked("1"), 2, nil, test.err, test.sent, begin)
				test.kind = failure.KindOutcomeUnknown
			}
			done := responses(effects)["1"]
			if done.GetFailure().GetKind() != string(test.kind) || done.GetStaleKey() != test.stale {
				t.Errorf("got response %v", done)
			}
			if late := m.onCallFinished(asked("1"), 1, &messages.ToolResult{}, nil, true, begin); len(responses(late)) != 0 {
				t.Errorf("second response: %v", late)
			}
		})
	}
}

// If a retry fails before it is sent, the response must still report that the first attempt was sent, even if
// the session was lost in between.
func TestMachine_FailedRetryKeepsSentFlag(t *testing.T) {
	for _, lost := range []bool{false, true} {
		m, now := ready(t), begin.Add(2*time.Second)
		m.onCallTool(asked("1"), &messages.CallTool{CallId: "1", Tool: "x", Target: &messages.Target{Server: "crm"}, Repeatable: true}, now)
		m.onCallFinished(asked("1"), 1, nil, errInterrupted, true, now)
		denied := failure.New(failure.KindEgressDenied, "the policy has closed the way", nil)
		var effects []effect
		if lost {
			m.onNoSession(asked("1"), 2, now)
			effects = m.onDialed("", m.slots[""].epoch, denied, now)
		} else {
			effects = m.onCallFinished(asked("1"), 2, nil, denied, false, now)
		}
		if done := responses(effects)["1"]; done.GetFailure().GetKind() != string(failure.KindOutcomeUnknown) || !done.GetSent() {
			t.Errorf("with the session lost (%v) got response %v", lost, done)
		}
	}
}

// The first attempt's response is lost, and the repeat fails in a way that would normally mean that nothing was executed.
func TestMachine_WriteIsUnknownIfItsRepeatFails(t *testing.T) {
	repeat := func(isRead bool, err error) *messages.CallDone {
		m := ready(t)
		m.onCallTool(asked("1"), &messages.CallTool{Tool: "x", Target: &messages.Target{Server: "crm"}, Repeatable: true, ReadOnly: isRead}, begin)
		m.onCallFinished(asked("1"), 1, nil, errInterrupted, true, begin)
		return responses(m.onCallFinished(asked("1"), 2, nil, err, false, begin))["1"]
	}
	for _, err := range []error{
		failure.New(failure.KindAuthorizationRequired, "log in", nil),
		failure.New(failure.KindInsufficientScope, "needs a scope", nil),
		failure.New(failure.KindMcpInputRequiredError, "needs sampling", nil),
		failure.New(failure.KindMcpResponseTooLarge, "big", nil),
		&messages.NeedsInput{InputRequired: &messages.InputRequired{}},
		messages.ErrStaleKey,
	} {
		write := repeat(false, err)
		if write.GetFailure().GetKind() != string(failure.KindOutcomeUnknown) || !strings.Contains(write.GetFailure().GetMessage(), err.Error()) {
			t.Errorf("%v: the write got %v", err, write)
		}
		if !write.GetSent() || write.GetStaleKey() || write.GetFailure().GetStaleKey() || write.GetInputRequired() != nil {
			t.Errorf("%v: the write's caller would send it again: %v", err, write)
		}
		read := repeat(true, err)
		if !read.GetStaleKey() && read.GetInputRequired() == nil && read.GetFailure().GetKind() != string(failure.KindOf(err)) {
			t.Errorf("%v: the read got %v", err, read)
		}
	}
	replaced := failure.New(failure.KindCancelled, "lost", toolcall.SessionReplacedError{Label: "new"})
	if done := repeat(false, replaced); done.GetNewSession() != "new" || !done.GetSent() {
		t.Errorf("a write whose session was replaced got %v", done)
	}
}

func TestMachine_RotatedSecretSkipsBackoff(t *testing.T) {
	m := newMachine(limits{calls: 1, waiting: 1, callTime: time.Minute})
	m.onGetCatalogue(asked("c"), &messages.GetCatalogue{Target: &messages.Target{}}, begin)
	m.onDialed("", m.slots[""].epoch, messages.ErrStaleKey, begin)
	if m.state() != stateIdle {
		t.Errorf("the slot is %s", m.state())
	}
}

func TestMachine_OnlyAFreshListingOfARunSkipsBackoff(t *testing.T) {
	for name, test := range map[string]struct {
		request *messages.GetCatalogue
		want    slotState
	}{
		"an ordinary listing": {&messages.GetCatalogue{RunId: "run"}, stateBackingOff},
		"a fresh one":         {&messages.GetCatalogue{Fresh: true}, stateBackingOff},
		"a Run's fresh one":   {&messages.GetCatalogue{RunId: "run", Fresh: true}, stateConnecting},
	} {
		m := newMachine(limits{calls: 1, waiting: 1, callTime: time.Minute})
		m.onGetCatalogue(asked("first"), &messages.GetCatalogue{}, begin)
		m.onDialed("", m.slots[""].epoch, errInterrupted, begin)
		m.onGetCatalogue(asked("second"), test.request, begin)
		if m.state() != test.want {
			t.Errorf("after %s the slot is %s, want %s", name, m.state(), test.want)
		}
	}
}

// A full queue does not stop a call on an open session, so each private session could add to the queue when it is lost.
func TestMachine_RequeuedCallsAreLimited(t *testing.T) {
	m, now := newMachine(limits{calls: 2, waiting: 3, callTime: time.Minute}), begin.Add(2*time.Second)
	for i := range 8 {
		id := fmt.Sprint(i)
		target := &messages.Target{Server: "crm", Session: "run" + id}
		m.onGetCatalogue(asked("list"+id), &messages.GetCatalogue{Target: target}, begin)
		m.onDialed(target.GetSession(), m.slots[target.GetSession()].epoch, nil, begin)
		m.onCallTool(asked(id), &messages.CallTool{CallId: id, Target: target, Repeatable: true}, now)
		attempt, want := 1, failure.KindBusy
		if i == 7 { // its first attempt may have run
			m.onCallFinished(asked(id), 1, nil, errInterrupted, true, now)
			attempt, want = 2, failure.KindOutcomeUnknown
		}
		done := responses(m.onNoSession(asked(id), attempt, now))[id]
		if i < 5 && done != nil || i >= 5 && (done.GetFailure().GetKind() != string(want) || done.GetSent() != (i == 7)) {
			t.Errorf("call %d got response %v", i, done)
		}
	}
	if m.waiting.Total() != 5 {
		t.Errorf("%d calls are queued", m.waiting.Total())
	}
}

// Cancelled calls must not accumulate in a stalled queue.
func TestMachine_QueueDropsCancelledCalls(t *testing.T) {
	for name, m := range map[string]*machine{
		"waiting for capacity":  ready(t),
		"waiting for a session": newMachine(limits{calls: 2, waiting: 3, callTime: time.Minute}),
	} {
		t.Run(name, func(t *testing.T) {
			for i := range 1000 {
				call := asked(fmt.Sprint(i))
				m.onCallTool(call, &messages.CallTool{CallId: call.ID, Target: &messages.Target{Server: "crm"}}, begin)
				if i >= 2 {
					m.onCancel(call)
				}
			}
			if held := len(m.queue.Of("")) + len(m.slots[""].calls); held > 2 {
				t.Errorf("%d calls are queued", held)
			}
		})
	}
}

func TestMachine_HangingToolLeavesCapacityForOthers(t *testing.T) {
	m := ready(t)
	m.limits = limits{calls: 256, waiting: 1024, callTime: time.Hour}
	made, reports := 0, 0
	call := func(tool string, times int, now time.Time) (started, rejected int) {
		for range times {
			made++
			message := &messages.CallTool{Tool: tool, Target: &messages.Target{Server: "crm"}}
			for _, one := range m.onCallTool(asked(fmt.Sprint(made)), message, now) {
				switch one.(type) {
				case *startCall:
					started++
				case respondToCall:
					rejected++
				case reportFull:
					reports++
				}
			}
		}
		return started, rejected
	}
	if started, rejected := call("hang", 2000, begin); started != 225 || rejected != 2000-225-897 {
		t.Errorf("of the hanging tool's calls, %d started and %d were rejected", started, rejected)
	}
	if started, rejected := call("find", 100, begin.Add(59*time.Second)); started != 28 || rejected != 0 {
		t.Errorf("of the other tool's calls, %d started and %d were rejected", started, rejected)
	}
	if reports != 1 {
		t.Errorf("the full connection was reported %d times in a minute", reports)
	}
	effects := m.onCallFinished(asked("2001"), 1, &messages.ToolResult{}, nil, true, begin.Add(59*time.Second))
	if next, _ := effects[len(effects)-1].(*startCall); next == nil || next.asked != asked("2029") {
		t.Errorf("after a call of the other tool, got %v", effects)
	}
	call("find", 1, begin.Add(time.Minute))
	if reports != 2 {
		t.Errorf("after a minute, the full connection has been reported %d times", reports)
	}
}
