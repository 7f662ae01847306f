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

func TestRouter_NodeWithoutLeaseReportsCallsAsUnsent(t *testing.T) {
	fenced := func(r *router.Deps, _ *carrier.Deps) { r.Valid = func() bool { return false } }
	withCluster(t, fenced, func(t *testing.T, w *world) {
		caller := w.nodes[0]
		for _, owner := range w.nodes {
			caller.ask(&messages.CallTool{CallId: owner.peer.ID, Tool: "write", Target: targetOf(t, w.ownedBy(owner))})
			done := responseTo[*messages.CallDone](t, caller, owner.peer.ID)
			if outcome(done) != "McpServerUnreachable, sent false" || !done.GetFailure().GetOwnFault() {
				t.Errorf("got %v", done)
			}
		}
		w.expectExecutions(0)
	})
}

func (w *world) expectExecutions(want int) {
	w.set(func() {
		if got := w.executed["write"]; got != want {
			w.fault("executed %d times, want %d", got, want)
		}
	})
}

func TestRouter_RunsCallOnceWhenOwnerLosesLease(t *testing.T) {
	for name, test := range map[string]struct {
		// delivered means that the call reaches the owner before the network partition starts. partition is
		// how long the partition lasts.
		delivered bool
		partition time.Duration
		want      string
	}{
		"result is fetched":       {true, budget - 3*time.Second, "write"},
		"unsent call is rerouted": {false, budget - 3*time.Second, "write"},
		"owner stays silent":      {true, 2 * budget, "OutcomeUnknown, sent true"},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nil, func(t *testing.T, w *world) {
				caller, owner, healed := w.nodes[0], w.nodes[1], time.Now().Add(test.partition)
				w.set(func() {
					w.watch = func(from *testNode, to *actor.PID, _ proto.Message) bool {
						return time.Now().After(healed) || from != owner && (test.delivered || to.GetAddress() != owner.peer.Address)
					}
				})
				caller.ask(&messages.CallTool{CallId: "1", Tool: "write", Target: targetOf(t, w.ownedBy(owner))})
				time.Sleep(lease)
				w.set(func() { owner.lapsed = true })
				w.removeMember(owner, true)
				if got := outcome(responseTo[*messages.CallDone](t, caller, "1")); got != test.want {
					t.Errorf("got %q, want %q", got, test.want)
				}
				w.expectExecutions(1)
			})
		})
	}
}
