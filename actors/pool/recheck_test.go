package pool

import (
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/messages"
)

// closeCRM is a policy that forbids the server alias "crm" for the tenant "a".
func closeCRM(key messages.PoolKey, target *messages.Target) error {
	if key.Scope().Tenant == "a" && target.GetServer() == "crm" {
		return failure.New(failure.KindAccessDenied, "closed", policy.ErrServerClosed)
	}
	return nil
}

func TestRecheck_StopsForbiddenConnectionOnceDrained(t *testing.T) {
	d := newFixture(t, 2, "a1", "b1")
	d.route("a1", request("1"), begin)
	d.route("b1", request("2"), begin)
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), CallsInFlight: 1})
	d.onRecheck(Recheck{closeCRM})
	d.expectRetireCheck(t, begin.Add(time.Hour), true)
	d.onStatus(&messages.ConnectionStatus{Id: d.id("a1"), CallsWaiting: 1})
	d.expectRetireCheck(t, begin.Add(time.Hour), false, "stop a1")
}

func TestRecheck_PermittedAliasGetsNewConnection(t *testing.T) {
	d := newFixture(t, 2, "a1")
	d.route("a1", request("1"), begin)
	d.onRecheck(Recheck{closeCRM})
	permitted := request("2")
	permitted.target.Server = "other"
	expect(t, d.route("a1", permitted, begin), "stop a1")
	expect(t, describe(d.onEnded(d.id("a1"), begin), d.names), "spawn a1", "route 2 to a1")
}

// A request from another node reaches the pool without any earlier check on this node.
func TestPool_ChecksPolicyOfIncomingRequests(t *testing.T) {
	system := supervise.NewSystem(zap.NewNop())
	defer supervise.Shutdown(system)
	pid := system.Root.Spawn(Props(Deps{Logger: zap.NewNop(), Admit: closeCRM, Connection: func(messages.PoolKey) *actor.Props {
		t.Error("a connection was created")
		return actor.PropsFromFunc(func(actor.Context) {})
	}}))
	defer func() { system.Root.StopFuture(pid).Wait() }()
	target := &messages.Target{Key: keyOf(t, "a", "host").Message(), Server: "crm"}
	reply, err := system.Root.RequestFuture(pid, &messages.GetCatalogue{RequestId: "1", Target: target}, time.Minute).Result()
	if list, _ := reply.(*messages.Catalogue); list.GetSnapshot() == nil || len(list.GetSnapshot().GetTools()) > 0 {
		t.Errorf("tool list = %v, %v; want an empty one", reply, err)
	}
	reply, err = system.Root.RequestFuture(pid, &messages.CallTool{CallId: "2", Target: target}, time.Minute).Result()
	if done, _ := reply.(*messages.CallDone); done.GetSent() || failure.KindOf(done.GetFailure().Err()) != failure.KindAccessDenied {
		t.Errorf("call = %v, %v; want it denied and unsent", reply, err)
	}
}
