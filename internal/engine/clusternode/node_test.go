package clusternode

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/chunks"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

// silentActor represents the pool, and the router of another node. The tests send their messages.
type silentActor struct{}

func (silentActor) SendUserMessage(*actor.PID, any)   {}
func (silentActor) SendSystemMessage(*actor.PID, any) {}
func (silentActor) Stop(*actor.PID)                   {}

// startCarrier returns a node that has only a carrier, and a function that sends it a message from another node.
func startCarrier(t *testing.T) (node *Node, send func(message any)) {
	system := supervise.NewSystem(zap.NewNop())
	system.ProcessRegistry.RegisterAddressResolver(func(*actor.PID) (actor.Process, bool) { return silentActor{}, true })
	carrierPID := system.Root.Spawn(carrier.Props(carrier.Deps{
		Pool:   actor.NewPID("elsewhere", "pool"),
		Self:   "draining",
		Owns:   func(string) bool { return true },
		Valid:  func() bool { return true },
		Clock:  time.Now,
		Logger: zap.NewNop(),
	}))
	t.Cleanup(func() {
		system.Root.StopFuture(carrierPID).Wait()
		supervise.Shutdown(system)
	})
	node = &Node{system: system}
	node.carrier.Store(carrierPID)
	return node, func(message any) {
		system.Root.RequestWithCustomSender(carrierPID, message, actor.NewPID("elsewhere", "router"))
	}
}

const callID = "call"

// newCall returns a tool call from another node.
func newCall(t *testing.T) *messages.Carry {
	key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme"}, "https://mcp.example.com/", messages.TransportHTTP, "")
	if err != nil {
		t.Fatal(err)
	}
	call := &messages.CallTool{Target: &messages.Target{Key: key.Message()}}
	return &messages.Carry{Id: callID, To: "draining", From: "caller", Content: &messages.Carry_CallTool{CallTool: call}}
}

// A call finishes on a draining node. The node must not leave until the caller's node has the response, or seems to be dead.
func TestWaitIdle_WaitsUntilResponseIsDelivered(t *testing.T) {
	settled := &messages.Settled{Ids: []string{callID}}
	chunkTaken := func(index uint32) any { return &messages.PieceTaken{Whole: callID, Index: index} }
	const largeResult = 5 * chunks.Size / 2 // three chunks
	for _, row := range []struct {
		name       string
		resultSize int
		// fromRouter holds the router's messages by their times.
		fromRouter map[time.Duration]any
		idleAfter  time.Duration
	}{
		{name: "slow link", fromRouter: map[time.Duration]any{300 * time.Millisecond: settled}, idleAfter: 300 * time.Millisecond},
		{name: "dead router", idleAfter: 2 * time.Second},
		{
			name:       "large result on a slow link",
			resultSize: largeResult,
			fromRouter: map[time.Duration]any{
				1900 * time.Millisecond: chunkTaken(0),
				3800 * time.Millisecond: chunkTaken(1),
				5700 * time.Millisecond: chunkTaken(2),
			},
			idleAfter: 5700 * time.Millisecond,
		},
		{name: "large result for a dead router", resultSize: largeResult, idleAfter: 2 * time.Second},
		{
			name:       "router dies during a large result",
			resultSize: largeResult,
			fromRouter: map[time.Duration]any{time.Second: chunkTaken(0)},
			idleAfter:  3 * time.Second,
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				node, send := startCarrier(t)
				send(newCall(t))
				send(&messages.CallDone{CallId: callID, Result: &messages.ToolResult{Text: strings.Repeat("x", row.resultSize)}})
				synctest.Wait()
				for delay, message := range row.fromRouter {
					time.AfterFunc(delay, func() { send(message) })
				}

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				start := time.Now()
				err := node.WaitIdle(ctx)
				if waited := time.Since(start); err != nil || waited < row.idleAfter || waited > row.idleAfter+100*time.Millisecond {
					t.Errorf("WaitIdle returned %v after %s, want %s", err, waited, row.idleAfter)
				}
			})
		})
	}
}

// The caller's node has exited, so no acknowledgement arrives. A short drain must still succeed, and leave time to release the lease.
func TestWaitIdle_MissingAcknowledgementDoesNotFailShortDrain(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		node, send := startCarrier(t)
		send(newCall(t))
		send(&messages.CallDone{CallId: callID})

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		err := node.WaitIdle(ctx)
		if waited := time.Since(start); err != nil || waited != 500*time.Millisecond {
			t.Errorf("WaitIdle returned %v after %s, want nil after half of its time", err, waited)
		}
	})
}

func TestWaitIdle_FailsWhileCallIsInFlight(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		node, send := startCarrier(t)
		send(newCall(t))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := node.WaitIdle(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("WaitIdle returned %v, want the context's error", err)
		}
	})
}

// A draining node still gets the requests that go to every node. On a slow link, one of them may always lack its acknowledgement.
func TestWaitIdle_IgnoresResponsesToOtherRequests(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		node, send := startCarrier(t)
		const interval = 100 * time.Millisecond
		for i := range 100 {
			id := strconv.Itoa(i)
			listing := &messages.Carry_ListConnections{ListConnections: &messages.ListConnections{}}
			request := time.AfterFunc(time.Duration(i)*interval, func() {
				send(&messages.Carry{Id: id, To: "draining", From: "caller", Content: listing})
				send(&messages.Connections{RequestId: id})
				time.AfterFunc(2*interval, func() { send(&messages.Settled{Ids: []string{id}}) })
			})
			defer request.Stop()
		}
		time.Sleep(interval / 2)

		start := time.Now()
		err := node.WaitIdle(t.Context())
		if waited := time.Since(start); err != nil || waited > 0 {
			t.Errorf("WaitIdle returned %v after %s, want nil immediately", err, waited)
		}
	})
}
