package router

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

var (
	begin    = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	selfPeer = Peer{ID: "n0-1", Node: "n0", Address: "n0"}
	peer1    = Peer{ID: "n1-1", Node: "n1", Address: "n1"}
	peer2    = Peer{ID: "n2-1", Node: "n2", Address: "n2"}
)

// fixture is the machine of one node in a cluster of three.
type fixture struct {
	*machine
	t testing.TB
	// ids holds the IDs of the sent requests, in order.
	ids []string
}

func newFixture(t testing.TB, change func(*Deps)) *fixture {
	deps := Deps{Self: selfPeer}
	if change != nil {
		change(&deps)
	}
	d := &fixture{machine: newMachine(deps.withDefaults()), t: t}
	d.onMembers([]Peer{selfPeer, peer1, peer2}, begin)
	return d
}

func askedAs(id string) supervise.Asked { return supervise.Asked{Asker: "run", ID: id} }

func callOf(id string) *messages.CallTool {
	return &messages.CallTool{CallId: id, Tool: "find", Target: &messages.Target{Server: "crm"}}
}

func repeatableOf(id string) *messages.CallTool {
	call := callOf(id)
	call.Repeatable = true
	return call
}

// describe writes each effect as a short string, and records the ID of each request that is sent to another node.
// In these examples, 1 is the ID of a caller's request and n1-1 is another node.
//
//	locate key false                           The owner of the connection "key" is looked up; "true" means after a delay.
//	forward 1                                  The request goes to the local pool.
//	notify *messages.CancelCall                The local pool gets a message that has no response.
//	carry to n1-1                              A request is sent to the node.
//	carry *messages.Carry_CancelCall to n1-1   The node gets a message that has no response.
//	inquire of n1-1 about 2                    The node is queried about two open requests.
//	reached n1-1 false                         The node is reported as unreachable; "true" means reachable.
//	refuse 1 Busy                              The request is rejected with that kind of error.
//	answer 1                                   The caller gets a successful response.
//	answer 1 OutcomeUnknown sent               The caller gets that error; "sent" means that the call counts as sent.
func (d *fixture) describe(effects []effect) []string {
	var words []string
	for _, one := range effects {
		switch e := one.(type) {
		case locate:
			words = append(words, fmt.Sprintf("locate %s %v", e.digest, e.after > 0))
		case forward:
			words = append(words, "forward "+e.asked.ID)
		case notify:
			words = append(words, fmt.Sprintf("notify %T", e.message))
		case sendRequest:
			d.ids = append(d.ids, e.carry.GetId())
			words = append(words, fmt.Sprintf("carry to %s", e.to.ID))
		case sendMessage:
			words = append(words, describeMessage(e))
		case reached:
			words = append(words, fmt.Sprintf("reached %s %v", e.id, e.ok))
		case reject:
			words = append(words, fmt.Sprintf("refuse %s %s", e.asked.ID, failure.KindOf(e.why)))
		case respond:
			words = append(words, strings.TrimSpace(fmt.Sprintf("answer %s %s", e.asked.ID, outcomeOf(e.response))))
		}
	}
	return words
}

func describeMessage(e sendMessage) string {
	switch said := e.message.(type) {
	case *messages.Inquire:
		return fmt.Sprintf("inquire of %s about %d", e.to.ID, len(said.GetIds()))
	case *messages.Carry:
		return fmt.Sprintf("carry %T to %s", said.GetContent(), e.to.ID)
	default:
		return fmt.Sprintf("%T to %s", said, e.to.ID)
	}
}

func outcomeOf(message proto.Message) string {
	outcome := message.(interface{ GetFailure() *messages.Failure }).GetFailure().GetKind()
	if done, is := message.(*messages.CallDone); is && done.GetSent() {
		outcome += " sent"
	}
	return outcome
}

func (d *fixture) expect(effects []effect, want ...string) {
	d.t.Helper()
	if got := d.describe(effects); !slices.Equal(got, want) {
		d.t.Errorf("got %q, want %q", got, want)
	}
}

// id returns the ID of the last request sent.
func (d *fixture) id() string { return d.ids[len(d.ids)-1] }

