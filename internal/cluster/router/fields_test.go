package router_test

import (
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/release"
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

// A node of 0.8.0 or earlier would make the call without its metadata.
func TestRouter_SendsMetadataOnlyToNodesThatSupportIt(t *testing.T) {
	expectNeedsSupport(t, "send_metadata", &messages.CallTool{Metadata: []byte(`{"workspace":"w1"}`)}, "", "_v0.7.0+dev")
}

// A node of 0.12.0 would send the references as text.
func TestRouter_SendsFilesOnlyToNodesThatSupportThem(t *testing.T) {
	expectNeedsSupport(t, "send_files", &messages.CallTool{Files: []*messages.ContentPart{{Name: "/files/a"}}}, "_v0.12.0")
}

// expectNeedsSupport checks that a call with the given fields reaches a node of this release, but none that has one of
// oldTags. A call without them must reach every node.
func expectNeedsSupport(t *testing.T, feature string, fields *messages.CallTool, oldTags ...string) {
	for _, tag := range append(oldTags, release.Tag) {
		supports := tag == release.Tag
		withCluster(t, nil, func(t *testing.T, w *world) {
			w.set(func() { w.releaseTag = tag })
			caller := w.nodes[0]
			owner := w.startNode("added")
			w.announceMembers()
			time.Sleep(time.Second)
			target := targetOf(t, w.ownedBy(owner))

			call := &messages.CallTool{CallId: "1", Target: target, Tool: "with"}
			proto.Merge(call, fields)
			caller.ask(call)
			done := responseTo[*messages.CallDone](t, caller, "1")
			isUnsent := !done.GetSent() && strings.Contains(done.GetFailure().GetMessage(), "does not support "+feature)
			var reached bool
			w.set(func() { reached = len(w.carried["with"]) > 0 })
			if reached != supports || isUnsent == supports {
				t.Errorf("%q: the call reached the node: %t, and got %v", tag, reached, done)
			}

			caller.ask(&messages.CallTool{CallId: "2", Target: target, Tool: "without"})
			if done := responseTo[*messages.CallDone](t, caller, "2"); done.GetResult() == nil {
				t.Errorf("%q: a call without %s got %v", tag, feature, done)
			}
		})
	}
}
