package router_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// panicOn is middleware that panics once, on a message of a type.
func panicOn(kind any, after bool, panicked *atomic.Bool) actor.ReceiverMiddleware {
	return func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(ctx actor.ReceiverContext, envelope *actor.MessageEnvelope) {
			meant := fmt.Sprintf("%T", envelope.Message) == fmt.Sprintf("%T", kind)
			if meant && !after && panicked.CompareAndSwap(false, true) {
				panic("before")
			}
			next(ctx, envelope)
			if meant && after && panicked.CompareAndSwap(false, true) {
				panic("after")
			}
		}
	}
}

// The routers or the carriers panic once on each type of message that they receive.
func TestRouter_RecoversFromPanicOnAnyMessage(t *testing.T) {
	testenv.Heavy(t, "simulates sixty clusters")
	for who, kinds := range map[string][]any{
		"router": {
			&actor.Started{}, &messages.GetCatalogue{}, &messages.CallTool{}, &messages.ListConnections{}, &messages.Disconnect{},
			&messages.CancelCall{}, &messages.ReleaseSession{}, &messages.Taken{}, &messages.Refused{}, &messages.Answered{},
			&messages.Heard{}, &messages.Piece{}, &messages.PieceTaken{}, router.MembersChanged{}, router.Moved{},
			router.Unreachable{}, &async.Done{},
		},
		"carrier": {
			&actor.Started{}, &messages.Carry{}, &messages.Inquire{}, &messages.Settled{}, &messages.Piece{},
			&messages.PieceTaken{}, &messages.Catalogue{}, &messages.CallDone{}, &messages.Connections{},
			&messages.Disconnected{}, carrier.MembersChanged{}, carrier.Disowned{}, &async.Done{},
		},
	} {
		for _, kind := range kinds {
			for when, after := range map[string]bool{"before": false, "after": true} {
				t.Run(fmt.Sprintf("%s %s %T", who, when, kind), func(t *testing.T) {
					panicked := &atomic.Bool{}
					faulty := panicOn(kind, after, panicked)
					withCluster(t, func(r *router.Deps, c *carrier.Deps) {
						if who == "router" {
							r.Middleware = append(r.Middleware, faulty)
						} else {
							c.Middleware = append(c.Middleware, faulty)
						}
					}, exerciseAllMessages)
					if !panicked.Load() {
						t.Error("the message never came")
					}
				})
			}
		}
	}
}

// exerciseAllMessages makes routers and carriers receive every type of message, and then checks that calls
// succeed.
func exerciseAllMessages(t *testing.T, w *world) {
	m := &model{w, map[string]*sentRequest{}}
	id := func() string { return fmt.Sprint("q", len(m.asked)) }
	l := w.nodes[0]
	call := func(tenant, size int) {
		m.ask(l, &messages.CallTool{
			CallId: id(), Tool: id(), Target: targetOf(t, tenant), Arguments: make([]byte, size), Repeatable: len(m.asked)%3 == 0,
		})
	}
	lost := 0
	w.set(func() {
		w.maxWork, w.delay = 2*time.Second, 20*time.Millisecond
		w.tools = []*messages.Tool{{Name: "large", InputSchema: make([]byte, 400<<10)}}
		w.watch = func(_ *testNode, _ *actor.PID, message proto.Message) bool {
			carried, is := message.(*messages.Carry)
			if lost > 0 && is && carried.GetCallTool() != nil {
				lost--
				return false
			}
			return true
		}
	})
	for _, owner := range w.nodes {
		tenant := w.ownedBy(owner)
		for range 3 {
			call(tenant, 10)
		}
		call(tenant, 400<<10)
		m.ask(l, &messages.GetCatalogue{RequestId: id(), Target: targetOf(t, tenant)})
		l.ask(&messages.ReleaseSession{Target: targetOf(t, tenant)})
		time.Sleep(time.Second)
		cancelled := fmt.Sprint("q", len(m.asked)-2)
		m.asked[cancelled].cancelled = true
		l.ask(&messages.CancelCall{CallId: cancelled, Target: targetOf(t, tenant)})
		w.set(func() { lost = 1 }) // the next call is dropped, so the inquiry about it is rejected
		call(tenant, 10)
		time.Sleep(5 * time.Second)
	}
	m.ask(l, &messages.ListConnections{RequestId: id()})
	m.ask(l, &messages.Disconnect{RequestId: id(), Tenant: "acme"})
	l.system.Root.Send(l.router, router.Unreachable{Address: "n1"})
	time.Sleep(5 * time.Second)
	w.startNode("n3")
	w.announceMembers()
	for tenant := range tenants {
		l.system.Root.Send(l.router, router.Moved{Digest: digestOf(t, tenant)})
		l.system.Root.Send(w.nodes[1].carrier, carrier.Disowned{Digest: digestOf(t, tenant)})
		call(tenant, 10)
	}
	time.Sleep(20 * time.Second)
	w.announceMembers() // the periodic member list
	time.Sleep(5 * time.Second)
	for _, owner := range w.nodes {
		call(w.ownedBy(owner), 400<<10)
		last := fmt.Sprint("q", len(m.asked)-1)
		if got := outcome(responseTo[*messages.CallDone](t, l, last)); got != last {
			t.Errorf("the last call to %s ended %s", owner.peer.ID, got)
		}
	}
	w.set(func() { w.panicked = true })
	time.Sleep(70 * time.Second) // late chunks expire
	m.check()
}
