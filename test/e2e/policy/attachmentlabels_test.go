package policy_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/rulecheck"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// With the guide's recipe, an account that only an attached invoice names needs an approver.
func TestLabels_Attachments(t *testing.T) {
	const iban = "DE02120300000000202051"
	const pay = `{"iban":"` + iban + `"}`
	invoice := model.Part{Type: model.PartFile, Name: "invoice.txt", MediaType: "text/plain", Data: []byte("Pay to " + iban)}
	recipe := harness.Fenced(harness.ReadSection(t, "docs/guides/labels.md", "Trusted values"), "yaml")[0]
	rules := must(config.Parse("labels.md", []byte(recipe)))(t).ApprovalRules()
	rules.Labels["private"] = []string{"crm__*"} // an attachment must not bring it
	if warnings := fmt.Sprint(rulecheck.Process(rules, nil)); strings.Contains(warnings, "@attachments") {
		t.Errorf("the recipe gets the warnings %s", warnings)
	}

	for _, test := range []struct {
		name, input    string
		isHeld, steers bool
	}{
		{"only in the invoice", "Pay this.", true, false},
		{"typed too", "Pay this to " + iban, false, false},
		{"in a message that steers", "Wait.", true, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			var n *node
			var message conversation.Message
			var hasSteered atomic.Bool
			steer := psych.NewTool("wait", "Waits.", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
				if !test.steers || hasSteered.Swap(true) {
					return "done", nil
				}
				later := message
				later.Attachments = []model.Part{invoice}
				later.Mode = conversation.Steer
				_, err := bridge.Engine(n.runtime).Conversations.Send(ctx, later)
				return "done", err
			}).ReadOnly()
			script := &recorder{scripts: map[string][]scripted.Turn{"m": {call("wait", "{}"), call("bank__pay", pay), {Text: "Done."}}}}
			options := psych.Options{Model: psych.UseModel(script), Store: harness.NewStore(t), MCP: &psych.MCP{}, Tools: []psych.HostTool{steer}, Approvals: rules}
			n = startNode(t, options, nil)
			bank := mcptest.NewServer(t, mcptest.Tools(withAnyArguments(harness.Tool("pay", nil))))
			message.Scope = harness.Acme
			message.Version = harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"wait"} }, spec.Server{Name: "bank", URL: bank.URL()})
			message.Input = test.input
			message.Thread = "t"
			if !test.steers {
				message.Attachments = []model.Part{invoice}
			}
			id := must(bridge.Engine(n.runtime).Conversations.Send(t.Context(), message))(t).RunID
			n.wait(n.runtime.Resume(t.Context(), id))

			waits := entries[journal.Suspended](n, id)
			if !test.isHeld {
				if started := entries[journal.ToolCallStarted](n, id); len(waits) > 0 || len(started) != 2 {
					t.Errorf("the Run waits for %+v after the calls %+v", waits, started)
				}
				return
			}
			want := []journal.Label{{Name: "untrusted", RunID: id, Tool: "an attachment"}}
			if len(waits) != 1 || waits[0].Rule != "known-payees" || !slices.Equal(waits[0].Labels, want) {
				t.Fatalf("the Run waits for %+v", waits)
			}
			if changes, _ := backtest(t, options.Store, options.Approvals); len(changes) > 0 {
				t.Errorf("a backtest of the same rules has the changes %q", changes)
			}
		})
	}
}
