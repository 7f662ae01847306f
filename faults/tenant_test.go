package faults_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/messages"
)

// idleContext is enough of an actor's context for a fault that only panics.
type idleContext struct{ actor.Context }

// crashes passes a CallTool through a connection's middleware, and reports whether that panics.
func crashes(middleware []actor.ReceiverMiddleware) (crashed bool) {
	defer func() { crashed = recover() != nil }()
	receive := middleware[0](func(actor.ReceiverContext, *actor.MessageEnvelope) {})
	receive(idleContext{}, &actor.MessageEnvelope{Message: &messages.CallTool{}})
	return false
}

// crashedCalls gives each of the tenants a call, in order, and returns the positions of those that crashed, counted from 1.
func crashedCalls(plan *faults.Plan, tenants ...string) (positions []int) {
	for i, tenant := range tenants {
		if crashes(plan.ReceiveFor("connection", tenant)) {
			positions = append(positions, i+1)
		}
	}
	return positions
}

func TestTenant_CountsOnlyItsOwnOccurrences(t *testing.T) {
	plan := faults.New(t, faults.Replay(`
		panic-before connection CallTool #2 tenant=acme
		panic-before connection CallTool #1 tenant="Acme Corp"
		panic-before connection CallTool #3
		panic-before connection CallTool #1 tenant=initech`))
	if got := crashedCalls(plan, strings.Split("globex,acme,globex,acme2,acme,acme,Acme Corp", ",")...); !slices.Equal(got, []int{3, 5, 7}) {
		t.Errorf("the calls %v crashed", got)
	}
	if hit := plan.Hits()[1]; hit.String() != "panic-before connection CallTool #2 tenant=acme: CallTool, number 2" {
		t.Errorf("the second hit is %s", hit)
	}
	if got := plan.Happened(); !slices.Equal(got, []faults.Happened{{Where: "connection", On: "CallTool", N: 7}}) {
		t.Errorf("Happened = %v", got)
	}
	if missed := plan.Missed(); len(missed) != 1 || missed[0].Tenant != "initech" {
		t.Errorf("Missed = %v", missed)
	}
	if crashes(plan.Receive("connection")) {
		t.Error("an actor without a tenant got a tenant's fault")
	}
}

func TestTenant_RandomHitsIgnoreOtherTenantsAndAreReplayed(t *testing.T) {
	fault := faults.Fault{What: faults.PanicBefore, Where: "connection", On: "CallTool", When: faults.OneIn(4), Tenant: "acme"}
	alone := faults.New(t, fault)
	crashedCalls(alone, slices.Repeat([]string{"acme"}, 200)...)
	replayed := faults.New(t, faults.Replay(alone.String()))
	crashedCalls(replayed, slices.Repeat([]string{"globex", "acme", "globex"}, 200)...)
	if len(alone.Hits()) == 0 || !slices.Equal(alone.Hits(), replayed.Hits()) {
		t.Errorf("alone, the hits are %v, and among other tenants %v", alone.Hits(), replayed.Hits())
	}
}

// The positions are those of release 0.14.0, so that a plan that somebody has saved still reproduces its failure.
func TestPlan_WithoutTenantKeepsTheHitsOfItsSeed(t *testing.T) {
	plan := faults.New(t, faults.Replay("seed 7\npanic-before connection CallTool 1/4"))
	if got := fmt.Sprint(crashedCalls(plan, slices.Repeat([]string{"acme", "globex", ""}, 10)...)); got != "[11 15 16 21 26 30]" {
		t.Errorf("the calls %s crashed", got)
	}
}

func TestParseFault_ReadsTheTenantBeforeOrAfterADuration(t *testing.T) {
	for _, line := range []string{"delay run CallDone #1 1s tenant=acme", "delay run CallDone #1 tenant=acme 1s"} {
		if fault, err := faults.ParseFault(line); err != nil || fault.String() != "delay run CallDone #1 1s tenant=acme" {
			t.Errorf("%q is read as %q, %v", line, fault, err)
		}
	}
}
