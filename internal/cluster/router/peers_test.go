package router

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/messages"
)

func TestMachine_QueuesRequestsForSilentNode(t *testing.T) {
	d := newFixture(t, nil)
	d.carryTo(callOf("1"))
	d.take()
	now := begin.Add(silenceTimeout + 1)
	effects := d.describe(d.onTick(now))
	slices.Sort(effects)
	if !slices.Equal(effects, []string{"inquire of n1-1 about 1", "inquire of n2-1 about 0", "reached n1-1 false", "reached n2-1 false"}) {
		t.Errorf("got %q", effects)
	}
	d.expect(d.onTick(now.Add(tickInterval))) // once a second
	d.expect(d.onRequest(askedAs("2"), "key", callOf("2"), now))
	d.expect(d.onRelease(askedAs(""), "key", &messages.ReleaseSession{}, now))
	d.expect(d.onHeard("n9-1", now))
	d.expect(d.onHeard(peer1.ID, now), "reached n1-1 true", "carry to n1-1", "carry *messages.Carry_ReleaseSession to n1-1")
	d.expect(d.onHeard(peer1.ID, now), "reached n1-1 true")
}

func TestMachine_RequestToSilentNodeTimesOut(t *testing.T) {
	for name, row := range map[string]struct {
		ask  func(d *fixture)
		want string
	}{
		"a call":            {func(d *fixture) { d.carryTo(callOf("1")) }, "answer 1 OutcomeUnknown sent"},
		"a call, taken":     {func(d *fixture) { d.carryTo(callOf("1")); d.take() }, "answer 1 OutcomeUnknown sent"},
		"a repeatable call": {func(d *fixture) { d.carryTo(repeatableOf("1")) }, "answer 1 OutcomeUnknown sent"},
		"a catalogue": {func(d *fixture) {
			d.onRequest(askedAs("1"), "key", &messages.GetCatalogue{RequestId: "1"}, begin)
			d.describe(d.onLocated("key", peer1.Address, nil, begin))
		}, "refuse 1 McpServerUnreachable"},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t, nil)
			row.ask(d)
			for now := begin; now.Sub(begin) <= defaultBudget; now = now.Add(tickInterval) {
				if effects := d.describe(d.onTick(now)); slices.Contains(effects, row.want) {
					t.Fatalf("the request failed after %s", now.Sub(begin))
				}
			}
			if effects := d.describe(d.onTick(begin.Add(defaultBudget + 1))); !slices.Contains(effects, row.want) {
				t.Errorf("got %q", effects)
			}
			d.expectEmpty()
		})
	}
}

func TestMachine_FailsRequestShortlyAfterDeadline(t *testing.T) {
	call := callOf("1")
	call.DeadlineUnixMs = begin.Add(2 * time.Second).UnixMilli()
	d := newFixture(t, nil)
	d.carryTo(call)
	if carried := d.carryOf(d.open[d.id()], begin.Add(500*time.Millisecond)); carried.GetRemainingMs() != 1500 {
		t.Errorf("%d ms remain", carried.GetRemainingMs())
	}
	if carried := d.carryOf(d.open[d.id()], begin.Add(time.Minute)); carried.GetRemainingMs() != 1 {
		t.Errorf("%d ms remain of a deadline that has passed", carried.GetRemainingMs())
	}
	d.take()
	d.onHeard(peer1.ID, begin.Add(3*time.Second))
	d.onHeard(peer2.ID, begin.Add(3*time.Second))
	d.describe(d.onTick(begin.Add(3 * time.Second)))
	if len(d.open) != 1 {
		t.Error("the request failed early")
	}
	d.expect(d.onTick(begin.Add(3*time.Second+1)), "answer 1 OutcomeUnknown sent")
	d.expectEmpty()
	d.onRequest(askedAs("1"), "other", call, begin)
	d.describe(d.onTick(begin.Add(3 * time.Second)))
	d.expect(d.onTick(begin.Add(3*time.Second+1)), "refuse 1 McpServerUnreachable")
	d.expectEmpty()
}

