package router_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/messages"
)

// tenants is the number of tenants. Each has one connection.
const tenants = 5

func targetOf(t testing.TB, tenant int) *messages.Target {
	t.Helper()
	key, err := messages.NewPoolKey(messages.Scope{Tenant: fmt.Sprint("tenant", tenant)}, "https://mcp.example.com/", messages.TransportHTTP, "")
	if err != nil {
		t.Fatal(err)
	}
	return &messages.Target{Key: key.Message(), Server: "crm"}
}

func digestOf(t testing.TB, tenant int) string {
	key, err := messages.PoolKeyOf(targetOf(t, tenant).GetKey())
	if err != nil {
		t.Fatal(err)
	}
	return key.Digest()
}

// fakePool is the Receive function of a node's pool.
func (l *testNode) fakePool(ctx actor.Context) {
	w := l.world
	message, ok := ctx.Message().(proto.Message)
	if _, system := ctx.Message().(actor.SystemMessage); !ok || system || ctx.Sender() == nil && !isRetire(message) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	l.received[fmt.Sprintf("%T", message)]++
	if ctx.Sender() != nil {
		l.senders = append(l.senders, ctx.Sender())
	}
	switch req := message.(type) {
	case *messages.CallTool:
		w.executed[req.GetTool()]++
		l.startRequest(ctx.Sender(), req.GetCallId(), req.GetDeadlineUnixMs(), func(cancelled bool) proto.Message {
			if cancelled {
				return &messages.CallDone{CallId: req.GetCallId(), Sent: true, Failure: messages.FailureOf(failure.New(failure.KindCancelled, "cancelled", nil))}
			}
			return &messages.CallDone{CallId: req.GetCallId(), Sent: true, Result: &messages.ToolResult{Text: req.GetTool()}}
		})
	case *messages.CancelCall:
		if end := l.running[ctx.Sender().String()+req.GetCallId()]; end != nil {
			end(true)
		}
	case *messages.GetCatalogue:
		snapshot := &messages.Snapshot{Version: 1, Etag: w.etag, Tools: w.tools, CacheScope: w.scope}
		l.startRequest(ctx.Sender(), req.GetRequestId(), req.GetDeadlineUnixMs(), func(bool) proto.Message {
			return &messages.Catalogue{RequestId: req.GetRequestId(), Snapshot: snapshot}
		})
	case *messages.ListConnections:
		ctx.Respond(&messages.Connections{RequestId: req.GetRequestId(), Connections: []*messages.ConnectionStatus{{Id: l.peer.Node}}})
	case *messages.Disconnect:
		ctx.Respond(&messages.Disconnected{RequestId: req.GetRequestId(), Closed: 1})
	}
}

func isRetire(message proto.Message) bool { _, is := message.(*messages.Retire); return is }

// startRequest responds to a request after a random delay. The world must be locked.
func (l *testNode) startRequest(sender *actor.PID, id string, deadline int64, answer func(cancelled bool) proto.Message) {
	w := l.world
	took := time.Duration(0)
	if w.maxWork > 0 {
		took = time.Duration(w.rollUnder(int(w.maxWork)))
	}
	if left := time.Until(time.UnixMilli(deadline)); deadline > 0 && left < took {
		took = max(0, left)
	}
	name := sender.String() + id
	end := func(cancelled bool) {
		if l.running[name] != nil && !l.dead {
			delete(l.running, name)
			l.system.Root.Send(sender, answer(cancelled))
		}
	}
	l.running[name] = end
	time.AfterFunc(took, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if l.stalled {
			l.held = append(l.held, func() {
				w.mu.Lock()
				defer w.mu.Unlock()
				end(false)
			})
			return
		}
		end(false)
	})
}

// recordResponse is the Receive function of a node's client.
func (l *testNode) recordResponse(ctx actor.Context) {
	message, ok := ctx.Message().(interface {
		proto.Message
		GetFailure() *messages.Failure
	})
	if !ok {
		return
	}
	id := ""
	switch answer := message.(type) {
	case *messages.CallDone:
		id = answer.GetCallId()
	case interface{ GetRequestId() string }:
		id = answer.GetRequestId()
	}
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	l.responses[id] = append(l.responses[id], timedResponse{message, time.Now()})
}

// ask sends a message from the node's client to its router.
func (l *testNode) ask(message proto.Message) {
	l.system.Root.RequestWithCustomSender(l.router, message, l.client)
}

// responsesTo returns the responses to a request.
func (l *testNode) responsesTo(id string) []timedResponse {
	l.world.mu.Lock()
	defer l.world.mu.Unlock()
	return slices.Clone(l.responses[id])
}

// stall pauses a node. If it stays paused, its lease expires and it loses its membership.
func (l *testNode) stall() {
	w := l.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.stalled || l.dead {
		return
	}
	began := time.Now()
	l.stalled, l.stalledAt = true, began
	still := func() bool { return l.stalled && time.Since(began) >= fence }
	time.AfterFunc(fence, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		l.lapsed = l.lapsed || still()
	})
	time.AfterFunc(lease, func() { w.removeMember(l, l.lapsed) })
}

// removeMember removes a node from the member list. It does nothing if the really argument is false.
func (w *world) removeMember(l *testNode, really bool) {
	w.mu.Lock()
	out := really && l.member
	l.member = l.member && !out
	w.mu.Unlock()
	if out {
		w.announceMembers()
	}
}

// wake resumes a stalled node, which exits if its lease has expired.
func (l *testNode) wake() {
	w := l.world
	w.mu.Lock()
	if !l.stalled {
		w.mu.Unlock()
		return
	}
	l.stalled = false
	l.downtime += time.Since(l.stalledAt)
	held := l.held
	l.held = nil
	lapsed := l.lapsed
	w.mu.Unlock()
	for _, one := range held {
		one()
	}
	if lapsed {
		time.AfterFunc(100*time.Millisecond, l.die)
	}
}

// die crashes a node. It stays a member until its lease expires.
func (l *testNode) die() {
	w := l.world
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.dead {
		return
	}
	l.dead = true
	if w.at[l.peer.Address] == l {
		delete(w.at, l.peer.Address)
	}
	time.AfterFunc(lease, func() { w.removeMember(l, true) })
}

// partition separates two nodes for a duration.
func (w *world) partition(a, b *testNode, during time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	which := pair(a.peer.Address, b.peer.Address)
	if w.cut[which] {
		return
	}
	w.cut[which] = true
	a.downtime += during
	b.downtime += during
	time.AfterFunc(during, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.cut, which)
	})
}

// aliveNodes returns the nodes that have not exited.
func (w *world) aliveNodes() []*testNode {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.nodes), func(l *testNode) bool { return l.dead })
}

// end stops all nodes, and drops the messages that they send while stopping.
func (w *world) end() {
	synctest.Wait()
	w.mu.Lock()
	lives := w.nodes
	for _, l := range lives {
		l.dead = true
	}
	w.mu.Unlock()
	for _, l := range lives {
		for _, one := range []*actor.PID{l.router, l.carrier, l.pool, l.client} {
			if err := l.system.Root.StopFuture(one).Wait(); err != nil {
				w.fault("%s does not stop: %v", one, err)
			}
		}
		supervise.Shutdown(l.system)
	}
	time.Sleep(time.Second) // lets the dead-letter throttle of Proto.Actor expire
}
