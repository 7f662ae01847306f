package faults_test

import (
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

func TestCrashOfOneTenantLeavesTheOtherAlone(t *testing.T) {
	bank := newBank(t, "acme", "globex")
	decisions := make(chan psych.Supervision, 10)
	options := bank.options()
	// Acme's first request is for its first token, and the second for a refresh. Those of globex do not count.
	options.Faults = faults.New(t, faults.Replay("panic-before tokenrefresh NeedToken #2 tenant=acme"))
	options.OnSupervision = func(event psych.Supervision) { decisions <- event }
	runtime, err := psych.New(options)
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.Close(t.Context())
	expect(t, bank.pay(runtime, "acme"), journal.OutcomeOK)
	bank.issuer.RevokeTokens() // so acme's next payment needs a refresh

	// The server holds globex's payment until acme's actor has crashed and restarted.
	arrived := make(chan struct{}, 1)
	release := make(chan struct{})
	bank.server.On("tools/call", mcptest.Tell(arrived).Then(mcptest.Until(release), mcptest.Ordinary()).Once())
	globex := bank.start(runtime, "globex")
	<-arrived
	expect(t, bank.pay(runtime, "acme"), journal.OutcomeError) // rejected, and not sent again
	if missed := options.Faults.Missed(); len(missed) > 0 {
		t.Fatalf("%v is not among %v", missed, options.Faults.Happened())
	}
	for _, want := range []supervision.Decision{supervision.Restart, supervision.Restarted} {
		if event := <-decisions; event.Decision != want || event.Actor != "tokenrefresh" || event.Scope.Tenant != "acme" {
			t.Errorf("got %v for %v, want %v for acme", event, event.Scope, want)
		}
	}
	close(release)

	// Globex has paid once, with its own token, and none of its actors has failed. Acme has recovered.
	expect(t, bank.outcomes(globex), journal.OutcomeOK)
	expect(t, bank.pay(runtime, "acme"), journal.OutcomeOK)
	expect(t, bank.tokenOwners(), "acme", "globex", "acme")
	if len(decisions) > 0 {
		t.Errorf("another actor has failed: %v", <-decisions)
	}
}