// expectEmpty checks that no request state remains.
func (d *fixture) expectEmpty() {
	d.t.Helper()
	waiting, carried, bytes := 0, 0, 0
	for _, to := range d.routes {
		waiting += len(to.waiting)
	}
	for _, to := range d.peers {
		carried += to.open.Total()
		bytes += to.bytes.Total()
	}
	if len(d.open)+len(d.asked)+len(d.gathers)+waiting+carried+bytes != 0 {
		d.t.Errorf("state remains: %v, %v, %v; %d queued, %d in flight with %d bytes", d.open, d.asked, d.gathers, waiting, carried, bytes)
	}
}

func (d *fixture) refused(by string, reason messages.Refused_Reason, now time.Time) []effect {
	return d.onRefused(&messages.Refused{Id: d.id(), By: by, Reason: reason}, now)
}

func (d *fixture) answered(content bool) []effect {
	from := &messages.Answered{Id: d.id(), By: peer1.ID}
	if content {
		from.Content = &messages.Answered_CallDone{CallDone: &messages.CallDone{}}
	}
	return d.onAnswered(from, begin)
}

// carryTo sends a call to n1.
func (d *fixture) carryTo(call *messages.CallTool) {
	d.onRequest(askedAs("1"), "key", call, begin)
	d.describe(d.onLocated("key", peer1.Address, nil, begin))
}

func (d *fixture) take() { d.onAccepted(d.id(), begin) }

const (
	notOwner        = messages.Refused_REASON_NOT_OWNER
	notKnown        = messages.Refused_REASON_NOT_KNOWN
	anotherInstance = messages.Refused_REASON_ANOTHER_LIFE
)

func TestMachine_EveryMessageInEveryState(t *testing.T) {
	later := begin.Add(time.Second)
	seek := []string{"locate key false"}
	again := []string{"locate key true"}
	unknownEnd := []string{"answer 1 OutcomeUnknown sent"}
	for _, row := range []struct {
		message string
		does    func(d *fixture) []effect
		// The expected effects for a non-repeatable call that is Carried or Taken, and for a repeatable call.
		carried, taken, repeatable []string
	}{
		{"taken", func(d *fixture) []effect { d.take(); return nil }, nil, nil, nil},
		{"refused", func(d *fixture) []effect { return d.refused(peer1.ID, notOwner, later) }, again, unknownEnd, again},
		{"refused as busy", func(d *fixture) []effect { return d.refused(peer1.ID, messages.Refused_REASON_BUSY, later) },
			[]string{"refuse 1 Busy"}, unknownEnd, []string{"carry to n1-1"}},
		{"refused as unsupported", func(d *fixture) []effect { return d.refused(peer1.ID, notKnown, later) },
			[]string{"refuse 1 McpServerUnreachable"}, unknownEnd, []string{"carry to n1-1"}},
		{"refused by a restarted node", func(d *fixture) []effect { return d.refused("n1-2", anotherInstance, later) }, unknownEnd, unknownEnd, again},
		{"answered", func(d *fixture) []effect { return d.answered(true) },
			[]string{"*messages.Settled to n1-1", "answer 1"}, []string{"*messages.Settled to n1-1", "answer 1"}, []string{"*messages.Settled to n1-1", "answer 1"}},
		{"answered without content", func(d *fixture) []effect { return d.answered(false) },
			[]string{"*messages.Settled to n1-1", unknownEnd[0]}, []string{"*messages.Settled to n1-1", unknownEnd[0]}, []string{"*messages.Settled to n1-1", "carry to n1-1"}},
		{"its node lost its lease", func(d *fixture) []effect { return d.onMembers([]Peer{selfPeer, peer2}, later) }, nil, nil, seek},
		{"the link broke", func(d *fixture) []effect { return d.onUnreachable(peer1.Address, later) },
			[]string{"reached n1-1 false", "inquire of n1-1 about 1"}, []string{"reached n1-1 false", "inquire of n1-1 about 1"}, []string{"reached n1-1 false", "inquire of n1-1 about 1"}},
		{"cancelled", func(d *fixture) []effect { return d.onCancel(askedAs("1"), &messages.CancelCall{CallId: "1"}) },
			[]string{"carry *messages.Carry_CancelCall to n1-1"}, []string{"carry *messages.Carry_CancelCall to n1-1"}, []string{"carry *messages.Carry_CancelCall to n1-1"}},
		{"asked twice", func(d *fixture) []effect { return d.onRequest(askedAs("1"), "key", callOf("1"), later) }, nil, nil, nil},
	} {
		t.Run(row.message, func(t *testing.T) {
			d := newFixture(t, nil)
			d.carryTo(callOf("1"))
			d.expect(row.does(d), row.carried...)
			d = newFixture(t, nil)
			d.carryTo(callOf("1"))
			d.take()
			d.expect(row.does(d), row.taken...)
			d = newFixture(t, nil)
			d.carryTo(repeatableOf("1"))
			d.take()
			d.expect(row.does(d), row.repeatable...)
		})
	}
}

