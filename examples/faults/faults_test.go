//testenv:gate This package costs more to link than to run.

// Package faults_test shows how to test an agent under injected faults.
package faults_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

func TestPaymentIsNeverSentTwice(t *testing.T) {
	for name, fault := range map[string]faults.Fault{
		"response is lost":  {What: faults.ResetAfter, Where: faults.Network, On: "tools/call", When: faults.Nth(1)},
		"run actor crashes": {What: faults.PanicBefore, Where: "run", On: "CallDone", When: faults.Nth(1)},
	} {
		t.Run(name, func(t *testing.T) {
			bank := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "pay"}))
			runtime, err := psych.New(psych.Options{
				Faults: faults.New(t, fault),
				Model: psych.UseModel(scripted.New(
					scripted.Turn{ToolCalls: []scripted.Call{{Name: "bank__pay"}}},
					scripted.Turn{Text: "Please check whether the payment arrived."},
				)),
				MCP:       &psych.MCP{},
				Approvals: approval.Rules{Selectors: []string{}},
				Egress:    egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
			})
			if err != nil {
				t.Fatal(err)
			}
			defer runtime.Close(t.Context())
			version, err := spec.New(spec.Spec{
				Name: "billing", Model: spec.Model{Model: "scripted"}, MCPServers: []spec.Server{{Name: "bank", URL: bank.URL()}},
			})
			if err != nil {
				t.Fatal(err)
			}
			acme := runtime.As(psych.Scope{Tenant: "acme"})
			id, err := acme.Admit(t.Context(), version, "Pay the invoice.")
			if err != nil {
				t.Fatal(err)
			}

			var outcomes []journal.Outcome
			for event, err := range acme.Events(t.Context(), id, 0) {
				if err != nil {
					t.Fatal(err)
				}
				if call, ok := event.Record.Entry.(journal.ToolCallFinished); ok {
					outcomes = append(outcomes, call.Outcome)
				}
			}
			if _, err := acme.Wait(t.Context(), id); err != nil {
				t.Errorf("run failed: %v", err)
			}
			if sent := len(bank.Requests("tools/call")); sent != 1 || !slices.Equal(outcomes, []journal.Outcome{journal.OutcomeUnknown}) {
				t.Errorf("payment was sent %d times, with outcomes %v", sent, outcomes)
			}
		})
	}
}
