package gate_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

const deploySchema = `{"type":"object","properties":{
	"stage":{"default":"live"}, "force":{"default":false}, "count":{"default":500}, "limit":{"default":"auto"},
	"note":{"default":""}, "cc":{"default":[ ]}, "owner":{"default":null}, "name":{}, "items":{},
	"options":{"properties":{"stage":{"default":"live"}}}}}`

// deployment returns a call of the Spec root. It comes from a sub-agent unless subAgent is "".
func deployment(root, subAgent, arguments string) gate.Call {
	started := &journal.RunStarted{Spec: root}
	if subAgent != "" {
		started = &journal.RunStarted{Spec: subAgent, Parent: &journal.Parent{RootSpec: root}}
	}
	tool := gate.NewTool("ops__deploy", "ops", "deploy", narrow.Write)
	call := gate.NewCall(&journal.State{Started: started}, "", nil).Of(tool, []byte(arguments))
	call.RawSchema = []byte(deploySchema)
	call.Sources = func(string, bool) (gate.Finding, error) { return gate.Finding{}, nil }
	return call
}

// decideBy returns the decision on a call under one rule, which is named "r".
func decideBy(t *testing.T, when string, then journal.Verdict, call gate.Call) gate.Decision {
	return rulesOf(t, approval.Rules{}, approval.Rule{Name: "r", When: when, Then: then}).Decide(call)
}

func TestDecide_RestrictingRulesSeeDefaults(t *testing.T) {
	const isLive = `has(args.stage) && args.stage == 'live'`
	manyItems := `{"items":[` + strings.Repeat("1,", 2000) + `1]}`
	for _, test := range []struct {
		when, arguments string
		applies         bool
	}{
		{isLive, `{}`, true},
		{isLive, `{"stage":"test"}`, false},
		{`args.?stage.orValue('') == 'live'`, `{}`, true},
		{`'stage' in args && args['stage'] == 'live'`, `{}`, true},
		{isLive + ` && has(args.count) && args.count > 100`, `{}`, true},
		{isLive + ` && has(args.count) && args.count > 100`, `{"count":1}`, false},
		{isLive + ` && args.name == 'shop'`, `{"name":"shop"}`, true},
		{isLive + ` && args.name == 'shop'`, `{"name":"blog"}`, false},
		// A caller cannot escape by making the second evaluation too costly.
		{isLive + ` && args.items.exists(a, args.items.exists(b, a + b == 0))`, manyItems, true},
		// Nor by making it fail in another way, with which the rule would apply if stage were sent.
		{isLive + ` && args.name > 100`, `{"name":"500"}`, true},
		{isLive + ` && args.name > 100`, `{}`, true},
		{isLive + ` && args.name == 'shop'`, `{"Name":"shop"}`, true},
		{isLive + ` && args.name`, `{"name":"true"}`, true},
		{isLive + ` && args.items.exists(a, a > 100)`, `{"items":["500"]}`, true},
		{isLive + ` && args.items.exists(a, a > 100)`, `{"items":"500"}`, true},
		{isLive + ` && metadata.team == 'ops'`, `{}`, true},
		{`has(args.count) && args.name > args.count`, `{"name":"900"}`, true},
		{isLive + ` && args.name > 100`, `{"stage":"test","name":"500"}`, false},

		// These only test whether the call has the argument.
		{`has(args.force)`, `{}`, false},
		{`'force' in args`, `{}`, false},
		{`args.?force.hasValue()`, `{}`, false},
		{`args.?force != optional.none()`, `{}`, false},
		{`has(args.force) && args.force != null`, `{}`, false},
		// These defaults are harmless, empty, of another type, nested or never trusted.
		{`has(args.force) && args.force`, `{}`, false},
		{`has(args.note) && args.note != 'ok'`, `{}`, false},
		{`has(args.cc) && args.cc != ['ann']`, `{}`, false},
		{`has(args.owner) && args.owner != 'ann'`, `{}`, false},
		{`has(args.limit) && args.limit > 100`, `{}`, false},
		{`has(args.limit) && args.limit == 100`, `{}`, false},
		{`has(args.limit) && args.limit in [1, 2]`, `{}`, false},
		{`has(args.limit) && int(args.limit) > 100`, `{}`, false},
		{`has(args.limit) && args.limit * 2 > 100`, `{}`, false},
		{`has(args.limit) && args.limit.exists(a, a > 100)`, `{}`, false},
		{`has(args.limit) && !args.limit.all(a, a <= 100)`, `{}`, false},
		{`args.?limit.orValue([]).exists(a, a > 100)`, `{}`, false},
		{`has(args.limit) && has(args.limit.rows)`, `{}`, false},
		{`has(args.limit) && args.limit.rows > 100`, `{}`, false},
		{`has(args.limit) && args.limit`, `{}`, false},
		{`has(args.limit) && !args.limit`, `{}`, false},
		{`has(args.limit) ? args.limit > 100 : false`, `{}`, false},
		{`args.?limit.orValue(0) > 100`, `{}`, false},
		{`args.name == 'shop' && has(args.limit) && args.limit > 100`, `{"name":"shop"}`, false},
		{`args.name == 'shop' || has(args.limit) && args.limit > 100`, `{"name":"blog"}`, false},
		{`has(args.options.stage) && args.options.stage == 'live'`, `{"options":{}}`, false},
		{`has(args.stage) && !trusted(args.stage)`, `{}`, false},
	} {
		for _, then := range []journal.Verdict{journal.VerdictDeny, journal.VerdictAsk} {
			got := decideBy(t, test.when, then, deployment("ops", "", test.arguments))
			if (got.Rule == "r") != test.applies {
				t.Errorf("%s when %s, with %.40s: %+v", then, test.when, test.arguments, got)
			}
		}
	}

	omitting := deployment("ops", "", `{}`)
	if got := decideBy(t, isLive, journal.VerdictAllow, omitting); got.Verdict != journal.VerdictAsk {
		t.Errorf("a rule that allows has seen the default: %+v", got)
	}
	if got := decideBy(t, isLive, journal.VerdictAsk, omitting); got.Because != `the rule r (stage is omitted, and its default is "live")` {
		t.Errorf("the approver reads %q", got.Because)
	}
}

