package gate_test

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

func TestAfterUnknown_AllowExemptsNoCallFromTheSelectors(t *testing.T) {
	off := []approval.Rule{{Name: gate.AfterUnknown, Then: journal.VerdictAllow}}
	process, err := gate.Compile(approval.Rules{Custom: off})
	if err != nil {
		t.Fatal(err)
	}
	tenant, problems := gate.CompileList("$", off)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	call := gate.Call{Tool: gate.NewTool("shop__refund", "shop", "refund", narrow.Destructive), Arguments: []byte("{}")}
	if decision := (gate.Rules{Process: process, Tenant: tenant}).Decide(call); decision.Rule != gate.BySelectors {
		t.Errorf("got %+v, want the selectors to hold the refund", decision)
	}
}
