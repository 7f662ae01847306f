package carrier

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/psych-systems/psych-go/messages"
)

var (
	begin      = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	testRouter = routerAddress{"n1", "router"}
)

const self = "n0-1"

func keyOf(t testing.TB, tenant string) *messages.Key {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant}, "https://mcp.example.com/", messages.TransportHTTP, "")
	if err != nil {
		t.Fatal(err)
	}
	return key.Message()
}

// fixture is a machine whose node owns the connections of all tenants except "foreign".
type fixture struct {
	*machine
	t testing.TB
}

func newFixture(t testing.TB, maxOpen int) *fixture {
	foreign, err := messages.PoolKeyOf(keyOf(t, "foreign"))
	if err != nil {
		t.Fatal(err)
	}
	owns := func(digest string) bool { return digest != foreign.Digest() }
	return &fixture{newMachine(Deps{Valid: func() bool { return true }, Self: self, Owns: owns, MaxOpen: maxOpen}), t}
}

func (d *fixture) call(id string) *messages.Carry {
	return &messages.Carry{Id: id, To: self, From: "n1-1", RemainingMs: 500, Content: &messages.Carry_CallTool{
		CallTool: &messages.CallTool{CallId: "original ID", Target: &messages.Target{Key: keyOf(d.t, "acme")}},
	}}
}

func (d *fixture) catalogue(id, etag string) *messages.Carry {
	return &messages.Carry{Id: id, To: self, From: "n1-1", HaveEtag: etag, Content: &messages.Carry_GetCatalogue{
		GetCatalogue: &messages.GetCatalogue{Target: &messages.Target{Key: keyOf(d.t, "acme")}},
	}}
}

func (d *fixture) cancel(id string) *messages.Carry {
	return &messages.Carry{To: self, From: "n1-1", Content: &messages.Carry_CancelCall{CancelCall: &messages.CancelCall{CallId: id}}}
}

func (d *fixture) inquire(to string, now time.Time, ids ...string) []string {
	return describe(d.onInquire(testRouter, &messages.Inquire{To: to, From: "n1-1", Ids: ids}, now))
}

func (d *fixture) carry(carry *messages.Carry) []string {
	return describe(d.onCarry(testRouter, carry, begin))
}

func (d *fixture) done(id string) []string {
	return describe(d.onResponse(id, &messages.Answered{Content: &messages.Answered_CallDone{CallDone: &messages.CallDone{CallId: id}}}, begin))
}

// describe writes each message that the machine sends as a short string. In these examples, 1 is the ID of a request.
//
//	taken 1                                  The router is notified that the request was accepted.
//	refused 1 NOT_OWNER                      The request was rejected, with a reason of messages.Refused.
//	answered 1 *messages.Answered_CallDone   The router gets the response, which has that type.
//	heard n0-1                               This node, n0-1, responds to the router's inquiry.
//	ask call 1 500ms                         The pool gets the tool call, which has 500ms until its deadline.
//	ask cancel 1 0s                          The pool is to cancel the call.
//	ask release 0s                           The pool is to release a session.
//	ask *messages.GetCatalogue 1 0s          The pool gets another request, which is named by its type.
func describe(effects []effect) []string {
	var words []string
	for _, one := range effects {
		switch e := one.(type) {
		case reply:
			words = append(words, describeReply(e))
		case sendToPool:
			words = append(words, fmt.Sprintf("ask %s %s", nameOf(e.message), e.remaining))
		}
	}
	return words
}

func describeReply(e reply) string {
	switch message := e.message.(type) {
	case *messages.Taken:
		return "taken " + message.GetId()
	case *messages.Refused:
		return fmt.Sprintf("refused %s %s", message.GetId(), message.GetReason().String()[len("REASON_"):])
	case *messages.Answered:
		return fmt.Sprintf("answered %s %T", message.GetId(), message.GetContent())
	case *messages.Heard:
		return "heard " + message.GetBy()
	default:
		return fmt.Sprintf("%T", message)
	}
}

func nameOf(message any) string {
	switch one := message.(type) {
	case *messages.CallTool:
		return "call " + one.GetCallId()
	case *messages.CancelCall:
		return "cancel " + one.GetCallId()
	case *messages.ReleaseSession:
		return "release"
	case messages.Question:
		return fmt.Sprintf("%T %s", one, one.QuestionID())
	default:
		return fmt.Sprintf("%T", message)
	}
}

