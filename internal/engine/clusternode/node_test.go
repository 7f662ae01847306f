package clusternode

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/carrier"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/pieces"
)

// silentActor represents the pool, and the router of another node. The tests send their messages.
type silentActor struct{}

func (silentActor) SendUserMessage(*actor.PID, any)   {}
func (silentActor) SendSystemMessage(*actor.PID, any) {}
func (silentActor) Stop(*actor.PID)                   {}

// startCarrier returns a node that has only a carrier, and a function that sends it a message from another node.
func startCarrier(t *testing.T) (node *Node, send func(message any)) {
	system := supervision.NewSystem(zap.NewNop())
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
		supervision.Shutdown(system)
	})
	node = &Node{system: system}
	node.carrier.Store(carrierPID)
	return node, func(message any) {
		system.Root.RequestWithCustomSender(carrierPID, message, actor.NewPID("elsewhere", "router"))
	}
}

// A call finishes on a draining node. The node must not leave until the caller's node has the response, or seems to be dead.
func TestWaitIdle_WaitsUntilResponseIsDelivered(t *testing.T) {
	const callID = "call"
	key, err := messages.NewPoolKey(messages.Scope{Tenant: "acme"}, "https://mcp.example.com/", messages.TransportHTTP, "")
	if err != nil {
		t.Fatal(err)
	}
	settled := &messages.Settled{Ids: []string{callID}}
	chunkTaken := func(index uint32) any { return &messages.PieceTaken{Whole: callID, Index: index} }
	const largeResult = 3 * pieces.Size / 2 // two chunks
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
			fromRouter: map[time.Duration]any{6 * time.Second: chunkTaken(0), 12 * time.Second: chunkTaken(1)},
			idleAfter:  12 * time.Second,
		},
		{name: "large result for a dead router", resultSize: largeResult, idleAfter: 10 * time.Second},
	} {
		t.Run(row.name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				node, send := startCarrier(t)
				call := &messages.CallTool{Target: &messages.Target{Key: key.Message()}}
				send(&messages.Carry{Id: callID, To: "draining", From: "caller", Content: &messages.Carry_CallTool{CallTool: call}})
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