func TestMachine_InquiresAboutSlowRequests(t *testing.T) {
	d := newFixture(t, nil)
	d.carryTo(callOf("1"))
	moved := d.id()
	d.onRequest(askedAs("2"), "key", callOf("2"), begin)
	d.onProgress(moved, begin.Add(900*time.Millisecond))
	now := begin.Add(inquireAfter)
	d.onHeard(peer2.ID, now)
	d.onHeard(peer1.ID, now)
	if effects := d.describe(d.onTick(now)); !slices.Contains(effects, "inquire of n1-1 about 1") {
		t.Errorf("got %q", effects)
	}
	for i := range maxInquiryIDs + 2 {
		d.onRequest(askedAs(fmt.Sprint("q", i)), "key", callOf("x"), now)
	}
	if effects := d.describe(d.onTick(now.Add(time.Second))); !slices.Contains(effects, fmt.Sprint("inquire of n1-1 about ", maxInquiryIDs)) {
		t.Errorf("the inquiry exceeds its limit: %q", effects[:2])
	}
}

func TestRouter_ForwardsToRestartedNode(t *testing.T) {
	d := newFixture(t, nil)
	restarted := Peer{ID: "n1-2", Node: "n1", Address: "n1"}
	d.carryTo(callOf("1"))
	later := begin.Add(time.Second)
	d.expect(d.onMembers([]Peer{selfPeer, peer1, peer2, restarted}, later)) // the previous instance still has its lease
	d.expect(d.onRequest(askedAs("2"), "key", callOf("2"), later), "locate key false")
	d.expect(d.onLocated("key", "n1", nil, later), "carry to n1-2")
	d.expect(d.onMembers([]Peer{selfPeer, peer2, restarted}, later), "answer 1 OutcomeUnknown sent")
	d.expect(d.onAnswered(&messages.Answered{Id: d.id(), By: restarted.ID, Content: &messages.Answered_CallDone{CallDone: &messages.CallDone{}}}, later),
		"*messages.Settled to n1-2", "answer 2")
	d.expectEmpty()
}

func TestMachine_LimitsRequestsInFlightPerNode(t *testing.T) {
	size := proto.Size(callOf("1"))
	for name, change := range map[string]func(*Deps){
		"in number": func(d *Deps) { d.MaxOpen = 2 },
		"in bytes":  func(d *Deps) { d.MaxBytes = 2 * size },
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t, change)
			d.carryTo(callOf("1"))
			d.expect(d.onRequest(askedAs("2"), "key", callOf("2"), begin), "carry to n1-1")
			d.expect(d.onRequest(askedAs("3"), "key", callOf("3"), begin), "refuse 3 Busy")
			d.describe(d.answered(true))
			d.expect(d.onRequest(askedAs("4"), "key", callOf("4"), begin), "carry to n1-1")
		})
	}
}

func TestMachine_LimitsQueuePerConnection(t *testing.T) {
	d := newFixture(t, nil)
	for i := range maxWaiting {
		d.onRequest(askedAs(fmt.Sprint(i)), "key", callOf("x"), begin)
	}
	d.expect(d.onRequest(askedAs("more"), "key", callOf("x"), begin), "refuse more Busy")
	d.expect(d.onRelease(askedAs(""), "key", &messages.ReleaseSession{}, begin))
	d.expect(d.onRequest(askedAs("other"), "other", callOf("x"), begin), "locate other false")
	d.expect(d.onCancel(askedAs("0"), &messages.CancelCall{}), "refuse 0 Cancelled")
	d.expect(d.onRequest(askedAs("again"), "key", callOf("x"), begin))
	if len(d.routes["key"].waiting) != maxWaiting || len(d.open) != maxWaiting+1 {
		t.Errorf("%d wait, %d are open", len(d.routes["key"].waiting), len(d.open))
	}
}

