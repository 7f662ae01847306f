package registry

import (
	"reflect"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/journal"
)

// ApprovalWidenings and RuleWidenings compare fields by hand. This test fails for a new field until it has a change
// here that they report, or a reason why no change of it can permit more.
func TestApprovalWidenings_CoverEveryField(t *testing.T) {
	strict := func() config.Config {
		total := &approval.Total{Of: "args.amount", Max: new(250.0), Per: "tenant", Period: "month"}
		return config.Config{
			Approvals: config.Approvals{Always: []string{"a__b"}, ByOther: true},
			Rules:     []approval.Rule{{Name: "r", Tools: []string{"a__*"}, When: "true", Total: total, Then: journal.VerdictDeny}},
			Bind:      []approval.Binding{{Tools: []string{"a__*"}, Arguments: map[string]string{"id": "scope.tenant"}}},
			Labels:    map[string][]string{"private": {"a__b"}},
		}
	}
	widen := map[string]func(*config.Config){
		"Selectors":    func(c *config.Config) { c.Approvals.Selectors = []string{} },
		"Always":       func(c *config.Config) { c.Approvals.Always = nil },
		"Never":        func(c *config.Config) { c.Approvals.Never = []string{"a__b"} },
		"ByOther":      func(c *config.Config) { c.Approvals.ByOther = false },
		"Custom":       func(c *config.Config) { c.Rules = nil },
		"Bind":         func(c *config.Config) { c.Bind = nil },
		"Series":       func(c *config.Config) { c.Approvals.Series.Tools = []string{"a__b"} },
		"MaxCalls":     func(c *config.Config) { c.Approvals.Series.MaxCalls = 21 },
		"MaxDuration":  func(c *config.Config) { c.Approvals.Series.MaxDuration = time.Hour },
		"Labels":       func(c *config.Config) { c.Labels = nil },
		"TrustedTools": func(c *config.Config) { c.TrustedTools = []string{"a__b"} },
		"Name":         func(c *config.Config) { c.Rules[0].Name = "s" },
		"Tools":        func(c *config.Config) { c.Rules[0].Tools = []string{"a__b"} },
		"When":         func(c *config.Config) { c.Rules[0].When = "false" },
		"Total":        func(c *config.Config) { c.Rules[0].Total = nil },
		"Then":         func(c *config.Config) { c.Rules[0].Then = journal.VerdictAsk },
		"Approvers":    func(c *config.Config) { c.Rules[0].Approvers = []string{"finance"} },
		"Of":           func(c *config.Config) { c.Rules[0].Total.Of = "0" },
		"Max":          func(c *config.Config) { c.Rules[0].Total.Max = new(251.0) },
		"Per":          func(c *config.Config) { c.Rules[0].Total.Per = "user" },
		"Period":       func(c *config.Config) { c.Rules[0].Total.Period = "day" },
	}
	harmless := map[string]string{
		"Reason":      "it is only shown",
		"ExpireAfter": "a call that waits longer still needs its approval",
	}
	if changes := ApprovalWidenings(strict().ApprovalRules(), strict().ApprovalRules()); len(changes) > 0 {
		t.Errorf("equal settings have the widenings %q", changes)
	}
	for _, settings := range []any{approval.Rules{}, approval.Rule{}, approval.Total{}, approval.Series{}, config.Approvals{}, config.TenantApprovals{}} {
		for field := range reflect.TypeOf(settings).Fields() {
			change := widen[field.Name]
			if change == nil {
				if harmless[field.Name] == "" {
					t.Errorf("%T.%s is new: make the widenings report it, and add it to this test", settings, field.Name)
				}
				continue
			}
			wider := strict()
			change(&wider)
			if len(ApprovalWidenings(strict().ApprovalRules(), wider.ApprovalRules())) == 0 {
				t.Errorf("a change of %T.%s is not reported", settings, field.Name)
			}
		}
	}
}