func expect(t testing.TB, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

const (
	unknownEnd = "answered 1 <nil>"
	callEnd    = "answered 1 *messages.Answered_CallDone"
)

func TestMachine_EveryMessageInEveryState(t *testing.T) {
	states := map[string]func(d *fixture){
		"never seen": func(*fixture) {},
		"open":       func(d *fixture) { d.carry(d.call("1")) },
		"answered":   func(d *fixture) { d.carry(d.call("1")); d.done("1") },
		"refused":    func(d *fixture) { d.inquire(self, begin, "1") },
		"over": func(d *fixture) {
			d.carry(d.call("1"))
			d.done("1")
			d.onSettled([]string{"1"}, begin)
		},
	}
	for _, row := range []struct {
		state, message string
		does           func(d *fixture) []string
		want           []string
		open           int
	}{
		{"never seen", "carry", carried, []string{"taken 1", "ask call 1 500ms"}, 1},
		{"open", "carry", carried, []string{"taken 1"}, 1},
		{"answered", "carry", carried, []string{callEnd}, 0},
		{"refused", "carry", carried, []string{"refused 1 NOT_OWNER"}, 0},
		{"over", "carry", carried, []string{unknownEnd}, 0},

		{"never seen", "inquire", inquired, []string{"heard n0-1", "refused 1 NOT_OWNER"}, 0},
		{"open", "inquire", inquired, []string{"heard n0-1", "taken 1"}, 1},
		{"answered", "inquire", inquired, []string{"heard n0-1", callEnd}, 0},
		{"refused", "inquire", inquired, []string{"heard n0-1", "refused 1 NOT_OWNER"}, 0},
		{"over", "inquire", inquired, []string{"heard n0-1", unknownEnd}, 0},

		{"never seen", "cancel", cancelled, []string{"refused 1 NOT_OWNER"}, 0},
		{"open", "cancel", cancelled, []string{"ask cancel 1 0s"}, 1},
		{"answered", "cancel", cancelled, []string{callEnd}, 0},
		{"refused", "cancel", cancelled, []string{"refused 1 NOT_OWNER"}, 0},
		{"over", "cancel", cancelled, []string{unknownEnd}, 0},

		{"never seen", "answer", answered, nil, 0},
		{"open", "answer", answered, []string{callEnd}, 0},
		{"answered", "answer", answered, nil, 0},
		{"refused", "answer", answered, nil, 0},
		{"over", "answer", answered, nil, 0},

		{"never seen", "settled", settled, nil, 0},
		{"open", "settled", settled, nil, 1},
		{"answered", "settled", settled, nil, 0},
		{"refused", "settled", settled, nil, 0},
		{"over", "settled", settled, nil, 0},

		{"never seen", "restart", restarted, nil, 0},
		{"open", "restart", restarted, []string{unknownEnd}, 0},
		{"answered", "restart", restarted, nil, 0},
		{"refused", "restart", restarted, nil, 0},
		{"over", "restart", restarted, nil, 0},
	} {
		t.Run(row.state+", "+row.message, func(t *testing.T) {
			d := newFixture(t, 10)
			states[row.state](d)
			expect(t, row.does(d), row.want...)
			if d.load() != row.open || d.open.Held("n1-1") != row.open {
				t.Errorf("%d are open, %d of the node", d.load(), d.open.Held("n1-1"))
			}
		})
	}
}

func carried(d *fixture) []string   { return d.carry(d.call("1")) }
func inquired(d *fixture) []string  { return d.inquire(self, begin, "1") }
func cancelled(d *fixture) []string { return d.carry(d.cancel("1")) }
func answered(d *fixture) []string  { return d.done("1") }
func restarted(d *fixture) []string { return describe(d.onRestart(begin)) }

func settled(d *fixture) []string {
	d.onSettled([]string{"1"}, begin)
	return nil
}

// The router repeats the call under a new ID. A first copy that stayed in the pool could reach the server after that repeat.
func TestMachine_RestartCancelsCallThatRouterRepeats(t *testing.T) {
	d := newFixture(t, 10)
	repeatable := d.call("1")
	repeatable.GetCallTool().Repeatable = true
	d.carry(repeatable)
	effects := d.onRestart(begin)
	expect(t, describe(effects), "ask cancel 1 0s", unknownEnd)
	cancel := effects[0].(sendToPool).message.(*messages.CancelCall)
	if cancel.GetTarget() != repeatable.GetCallTool().GetTarget() {
		t.Errorf("the cancellation has the target %v, so the pool cannot route it", cancel.GetTarget())
	}
}

func TestMachine_RejectsRequestForAnotherInstance(t *testing.T) {
	d := newFixture(t, 10)
	other := d.call("1")
	other.To = "n0-0"
	expect(t, d.carry(other), "refused 1 ANOTHER_LIFE")
	expect(t, d.inquire("n0-0", begin, "1", "2"), "refused 1 ANOTHER_LIFE", "refused 2 ANOTHER_LIFE")
	cancel := d.cancel("1")
	cancel.To = "n0-0"
	expect(t, d.carry(cancel))
	if len(d.requests)+len(d.finished.byID) != 0 {
		t.Error("a request for another instance was recorded")
	}
	expect(t, d.carry(&messages.Carry{To: self}))
	expect(t, d.carry(&messages.Carry{To: self, Content: &messages.Carry_ReleaseSession{ReleaseSession: &messages.ReleaseSession{}}}), "ask release 0s")
}

func TestMachine_RejectsRequestForUnownedConnection(t *testing.T) {
	d := newFixture(t, 10)
	foreign := d.call("1")
	foreign.GetCallTool().Target.Key = keyOf(t, "foreign")
	expect(t, d.carry(foreign), "refused 1 NOT_OWNER")
	bad := d.call("2")
	bad.GetCallTool().Target.Key.Url = "no address"
	expect(t, d.carry(bad), "refused 2 NOT_OWNER")
	// After the node becomes the owner, the old ID stays rejected and a new one is accepted.
	d.machine.deps.Owns = func(string) bool { return true }
	expect(t, d.carry(foreign), "refused 1 NOT_OWNER")
	foreign.Id = "3"
	expect(t, d.carry(foreign), "taken 3", "ask call 3 500ms")
}

// futureRequest returns a request from a later release, which has an unknown oneof field.
func futureRequest(id string) *messages.Carry {
	carry := &messages.Carry{Id: id, To: self, From: "n1-1", RemainingMs: 500}
	carry.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(nil, 1000, protowire.BytesType), "what is new"))
	return carry
}

