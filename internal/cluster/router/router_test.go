package router_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// withCluster runs a test against three nodes.
func withCluster(t *testing.T, change func(*router.Deps, *carrier.Deps), test func(t *testing.T, w *world)) {
	t.Helper()
	testenv.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, change)
		time.Sleep(time.Second)
		test(t, w)
		w.end()
		for _, fault := range w.faults {
			t.Error(fault)
		}
	})
}

// ownedBy returns a tenant whose connection the node owns.
func (w *world) ownedBy(l *testNode) int {
	for tenant := range 1000 {
		if ownerOf(digestOf(w.t, tenant), l.view).ID == l.peer.ID {
			return tenant
		}
	}
	w.t.Fatal("a node owns nothing")
	return 0
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// responseTo waits for the single response to a request.
func responseTo[A proto.Message](t *testing.T, l *testNode, id string) A {
	t.Helper()
	for range 600 {
		synctest.Wait()
		if len(l.responsesTo(id)) > 0 {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	answers := l.responsesTo(id)
	if len(answers) != 1 {
		t.Fatalf("%s has %d responses", id, len(answers))
	}
	typed, ok := answers[0].message.(A)
	if !ok {
		t.Fatalf("%s is answered by %T", id, answers[0].message)
	}
	return typed
}

func outcome(done *messages.CallDone) string {
	if done.GetFailure() == nil {
		return done.GetResult().GetText()
	}
	return fmt.Sprintf("%s, sent %v", done.GetFailure().GetKind(), done.GetSent())
}

func TestRouter_ForwardsLocalRequestUnchanged(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, w *world) {
		l := w.nodes[0]
		tenant := w.ownedBy(l)
		w.set(func() {
			w.watch = func(_ *testNode, to *actor.PID, message proto.Message) bool {
				if _, is := message.(*messages.Carry); is {
					t.Errorf("%s was carried to %s", message, to)
				}
				return true
			}
		})
		l.ask(&messages.CallTool{CallId: "1", Tool: "find", Target: targetOf(t, tenant)})
		if got := outcome(responseTo[*messages.CallDone](t, l, "1")); got != "find" {
			t.Errorf("call outcome = %s", got)
		}
		w.set(func() {
			if len(l.senders) != 1 || !l.senders[0].Equal(l.client) {
				t.Errorf("the pool was asked by %v", l.senders)
			}
		})
	})
}

func TestRouter_RemoteResponseHasCallersRequestID(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, w *world) {
		l, owner := w.nodes[0], w.nodes[1]
		tenant := w.ownedBy(owner)
		l.ask(&messages.CallTool{CallId: "my call", Tool: "find", Target: targetOf(t, tenant)})
		l.ask(&messages.GetCatalogue{RequestId: "my list", Target: targetOf(t, tenant)})
		l.ask(&messages.ReleaseSession{Target: targetOf(t, tenant)})
		if got := outcome(responseTo[*messages.CallDone](t, l, "my call")); got != "find" {
			t.Errorf("call outcome = %s", got)
		}
		if got := responseTo[*messages.Catalogue](t, l, "my list"); got.GetSnapshot().GetTools()[0].GetName() != "find" {
			t.Errorf("the tools are %v", got)
		}
		w.set(func() {
			for _, kind := range []string{"*messages.CallTool", "*messages.GetCatalogue", "*messages.ReleaseSession"} {
				if owner.received[kind] != 1 {
					t.Errorf("the owner's pool received %v", owner.received)
				}
			}
		})
	})
}

func TestRouter_CancelsCallOnOwningNode(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, w *world) {
		w.set(func() { w.maxWork = time.Hour })
		for i, owner := range w.nodes {
			id := fmt.Sprint("q", i)
			target := targetOf(t, w.ownedBy(owner))
			w.nodes[0].ask(&messages.CallTool{CallId: id, Tool: id, Target: target})
			time.Sleep(time.Second)
			w.nodes[0].ask(&messages.CancelCall{CallId: id, Target: target})
			if got := outcome(responseTo[*messages.CallDone](t, w.nodes[0], id)); got != "Cancelled, sent true" {
				t.Errorf("the call to %s ended %s", owner.peer.ID, got)
			}
		}
	})
}

