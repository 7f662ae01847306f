package router_test

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/cluster/carrier"
	"github.com/psych-systems/psych-go/internal/cluster/router"
	"github.com/psych-systems/psych-go/messages"
)

func TestRouter_PreservesCallFieldsAndAdjustsSendByForClockSkew(t *testing.T) {
	for skew, want := range map[time.Duration]*messages.CallDone{
		time.Hour:  {Result: &messages.ToolResult{Parts: []*messages.ContentPart{{Data: make([]byte, 1<<20), MediaType: "image/png"}}}},
		-time.Hour: {Failure: &messages.Failure{Rejected: true, RetryAfterMs: 7, LeaseExpired: true}},
	} {
		received := make(chan *messages.CallTool, 1)
		skewed := func(_ *router.Deps, c *carrier.Deps) {
			c.Clock = func() time.Time { return time.Now().Add(skew) }
			c.Pool = actor.NewPID(c.Pool.GetAddress(), "recorder")
		}
		withCluster(t, skewed, func(t *testing.T, w *world) {
			caller, owner := w.nodes[0], w.nodes[1]
			owner.spawn(actor.PropsFromFunc(func(ctx actor.Context) {
				if call, ok := ctx.Message().(*messages.CallTool); ok {
					received <- call
					done := proto.CloneOf(want)
					done.CallId = call.GetCallId()
					ctx.Respond(done)
				}
			}), "recorder")
			want.CallId = "1"
			sendBy := time.Now().Add(5 * time.Second)
			caller.ask(&messages.CallTool{CallId: "1", Target: targetOf(t, w.ownedBy(owner)), SendByUnixMs: sendBy.UnixMilli(), IdempotencyKey: "run/1"})
			if got := responseTo[*messages.CallDone](t, caller, "1"); !proto.Equal(got, want) {
				t.Fatalf("skew %v: the result changed in transit", skew)
			}
			if call := <-received; call.GetSendByUnixMs() != sendBy.Add(skew).UnixMilli() || call.GetIdempotencyKey() != "run/1" {
				t.Errorf("skew %v: the owner received %v", skew, call)
			}
		})
	}
}
