package gate_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

func TestDecide_TheMoreSpecificOfNeverAndAlwaysWins(t *testing.T) {
	for _, test := range []struct{ never, always, want string }{
		{"s__*", "s__refund", gate.ByAlways},
		{"s__refund*", "s__refund", gate.ByAlways},
		{"*", "s__*", gate.ByAlways},
		{"s__*", "s__*", gate.ByAlways},
		{"s__refund", "s__refund", gate.ByAlways},
		{"s__refund", "s__*", gate.ByNever},
		{"s__r*", "s__*", gate.ByNever},
		{"s__*", "s__delete", gate.ByNever},
	} {
		rules := rulesOf(t, approval.Rules{Never: []string{test.never}, Always: []string{test.always}})
		if got := rules.Decide(callOf("s", "refund", narrow.Write)); got.Rule != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}

func TestDecide_ReadingAnUndeclaredArgumentFailsClosed(t *testing.T) {
	for schema, isDeclared := range map[string]bool{
		`{"type":"object","properties":{"q":{}}}`:                             false,
		`{"type":"object","properties":{}}`:                                   false,
		`{"properties":{"q":{"type":7}},"additionalProperties":false}`:        false,
		`{"type":"object","properties":{"n":{}}}`:                             true,
		`{"type":"object","properties":{"q":{}},"required":["n"]}`:            true,
		`{"type":"object","properties":{"q":{}},"additionalProperties":true}`: true,
		`{"type":"object","properties":{"q":{}},"allOf":[{"$ref":"#/a"}]}`:    true,
		`{"type":"object"}`: true,
		``:                  true,
	} {
		call := callOf("s", "a", narrow.Write)
		call.RawSchema = []byte(schema)
		for _, when := range []string{"args.n == 1", "args['n'] == 1", "args.?n.orValue(0) == 1", "has(args.n)", "'n' in args", "args.all(k, args[k] == 1)"} {
			allowing := rulesOf(t, approval.Rules{}, approval.Rule{Name: "r", When: when, Then: journal.VerdictAllow})
			denying := rulesOf(t, approval.Rules{}, approval.Rule{Name: "r", When: "!(" + when + ")", Then: journal.VerdictDeny})
			if (allowing.Decide(call).Rule == "r") != isDeclared || (denying.Decide(call).Rule == "r") == isDeclared {
				t.Errorf("%s with %s: got %+v and %+v", when, schema, allowing.Decide(call), denying.Decide(call))
			}
		}
		// Neither an absent argument nor one that no condition reads is an error.
		unaffected := rulesOf(t, approval.Rules{}, approval.Rule{Name: "r", When: "!has(args.cc)", Then: journal.VerdictAllow})
		if got := unaffected.Decide(call); got.Rule != "r" {
			t.Errorf("%s: got %+v", schema, got)
		}
	}
}

func TestDecide_HoldsTheToolThatAPatternNearlyNames(t *testing.T) {
	for _, test := range []struct {
		pattern, tool string
		isHeld        bool
	}{
		{"shop__refnud", "refund", true},
		{"shop__refud", "refund", true},
		{"shop__reffund", "refund", true},
		{"shop__refand", "refund", true},
		{"shop_refund", "refund", true},
		{"shop.refund", "refund", true},
		{"Shop__refund", "refund", true},
		{"SHOP__*", "refund", true},
		{"shpo__refund", "refund", true},
		{"refund", "refund", true},
		{"shop__refund_order", "refundOrder", true},
		{"shop__refund_ordr", "refund_order", true},

		{"shop__refnud", "find", false},
		{"shop__refund_all", "refund", false},
		{"shop__refunds", "refund", false},
		{"shop__refnud*", "refund", false},
		{"shop__set_price", "get_price", false},
		{"shop__delete_role", "delete_rule", false},
		{"shop__unlock", "lock", false},
		{"shop__refund_v2", "refund_v1", false},
		{"shop__order_12", "order_21", false},
		{"shopb__refund", "refund", false},
		{"other__refund", "refund", false},
		{"shop__listed", "lasted", false}, // the server has it
		{"sh-op__down", "down", false},    // it belongs to an unreachable server
		{"note", "note", false},           // a host tool of another Spec
		{"read_file", "read_file", false},
	} {
		call := callOf("shop", test.tool, narrow.Write)
		call.Known = gate.KnownTools{
			Servers:    []journal.OfferedServer{{Name: "shop", Reachable: true, ToolCount: 2}, {Name: "sh-op"}},
			IsHostTool: func(name string) bool { return name == "note" },
			List:       func() []gate.Tool { return []gate.Tool{call.Tool, callOf("shop", "listed", narrow.Write).Tool} },
		}
		patterns := []string{test.pattern}
		for name, settings := range map[string]approval.Rules{
			"deny":   {Custom: []approval.Rule{{Name: "r", Tools: patterns, Then: journal.VerdictDeny}}},
			"ask":    {Custom: []approval.Rule{{Name: "r", Tools: patterns, Then: journal.VerdictAsk}}},
			"total":  {Custom: []approval.Rule{{Name: "r", Tools: patterns, Total: &approval.Total{Max: new(1.0), Per: "user", Period: "day"}, Then: journal.VerdictDeny}}},
			"always": {Always: patterns},
			"label":  {Labels: map[string][]string{"l": patterns}},
			"allow":  {Custom: []approval.Rule{{Name: "r", Tools: patterns, Then: journal.VerdictAllow}}},
			"both":   {Labels: map[string][]string{"l": {test.pattern, call.Tool.Full}}},
		} {
			settings.Never = []string{"shop__*"}
			rules := rulesOf(t, settings)
			want := test.isHeld && name != "allow" && name != "both"
			got := rules.Decide(call)
			if (got.Verdict == journal.VerdictAsk) != want || (want && !strings.Contains(got.Because, test.pattern)) {
				t.Errorf("%s, %+v: got %+v", name, test, got)
			}
			if warnings := fmt.Sprint(rules.Unmatched(call.Known)); strings.Contains(warnings, "nearly names "+call.Tool.Full+",") != want {
				t.Errorf("%s, %+v: the warnings are %s", name, test, warnings)
			}
		}
	}
}