func TestRouter_ChunksLargeArgumentsAndToolLists(t *testing.T) {
	for name, losses := range map[string]int{"no loss": 0, "some chunks lost": 100} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nil, func(t *testing.T, w *world) {
				l, tenant := w.nodes[0], w.ownedBy(w.nodes[1])
				arguments := bytes.Repeat([]byte("argument"), 1<<17)
				tools := []*messages.Tool{{Name: "large", InputSchema: bytes.Repeat([]byte("schema"), 1<<18)}}
				whole := 0
				w.set(func() {
					w.tools, w.drops, w.delay = tools, losses, 10*time.Millisecond
					w.watch = func(_ *testNode, _ *actor.PID, message proto.Message) bool {
						if _, is := message.(*messages.Piece); is {
							whole++
						}
						return true
					}
				})
				l.ask(&messages.GetCatalogue{RequestId: "list", Target: targetOf(t, tenant)})
				got := responseTo[*messages.Catalogue](t, l, "list").GetSnapshot().GetTools()
				if len(got) != 1 || !bytes.Equal(got[0].GetInputSchema(), tools[0].GetInputSchema()) {
					t.Errorf("%d tools arrived, or another schema", len(got))
				}
				l.ask(&messages.CallTool{CallId: "call", Tool: "large", Arguments: arguments, Target: targetOf(t, tenant)})
				if got := outcome(responseTo[*messages.CallDone](t, l, "call")); got != "large" {
					t.Errorf("call outcome = %s", got)
				}
				w.set(func() {
					if w.executed["large"] != 1 || whole < 14 {
						t.Errorf("the call ran %d times; %d chunks were sent", w.executed["large"], whole)
					}
					w.drops = 0
				})
				time.Sleep(2 * time.Minute)
				if census := l.census(); census.Leaving+census.Coming != 0 {
					t.Errorf("pieces are left: %+v", census)
				}
			})
		})
	}
}

// An abandoned message must free its share of the send window.
func TestRouter_LostChunksDoNotBlockLaterCalls(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, w *world) {
		l, tenant := w.nodes[0], w.ownedBy(w.nodes[1])
		lose := true
		w.set(func() {
			w.watch = func(_ *testNode, _ *actor.PID, message proto.Message) bool {
				_, is := message.(*messages.Piece)
				return !is || !lose
			}
		})
		large := make([]byte, 4<<20) // more chunks than the window allows
		deadline := time.Now().Add(2 * time.Second).UnixMilli()
		l.ask(&messages.CallTool{CallId: "lost", Tool: "lost", Arguments: large, Target: targetOf(t, tenant), DeadlineUnixMs: deadline})
		if got := outcome(responseTo[*messages.CallDone](t, l, "lost")); got != "OutcomeUnknown, sent true" {
			t.Errorf("the lost call ended %s", got)
		}
		w.set(func() { lose = false })
		l.ask(&messages.CallTool{CallId: "next", Tool: "next", Arguments: large, Target: targetOf(t, tenant)})
		if got := outcome(responseTo[*messages.CallDone](t, l, "next")); got != "next" {
			t.Errorf("the next call ended %s", got)
		}
	})
}

func TestRouter_CachesUnchangedToolLists(t *testing.T) {
	withCluster(t, func(r *router.Deps, _ *carrier.Deps) { r.MaxKept = 50_000 }, func(t *testing.T, w *world) {
		l := w.nodes[0]
		travelled := 0
		w.set(func() {
			w.tools = []*messages.Tool{{Name: "find", Description: strings.Repeat("x", 10_000)}}
			w.watch = func(_ *testNode, _ *actor.PID, message proto.Message) bool {
				if from, is := message.(*messages.Answered); is && len(from.GetCatalogue().GetSnapshot().GetTools()) > 0 {
					travelled++
				}
				return true
			}
		})
		list := func(id string, target *messages.Target) {
			t.Helper()
			l.ask(&messages.GetCatalogue{RequestId: id, Target: target})
			if got := responseTo[*messages.Catalogue](t, l, id).GetSnapshot(); len(got.GetTools()) != 1 || len(got.GetTools()[0].GetDescription()) != 10_000 {
				t.Errorf("%s got %v", id, got)
			}
		}
		target := targetOf(t, w.ownedBy(w.nodes[1]))
		for i := range 5 {
			list(fmt.Sprint("a", i), target)
		}
		w.set(func() { w.etag = "two" })
		list("b", target)
		if travelled != 2 {
			t.Errorf("the tools were sent %d times", travelled)
		}
		for i := range 20 {
			own := proto.CloneOf(target)
			own.Session = fmt.Sprint("run ", i)
			list(fmt.Sprint("c", i), own)
		}
		if kept := l.census().Kept; kept > 50_000 || kept < 30_000 {
			t.Errorf("%d bytes of tools are kept", kept)
		}
	})
}