func TestMachine_RoutesToLocalPoolOrOwner(t *testing.T) {
	d := newFixture(t, nil)
	d.expect(d.onRequest(askedAs("1"), "key", callOf("1"), begin), "locate key false")
	d.expect(d.onRelease(askedAs(""), "key", &messages.ReleaseSession{}, begin)) // queued behind the call
	d.expect(d.onLocated("key", selfPeer.Address, nil, begin), "forward 1", "notify *messages.ReleaseSession")
	d.expect(d.onRequest(askedAs("2"), "key", callOf("2"), begin), "forward 2")
	d.expect(d.onCancel(askedAs("2"), &messages.CancelCall{}), "notify *messages.CancelCall")
	d.onMoved("key")
	d.expect(d.onRequest(askedAs("3"), "key", callOf("3"), begin), "locate key false")
	d.expect(d.onLocated("key", peer1.Address, nil, begin), "carry to n1-1")
	d.onMoved("key") // ignored: the owner is another node
	d.expect(d.onRelease(askedAs(""), "key", &messages.ReleaseSession{}, begin), "carry *messages.Carry_ReleaseSession to n1-1")
	d.expect(d.answered(true), "*messages.Settled to n1-1", "answer 3")
	d.expectEmpty()
}

func TestMachine_RetriesOwnerLookupUntilTimeout(t *testing.T) {
	d := newFixture(t, nil)
	d.expect(d.onRequest(askedAs("1"), "key", callOf("1"), begin), "locate key false")
	d.expect(d.onLocated("key", "", errors.New("no owner"), begin), "locate key true")
	d.expect(d.onLocated("key", "n9", nil, begin), "locate key true") // no member
	if effects := d.describe(d.onTick(begin.Add(defaultBudget))); slices.Contains(effects, "refuse 1 McpServerUnreachable") {
		t.Errorf("the request failed early: %q", effects)
	}
	if effects := d.describe(d.onTick(begin.Add(defaultBudget + 1))); !slices.Contains(effects, "refuse 1 McpServerUnreachable") {
		t.Errorf("the request did not fail: %q", effects)
	}
	d.expectEmpty()
	d.expect(d.onLocated("key", "", errors.New("no owner"), begin)) // no request is waiting
	d.expect(d.onLocated("other", peer1.Address, nil, begin))
}

// A node that got a listing shortly before its deadline would report a timeout of the server, which fails a new Run.
func TestMachine_LostListingIsNotResentWithLittleTimeLeft(t *testing.T) {
	for name, c := range map[string]struct {
		allowed    time.Duration
		lost       []time.Duration
		found      time.Duration
		budget     time.Duration
		noRetry    bool
		wantResent bool
	}{
		"lost early":                 {allowed: time.Minute, lost: []time.Duration{10 * time.Second, 25 * time.Second}, wantResent: true},
		"lost repeatedly":            {allowed: time.Minute, lost: []time.Duration{12 * time.Second, 24 * time.Second, 36 * time.Second}},
		"new owner found late":       {allowed: time.Minute, lost: []time.Duration{25 * time.Second}, found: 10 * time.Second},
		"long lease":                 {allowed: time.Minute, lost: []time.Duration{50 * time.Second}, budget: 3 * time.Minute},
		"caller does not retry":      {allowed: time.Minute, lost: []time.Duration{50 * time.Second}, noRetry: true, wantResent: true},
		"slow server, long deadline": {allowed: 10 * time.Minute, lost: []time.Duration{4 * time.Minute}, wantResent: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t, nil)
			d.deps.Budget = cmp.Or(c.budget, d.deps.Budget)
			listing := &messages.GetCatalogue{RequestId: "1", DeadlineUnixMs: begin.Add(c.allowed).UnixMilli(), Retries: !c.noRetry}
			d.onRequest(askedAs("1"), "key", listing, begin)
			effects := d.onLocated("key", peer1.Address, nil, begin)
			for _, after := range c.lost {
				d.expect(effects, "carry to "+peer1.ID)
				d.take()
				now := begin.Add(after)
				effects = d.refused(peer1.ID, notOwner, now)
				now = now.Add(c.found)
				for _, one := range d.open {
					effects = nil
					if c.found >= tickInterval {
						effects = d.overdue(one, now)
					}
					if effects == nil {
						effects = d.onLocated("key", peer1.Address, nil, now)
					}
				}
			}
			if c.wantResent {
				d.expect(effects, "carry to "+peer1.ID)
				return
			}
			d.expect(effects, "refuse 1 McpServerUnreachable")
			if refusal, _ := effects[0].(reject); !errors.Is(refusal.why, messages.ErrOwnFault) {
				t.Errorf("the error blames the server: %v", refusal.why)
			}
			d.expectEmpty()
		})
	}
}