func TestDecide_RestrictingRulesSeeTheSubAgentsAboveTheCaller(t *testing.T) {
	started := &journal.RunStarted{Spec: "payer", Parent: &journal.Parent{RootSpec: "desk", ViaSpecs: []string{"claims", "review"}}}
	call := gate.NewCall(&journal.State{Started: started}, "", nil).Of(deployment("", "", `{}`).Tool, []byte(`{}`))
	for when, applies := range map[string]bool{
		`spec == 'claims'`:              true,
		`spec == 'review'`:              true,
		`spec == 'loans'`:               false,
		`spec != 'desk'`:                false,
		`!(spec in ['desk', 'claims'])`: false,
	} {
		if got := decideBy(t, when, journal.VerdictDeny, call); (got.Rule == "r") != applies {
			t.Errorf("%s: %+v", when, got)
		}
	}
}

func TestDecide_RestrictingRulesSeeASubAgentsName(t *testing.T) {
	for _, test := range []struct {
		when, root, subAgent string
		applies              bool
	}{
		{`spec == 'claims'`, "claims", "", true},
		{`spec == 'claims'`, "claims", "payer", true},
		{`spec == 'claims'`, "desk", "claims", true},
		{`spec in ['loans', 'claims']`, "desk", "claims", true},
		{`spec == 'claims' && has(args.stage) && args.stage == 'live'`, "desk", "claims", true},
		{`spec == 'claims' && args.name == 'shop'`, "desk", "claims", true}, // it cannot be evaluated

		{`spec == 'claims'`, "desk", "", false},
		{`spec == 'claims'`, "desk", "claims-faq", false},
		{`spec == 'claims' && has(args.name)`, "desk", "claims", false},
		{`spec != 'billing'`, "billing", "payer", false},
		{`!(spec in ['billing', 'payer'])`, "billing", "payer", false},
	} {
		for _, then := range []journal.Verdict{journal.VerdictDeny, journal.VerdictAsk} {
			got := decideBy(t, test.when, then, deployment(test.root, test.subAgent, `{}`))
			if (got.Rule == "r") != test.applies {
				t.Errorf("%s %+v: %+v", then, test, got)
			}
		}
	}

	nested := deployment("desk", "claims", `{}`)
	if got := decideBy(t, `spec == 'claims'`, journal.VerdictAllow, nested); got.Verdict != journal.VerdictAsk {
		t.Errorf("a rule that allows has seen the sub-agent's name: %+v", got)
	}
	if got := decideBy(t, `spec == 'claims'`, journal.VerdictAsk, nested); got.Because != "the rule r (the sub-agent is claims)" {
		t.Errorf("the approver reads %q", got.Because)
	}
}