func TestRouter_RejectsRequestsOverLimitAsBusy(t *testing.T) {
	for name, change := range map[string]func(*router.Deps, *carrier.Deps){
		"router request limit":  func(r *router.Deps, _ *carrier.Deps) { r.MaxOpen = 3 },
		"carrier request limit": func(_ *router.Deps, c *carrier.Deps) { c.MaxOpen = 3 },
		"router byte limit":     func(r *router.Deps, _ *carrier.Deps) { r.MaxBytes = 3300 },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, change, func(t *testing.T, w *world) {
				l, tenant := w.nodes[0], w.ownedBy(w.nodes[1])
				w.set(func() { w.maxWork = 5 * time.Second })
				for i := range 6 {
					l.ask(&messages.CallTool{CallId: fmt.Sprint("q", i), Tool: fmt.Sprint("q", i), Arguments: make([]byte, 1000), Target: targetOf(t, tenant)})
				}
				ends := map[string]int{}
				for i := range 6 {
					done := responseTo[*messages.CallDone](t, l, fmt.Sprint("q", i))
					ends[done.GetFailure().GetKind()]++
					if executed := w.executed[fmt.Sprint("q", i)]; (executed == 1) != (done.GetFailure() == nil) {
						t.Errorf("%v ran %d times", done, executed)
					}
				}
				if ends[""] != 3 || ends[string(failure.KindBusy)] != 3 {
					t.Errorf("the calls ended %v", ends)
				}
			})
		})
	}
}

func TestRouter_ListsAndDisconnectsOnAllNodes(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, w *world) {
		l := w.nodes[0]
		l.ask(&messages.ListConnections{RequestId: "list"})
		l.ask(&messages.Disconnect{RequestId: "close", Tenant: "acme"})
		var nodes []string
		for _, one := range responseTo[*messages.Connections](t, l, "list").GetConnections() {
			nodes = append(nodes, one.GetId())
			if one.GetNode() != one.GetId() {
				t.Errorf("the connection on %s reports node %q", one.GetId(), one.GetNode())
			}
		}
		if slices.Sort(nodes); !slices.Equal(nodes, []string{"n0", "n1", "n2"}) {
			t.Errorf("listed nodes = %v", nodes)
		}
		if got := responseTo[*messages.Disconnected](t, l, "close"); got.GetClosed() != 3 || got.GetFailure() != nil {
			t.Errorf("Disconnect returned %v", got)
		}
		// The request waits for a dead node only until its membership ends.
		w.nodes[2].die()
		l.ask(&messages.ListConnections{RequestId: "with a dead one"})
		if got := responseTo[*messages.Connections](t, l, "with a dead one"); len(got.GetConnections()) != 2 || got.GetFailure() != nil {
			t.Errorf("after the node left, got %v", got)
		}
		w.set(func() { w.nodes[1].stalled = true })
		l.ask(&messages.Disconnect{RequestId: "with a silent one", Tenant: "acme"})
		got := responseTo[*messages.Disconnected](t, l, "with a silent one")
		if got.GetClosed() != 1 || got.GetFailure().GetMessage() != "node n1 is not responding" {
			t.Errorf("with a silent node, Disconnect returned %v", got)
		}
		w.set(func() { w.nodes[1].stalled = false })
	})
}