// Each of two nodes claims that the other owns the connection.
func TestMachine_RepeatedlyRejectedRequestTimesOut(t *testing.T) {
	d := newFixture(t, nil)
	d.carryTo(callOf("1"))
	now := begin
	for at := 1; ; at++ {
		if at > 20 {
			t.Fatal("the request is rerouted forever")
		}
		now = now.Add(time.Second)
		from, to := peer1, peer2
		if at%2 == 0 {
			from, to = peer2, peer1
		}
		effects := d.describe(d.refused(from.ID, notOwner, now))
		if effects[0] == "refuse 1 McpServerUnreachable" {
			break
		}
		d.expect(d.onLocated("key", to.Address, nil, now), "carry to "+to.ID)
	}
	if now.Sub(begin) <= defaultBudget {
		t.Errorf("the request failed after %s", now.Sub(begin))
	}
	slices.Sort(d.ids)
	if len(slices.Compact(slices.Clone(d.ids))) != len(d.ids) {
		t.Error("a request was sent twice with one ID")
	}
	d.expectEmpty()
}

func TestMachine_CallCancelledDuringLookupIsNotSent(t *testing.T) {
	d := newFixture(t, nil)
	d.onRequest(askedAs("1"), "key", callOf("1"), begin)
	d.expect(d.onCancel(askedAs("1"), &messages.CancelCall{}), "refuse 1 Cancelled")
	d.expect(d.onLocated("key", peer1.Address, nil, begin))
	d.expectEmpty()
}

func TestMachine_CancelledCallIsNotRerouted(t *testing.T) {
	d := newFixture(t, nil)
	d.carryTo(callOf("1"))
	d.onCancel(askedAs("1"), &messages.CancelCall{})
	d.expect(d.refused(peer1.ID, notOwner, begin), "refuse 1 Cancelled")
	d.expectEmpty()
	d = newFixture(t, nil)
	d.carryTo(repeatableOf("1"))
	d.take()
	d.onCancel(askedAs("1"), &messages.CancelCall{})
	d.onUnreachable(peer1.Address, begin) // the process exited
	d.expect(d.onMembers([]Peer{selfPeer, peer2}, begin.Add(defaultBudget/2)), "answer 1 OutcomeUnknown sent")
	d.expectEmpty()
}

func TestMachine_IgnoresRepliesToEarlierAttempt(t *testing.T) {
	d := newFixture(t, nil)
	d.carryTo(callOf("1"))
	first := d.id()
	d.refused(peer1.ID, notOwner, begin)
	d.expect(d.onLocated("key", peer2.Address, nil, begin), "carry to n2-1")
	// Duplicate rejections and a late Taken arrive for the first attempt.
	d.expect(d.onRefused(&messages.Refused{Id: first, By: peer1.ID, Reason: notOwner}, begin))
	d.onAccepted(first, begin)
	if d.open[d.id()].state != Carried {
		t.Error("a Taken of another node counts")
	}
	d.expect(d.onAnswered(&messages.Answered{Id: first, By: peer1.ID}, begin), "*messages.Settled to n1-1")
	d.expect(d.onAnswered(&messages.Answered{Id: d.id(), By: peer2.ID, Content: &messages.Answered_CallDone{CallDone: &messages.CallDone{}}}, begin),
		"*messages.Settled to n2-1", "answer 1")
	d.expect(d.refused(peer2.ID, notOwner, begin))
	d.expectEmpty()
}