func TestMachine_RejectsUnsupportedRequest(t *testing.T) {
	d := newFixture(t, 10)
	expect(t, d.carry(futureRequest("1")), "refused 1 NOT_KNOWN")
	expect(t, d.inquire(self, begin, "1"), "heard n0-1", "refused 1 NOT_KNOWN")
	expect(t, d.carry(d.call("1")), "refused 1 NOT_KNOWN")
	another := futureRequest("2")
	another.To = "n0-0"
	expect(t, d.carry(another), "refused 2 ANOTHER_LIFE")
	expect(t, d.carry(futureRequest(""))) // without an ID, no reply is expected
	if d.load() != 0 {
		t.Errorf("%d are open", d.load())
	}
}

func TestMachine_LimitsOpenRequestsPerNode(t *testing.T) {
	d := newFixture(t, 2)
	d.carry(d.call("1"))
	d.carry(d.call("2"))
	expect(t, d.carry(d.call("3")), "refused 3 BUSY")
	other := d.call("4")
	other.From = "n2-1"
	expect(t, d.carry(other), "taken 4", "ask call 4 500ms")
	d.done("1")
	expect(t, d.carry(d.call("3")), "refused 3 BUSY") // the ID stays rejected
	expect(t, d.carry(d.call("5")), "taken 5", "ask call 5 500ms")
}

func TestMachine_AcceptsListConnectionsAndDisconnect(t *testing.T) {
	d := newFixture(t, 10)
	expect(t, d.carry(&messages.Carry{Id: "1", To: self, Content: &messages.Carry_ListConnections{ListConnections: &messages.ListConnections{}}}),
		"taken 1", "ask *messages.ListConnections 1 0s")
	expect(t, d.carry(&messages.Carry{Id: "2", To: self, Content: &messages.Carry_Disconnect{Disconnect: &messages.Disconnect{}}}),
		"taken 2", "ask *messages.Disconnect 2 0s")
}