func TestMachine_ExpiresUnusedRoutesAndUndeliveredMessages(t *testing.T) {
	d := newFixture(t, nil)
	d.onRelease(askedAs(""), "unknown", &messages.ReleaseSession{}, begin)
	d.onRelease(askedAs(""), "key", &messages.ReleaseSession{}, begin)
	d.expect(d.onLocated("key", peer1.Address, nil, begin), "carry *messages.Carry_ReleaseSession to n1-1")
	d.onTick(begin.Add(defaultBudget + 1))
	if len(d.routes["unknown"].waiting) != 0 {
		t.Error("a notice waits for ever")
	}
	d.expect(d.onLocated("unknown", peer1.Address, nil, begin))
	d.onTick(begin.Add(routeTTL + 1))
	if len(d.routes) != 0 {
		t.Errorf("%d routes are remembered for ever", len(d.routes))
	}
}

func TestMachine_MergesResponsesFromAllNodes(t *testing.T) {
	part := func(d *fixture, of Peer) string {
		for _, id := range d.ids {
			if id[len(id)-len(of.ID):] == of.ID {
				return id
			}
		}
		t.Fatalf("%s was not asked", of.ID)
		return ""
	}
	listed := func(id, node string) *messages.Answered {
		return &messages.Answered{Id: id, By: node, Content: &messages.Answered_Connections{
			Connections: &messages.Connections{Connections: []*messages.ConnectionStatus{{Id: node}}},
		}}
	}
	for name, row := range map[string]struct {
		last func(d *fixture) []effect
		want []string
		n    int
	}{
		"node responds": {func(d *fixture) []effect { return d.onAnswered(listed(part(d, peer2), "n2-1"), begin) }, []string{"*messages.Settled to n2-1", "answer 1"}, 3},
		"node lost its response": {func(d *fixture) []effect {
			return d.onAnswered(&messages.Answered{Id: part(d, peer2), By: "n2-1"}, begin)
		}, []string{"*messages.Settled to n2-1", "answer 1 McpServerUnreachable"}, 2},
		"node left": {func(d *fixture) []effect { return d.onMembers([]Peer{selfPeer, peer1}, begin) }, []string{"answer 1"}, 2},
		"node restarted": {func(d *fixture) []effect {
			return d.onRefused(&messages.Refused{Id: part(d, peer2), By: "n2-2", Reason: anotherInstance}, begin)
		}, []string{"answer 1"}, 2},
		"node is overloaded": {func(d *fixture) []effect {
			return d.onRefused(&messages.Refused{Id: part(d, peer2), Reason: messages.Refused_REASON_BUSY}, begin)
		}, []string{"answer 1 Busy"}, 2},
		"node runs an earlier release": {func(d *fixture) []effect {
			return d.onRefused(&messages.Refused{Id: part(d, peer2), Reason: notKnown}, begin)
		}, []string{"answer 1 McpServerUnreachable"}, 2},
		"node is silent": {func(d *fixture) []effect { return d.gatherOverdue(begin.Add(defaultBudget + 1)) }, []string{"answer 1 McpServerUnreachable"}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			d := newFixture(t, nil)
			d.describe(d.onGather(askedAs("1"), &messages.ListConnections{RequestId: "1"}, begin))
			d.expect(d.onAnswered(listed(part(d, selfPeer), "n0-1"), begin), "*messages.Settled to n0-1")
			d.expect(d.onAnswered(listed(part(d, peer1), "n1-1"), begin), "*messages.Settled to n1-1")
			d.expect(d.onAnswered(listed(part(d, peer1), "n1-1"), begin), "*messages.Settled to n1-1") // duplicate
			d.expect(d.gatherOverdue(begin.Add(defaultBudget)))
			effects := row.last(d)
			d.expect(effects, row.want...)
			if listed := effects[len(effects)-1].(respond).response.(*messages.Connections); len(listed.GetConnections()) != row.n || listed.GetRequestId() != "1" {
				t.Errorf("connections = %v", listed)
			}
			d.expectEmpty()
		})
	}
}