func TestMachine_LostRepeatableCallIsReportedAsSent(t *testing.T) {
	for isRead, want := range map[bool]string{true: "answer 1 McpServerUnreachable sent", false: "answer 1 OutcomeUnknown sent"} {
		d := newFixture(t, nil)
		call := repeatableOf("1")
		call.ReadOnly = isRead
		d.carryTo(call)
		d.take()
		d.onMembers([]Peer{selfPeer, peer2}, begin)
		if answer, _ := d.onEnd(askedAs("1")).(*messages.CallDone); !answer.GetSent() {
			t.Errorf("on stop the router responds %v", answer)
		}
		effects := d.describe(d.onTick(begin.Add(defaultBudget + time.Second)))
		if !slices.Contains(effects, want) {
			t.Errorf("got %q, want %q", effects, want)
		}
		d.expectEmpty()
	}
}

func TestMachine_LostWriteIsUnknownIfItsRepeatNeedsALogin(t *testing.T) {
	for isRead, want := range map[bool]string{true: "answer 1 AuthorizationRequired", false: "answer 1 OutcomeUnknown sent"} {
		d := newFixture(t, nil)
		call := repeatableOf("1")
		call.ReadOnly = isRead
		d.carryTo(call)
		d.take()
		d.onMembers([]Peer{selfPeer, peer2}, begin)
		d.describe(d.onLocated("key", peer2.Address, nil, begin))
		done := &messages.CallDone{Failure: &messages.Failure{Kind: "AuthorizationRequired"}}
		answered := &messages.Answered{Id: d.id(), By: peer2.ID, Content: &messages.Answered_CallDone{CallDone: done}}
		d.expect(d.onAnswered(answered, begin), "*messages.Settled to n2-1", want)
	}
}

// In a cluster of two, the caller's own node always takes over the connection.
func TestMachine_LostWriteIsUnknownIfItsLocalRepeatNeedsALogin(t *testing.T) {
	moveHere := func(call *messages.CallTool) (*fixture, []effect) {
		d := newFixture(t, nil)
		d.carryTo(call)
		d.take()
		d.onMembers([]Peer{selfPeer}, begin)
		return d, d.onLocated("key", selfPeer.Address, nil, begin)
	}
	d, effects := moveHere(repeatableOf("1"))
	d.expect(effects, "carry to n0-1")
	done := &messages.CallDone{Failure: &messages.Failure{Kind: "AuthorizationRequired"}}
	answered := &messages.Answered{Id: d.id(), By: selfPeer.ID, Content: &messages.Answered_CallDone{CallDone: done}}
	d.expect(d.onAnswered(answered, begin), "*messages.Settled to n0-1", "answer 1 OutcomeUnknown sent")
	d.expectEmpty()

	read := repeatableOf("1")
	read.ReadOnly = true
	d, effects = moveHere(read)
	d.expect(effects, "forward 1")
	d.expectEmpty()
}

func TestMachine_LostCallWhoseSessionWasReplacedIsReportedAsSent(t *testing.T) {
	d := newFixture(t, nil)
	d.carryTo(repeatableOf("1"))
	d.take()
	d.onMembers([]Peer{selfPeer, peer2}, begin)
	d.describe(d.onLocated("key", peer2.Address, nil, begin))
	done := &messages.CallDone{NewSession: "new"}
	d.onAnswered(&messages.Answered{Id: d.id(), By: peer2.ID, Content: &messages.Answered_CallDone{CallDone: done}}, begin)
	if !done.GetSent() {
		t.Errorf("the router responds %v", done)
	}
}

func TestMachine_StopReportsOnlySentCallsAsUnknown(t *testing.T) {
	d := newFixture(t, nil)
	d.onRequest(askedAs("1"), "key", callOf("1"), begin)
	if end := d.onEnd(askedAs("1")); end != nil {
		t.Errorf("a call that was not sent ends %v", end)
	}
	d.onLocated("key", peer1.Address, nil, begin)
	d.onRequest(askedAs("2"), "key", &messages.GetCatalogue{RequestId: "2"}, begin)
	if end := d.onEnd(askedAs("1")); outcomeOf(end) != "OutcomeUnknown sent" {
		t.Errorf("a call that was sent ends %v", end)
	}
	if end := d.onEnd(askedAs("2")); end != nil {
		t.Errorf("a catalogue ends %v", end)
	}
	if end := d.onEnd(askedAs("3")); end != nil {
		t.Errorf("an unknown request ends %v", end)
	}
}