func TestMachine_OmitsToolsThatRouterHasCached(t *testing.T) {
	for _, have := range []string{"", "old", "new"} {
		t.Run("cached="+have, func(t *testing.T) {
			d := newFixture(t, 10)
			d.carry(d.catalogue("1", have))
			listed := &messages.Snapshot{Version: 7, Etag: "new", Tools: []*messages.Tool{{Name: "x"}}, TtlMs: 5, Instructions: "read"}
			effects := d.onResponse("1", &messages.Answered{Content: &messages.Answered_Catalogue{
				Catalogue: &messages.Catalogue{RequestId: "1", Snapshot: listed},
			}}, begin)
			got := effects[0].(reply).message.(*messages.Answered)
			snapshot := got.GetCatalogue().GetSnapshot()
			if unchanged := have == "new"; got.GetUnchanged() != unchanged || (len(snapshot.GetTools()) == 0) != unchanged {
				t.Errorf("got %v", got)
			}
			if snapshot.GetVersion() != 7 || snapshot.GetTtlMs() != 5 || snapshot.GetInstructions() != "read" {
				t.Errorf("got %v", snapshot)
			}
			if len(listed.GetTools()) != 1 {
				t.Error("a snapshot that others share was changed")
			}
		})
	}
}

// The test uses reflection to cover fields that are added later.
func TestWithoutTools_KeepsAllOtherFields(t *testing.T) {
	snapshot := &messages.Snapshot{}
	fields := snapshot.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		if field.IsList() {
			list := snapshot.ProtoReflect().Mutable(field).List()
			list.Append(list.NewElement())
			continue
		}
		switch field.Kind() {
		case protoreflect.BoolKind:
			snapshot.ProtoReflect().Set(field, protoreflect.ValueOfBool(true))
		case protoreflect.StringKind:
			snapshot.ProtoReflect().Set(field, protoreflect.ValueOfString("x"))
		case protoreflect.Int64Kind:
			snapshot.ProtoReflect().Set(field, protoreflect.ValueOfInt64(1))
		case protoreflect.Uint64Kind:
			snapshot.ProtoReflect().Set(field, protoreflect.ValueOfUint64(1))
		default:
			t.Fatalf("no test value for the field %s", field.Name())
		}
	}
	snapshot.ProtoReflect().SetUnknown(futureRequest("").ProtoReflect().GetUnknown())
	want := proto.CloneOf(snapshot)
	want.Tools = nil
	if bare := withoutTools(snapshot); !proto.Equal(bare, want) || len(snapshot.GetTools()) != 1 {
		t.Errorf("%v is %v without its tools", snapshot, bare)
	}
}

func TestMachine_ExpiresResponsesAndTombstones(t *testing.T) {
	d := newFixture(t, 10)
	d.carry(d.call("open"))
	d.carry(d.call("1"))
	d.done("1")
	d.inquire(self, begin, "2")
	d.onSweep(begin.Add(retention))
	expect(t, d.inquire(self, begin, "1", "2"), "heard n0-1", callEnd, "refused 2 NOT_OWNER")
	d.onSweep(begin.Add(retention + 1))
	expect(t, d.inquire(self, begin, "1"), "heard n0-1", unknownEnd)
	if _, remembered := d.finished.byID["2"]; remembered || d.load() != 1 {
		t.Error("a rejection did not expire, or an open request did")
	}
	d.onSweep(begin.Add(3 * retention))
	if len(d.finished.byID) != 0 || len(d.finished.order) != 0 {
		t.Errorf("%d tombstones did not expire", len(d.finished.byID))
	}
}

func TestMachine_LimitsResponsesAndTombstones(t *testing.T) {
	d := newFixture(t, maxAnswered)
	for i := range maxAnswered + 3 {
		id := fmt.Sprint(i)
		d.onCarry(testRouter, d.call(id), begin)
		d.onResponse(id, &messages.Answered{Content: &messages.Answered_CallDone{}}, begin.Add(time.Duration(i)))
	}
	if len(d.requests) != maxAnswered || d.answered != maxAnswered || d.load() != 0 {
		t.Errorf("%d responses are stored (counted %d), %d are open", len(d.requests), d.answered, d.load())
	}
	if d.hasResponse("2") || !d.hasResponse("3") {
		t.Error("the dropped responses are not the oldest")
	}
	for i := range maxTombstones + 5 {
		d.inquire(self, begin, fmt.Sprint("x", i))
	}
	if len(d.finished.byID) != maxTombstones || len(d.finished.order) != maxTombstones {
		t.Errorf("%d tombstones, %d ordered IDs", len(d.finished.byID), len(d.finished.order))
	}
}