func TestMachine_RepeatsAGatherForTheNodesThatHaveNotResponded(t *testing.T) {
	d := newFixture(t, nil)
	carries := func(effects []effect) map[string]*messages.Carry {
		byNode := map[string]*messages.Carry{}
		for _, one := range effects {
			if e, ok := one.(sendRequest); ok {
				byNode[e.to.ID] = e.carry
			}
		}
		return byNode
	}
	first := carries(d.onGather(askedAs("1"), &messages.Disconnect{RequestId: "1", Tenant: "acme"}, begin))
	answer := func(by Peer) []effect {
		closed := &messages.Answered_Disconnected{Disconnected: &messages.Disconnected{Closed: 1}}
		return d.onAnswered(&messages.Answered{Id: first[by.ID].GetId(), By: by.ID, Content: closed}, begin)
	}
	answer(peer1)
	answer(selfPeer)
	for _, step := range []struct {
		after   time.Duration
		repeats int
	}{{inquireAfter - 1, 0}, {inquireAfter, 1}, {inquireAfter + tickInterval, 0}, {2 * inquireAfter, 1}} {
		again := carries(d.onTick(begin.Add(step.after)))
		if len(again) != step.repeats || (step.repeats > 0 && !proto.Equal(again[peer2.ID], first[peer2.ID])) {
			t.Errorf("after %v, sent %v; want %d repeats of %v", step.after, again, step.repeats, first[peer2.ID])
		}
	}
	d.expect(answer(peer2), "*messages.Settled to n2-1", "answer 1")
	if again := carries(d.onTick(begin.Add(5 * inquireAfter))); len(again) != 0 {
		t.Errorf("after the last response, sent %v", again)
	}
	d.expectEmpty()
}

func TestMachine_RepeatsAGatherForItsOwnCarrier(t *testing.T) {
	d := newFixture(t, nil)
	d.onMembers([]Peer{selfPeer}, begin)
	d.expect(d.onGather(askedAs("1"), &messages.ListConnections{RequestId: "1"}, begin), "carry to n0-1")
	first := d.id()
	d.expect(d.onTick(begin.Add(inquireAfter)), "carry to n0-1")
	if d.id() != first {
		t.Errorf("the repeat has another ID: %q", d.ids)
	}
}

// The repeat of a lost node's write goes through this node's own carrier, which loses it in a restart.
func TestMachine_ResendsAWriteThatItsOwnCarrierHasLost(t *testing.T) {
	d := newFixture(t, nil)
	d.carryTo(repeatableOf("1"))
	d.take()
	d.onMembers([]Peer{selfPeer}, begin)
	d.expect(d.onLocated("key", selfPeer.Address, nil, begin), "carry to n0-1")

	now := begin.Add(inquireAfter)
	d.expect(d.onTick(now), "inquire of n0-1 about 1")
	d.expect(d.onTick(now.Add(tickInterval))) // once a second
	d.expect(d.refused(selfPeer.ID, notOwner, now), "locate key true")
	d.expect(d.onLocated("key", selfPeer.Address, nil, now), "carry to n0-1")

	// A slow call does not make the node count as silent to itself.
	d.take()
	now = now.Add(2 * defaultBudget)
	d.expect(d.onTick(now), "inquire of n0-1 about 1")
	done := &messages.Answered{Id: d.id(), By: selfPeer.ID, Content: &messages.Answered_CallDone{CallDone: &messages.CallDone{}}}
	d.expect(d.onAnswered(done, now), "*messages.Settled to n0-1", "answer 1")
	d.expect(d.onTick(now.Add(inquireAfter))) // an idle carrier gets no inquiry
	d.expectEmpty()
}

func TestMachine_OneTenantCannotUseAllRequestsToNode(t *testing.T) {
	d := newFixture(t, func(d *Deps) { d.MaxOpen = 16 })
	d.carryTo(callOf("first"))
	for i := range 14 {
		d.expect(d.onRequest(askedAs(fmt.Sprint("noisy", i)), "key", callOf("x"), begin), "carry to n1-1")
	}
	d.expect(d.onRequest(askedAs("more"), "key", callOf("x"), begin), "refuse more Busy")
	quiet := callOf("quiet")
	quiet.Target.Key = &messages.Key{Tenant: "quiet"}
	d.expect(d.onRequest(askedAs("quiet"), "key", quiet, begin), "carry to n1-1")
}
