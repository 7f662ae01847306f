package router_test

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/messages"
)

func TestRouter_ForwardsProgressFromAnotherNode(t *testing.T) {
	reporting := func(_ *router.Deps, c *carrier.Deps) { c.Pool = actor.NewPID(c.Pool.GetAddress(), "reporter") }
	withCluster(t, reporting, func(t *testing.T, w *world) {
		caller, owner := w.nodes[0], w.nodes[1]
		owner.spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			if call, ok := ctx.Message().(*messages.CallTool); ok {
				ctx.Respond(&messages.CallProgress{CallId: "unknown", Progress: 1})
				ctx.Respond(&messages.CallProgress{CallId: call.GetCallId(), Progress: 2})
			}
		}), "reporter")
		target, received := targetOf(t, w.ownedBy(owner)), make(chan *messages.CallProgress, 2)
		caller.spawn(actor.PropsFromFunc(func(ctx actor.Context) {
			switch message := ctx.Message().(type) {
			case *actor.Started:
				ctx.Request(caller.router, &messages.CallTool{CallId: "1", RunId: "run", Target: target, DeadlineUnixMs: time.Now().Add(time.Minute).UnixMilli()})
			case *messages.CallProgress:
				received <- message
			case *messages.CallDone:
				close(received)
			}
		}), "follower")
		if got := <-received; got.GetCallId() != "1" || got.GetProgress() != 2 {
			t.Errorf("progress = %v", got)
		}
	})
}
