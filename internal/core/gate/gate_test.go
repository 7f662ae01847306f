package gate_test

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

func rulesOf(t rapid.TB, process approval.Rules, tenant ...approval.Rule) gate.Rules {
	settings, err := gate.Compile(process)
	list, problems := gate.CompileList("$", tenant)
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	return gate.Rules{Process: settings, Tenant: list}
}

func callOf(server, name string, class narrow.Class) gate.Call {
	return gate.Call{Tool: gate.NewTool(narrow.PublicName(server, name), server, name, class), Arguments: []byte(`{"n":1}`)}
}

// Rules.Gate is the oracle for the order without custom rules. Custom rules then change its result only as
// documented, in whichever list and order they appear.
func TestDecide_OrderOfChecks(t *testing.T) {
	patterns := rapid.SliceOfN(rapid.SampledFrom([]string{"s__a", "s__*", "t__a"}), 0, 1)
	verdicts := map[approval.Action]journal.Verdict{approval.Allow: journal.VerdictAllow, approval.Ask: journal.VerdictAsk, approval.Deny: journal.VerdictDeny}
	rapid.Check(t, func(t *rapid.T) {
		settings := approval.Rules{
			Selectors: rapid.SampledFrom([][]string{nil, {}, {"@read-only"}}).Draw(t, "selectors"),
			Always:    patterns.Draw(t, "always"), Never: patterns.Draw(t, "never"),
		}
		call := callOf("s", "a", rapid.SampledFrom([]narrow.Class{narrow.ReadOnly, narrow.Write, narrow.Destructive, ""}).Draw(t, "class"))
		policy := approval.Verdict{Action: approval.Action(rapid.IntRange(0, 3).Draw(t, "policy"))}
		call.Policy = func() approval.Verdict { return policy }
		action, because := settings.Gate("s__a", call.Tool.Class, policy)
		want, plain := verdicts[action], rulesOf(t, settings).Decide(call)
		if plain.Err != nil {
			plain.Because = plain.Err.Error()
		}
		if plain.Verdict != want || plain.Because != because {
			t.Fatalf("without custom rules: got %+v, want %s (%s)", plain, want, because)
		}
		var tenant []approval.Rule
		applies := map[journal.Verdict]bool{}
		for i := range rapid.IntRange(0, 4).Draw(t, "rules") {
			then := verdicts[approval.Action(rapid.IntRange(1, 3).Draw(t, "then"))]
			rule := approval.Rule{
				Name: fmt.Sprint(then, i), Then: then, Tools: rapid.SampledFrom([][]string{nil, {"s__*"}, {"t__a"}}).Draw(t, "tools"),
				When: rapid.SampledFrom([]string{"", "args.n == 1", "args.n == 2", "args.missing"}).Draw(t, "when"),
			}
			covers := rule.Tools == nil || rule.Tools[0] == "s__*"
			if covers && rule.When != "args.n == 2" && (rule.When != "args.missing" || then != journal.VerdictAllow) {
				applies[then] = true
			}
			if rapid.Bool().Draw(t, "tenant") {
				tenant = append(tenant, rule)
			} else {
				settings.Custom = append(settings.Custom, rule)
			}
		}
		wantRule := plain.Rule
		switch {
		case applies[journal.VerdictDeny]:
			want, wantRule = journal.VerdictDeny, "deny"
		case applies[journal.VerdictAsk] && want != journal.VerdictDeny:
			want, wantRule = journal.VerdictAsk, "ask"
		case applies[journal.VerdictAllow] && strings.HasPrefix(because, "the selector"):
			want, wantRule = journal.VerdictAllow, "allow"
		}
		if got := rulesOf(t, settings, tenant...).Decide(call); got.Verdict != want || !strings.HasPrefix(got.Rule, wantRule) {
			t.Fatalf("got %+v, want %s by %s", got, want, wantRule)
		}
	})
}

func TestDecide_MatchesShortenedAndSanitizedNames(t *testing.T) {
	const alias = "io_github_ExampleCorpTools_example-devtools-mcp"
	for _, c := range []struct {
		server, tool, pattern string
		restricts, permits    bool
	}{
		{alias, "list_network_requests", alias + "__*", true, true},
		{alias, "list_network_requests", alias + "__list_network_requests", true, true},
		{alias, "list_network_requests", narrow.PublicName(alias, "list_network_requests"), true, true},
		{"s", "send.mail", "s__send_mail", true, false},
		{"s", "send.mail", "s__send", false, false},
	} {
		call, patterns := callOf(c.server, c.tool, narrow.Write), []string{c.pattern}
		restricting := rulesOf(t, approval.Rules{Always: patterns, Labels: map[string][]string{"l": patterns}})
		if held, labelled := restricting.Decide(call).Rule == gate.ByAlways, len(restricting.LabelsOf(call.Tool)) == 1; held != c.restricts || labelled != c.restricts {
			t.Errorf("%+v: held %t, labelled %t", c, held, labelled)
		}
		for then, want := range map[journal.Verdict]bool{journal.VerdictDeny: c.restricts, journal.VerdictAllow: c.permits} {
			if got := rulesOf(t, approval.Rules{}, approval.Rule{Name: "r", Tools: patterns, Then: then}).Decide(call); (got.Rule == "r") != want {
				t.Errorf("%+v with a rule to %s: %+v", c, then, got)
			}
		}
	}
}

func TestCompile_CopiesSettings(t *testing.T) {
	patterns, call := []string{"s__a"}, callOf("s", "a", narrow.ReadOnly)
	rules := rulesOf(t, approval.Rules{Always: patterns, Labels: map[string][]string{"l": patterns}})
	patterns[0] = "other"
	if got := rules.Decide(call); got.Rule != gate.ByAlways || len(rules.LabelsOf(call.Tool)) != 1 {
		t.Errorf("got %+v and the labels %v", got, rules.LabelsOf(call.Tool))
	}
}

func TestDecide_ImpliedReadsHaveNormalizedPaths(t *testing.T) {
	rules := rulesOf(t, approval.Rules{Custom: []approval.Rule{
		{Name: "r", Tools: []string{"read_file"}, When: `args.path == '/files/\u00e4 b'`, Then: journal.VerdictDeny},
	}})
	for path, want := range map[string]bool{"/files/a\u0308\u202fb": true, "/files/a b": false} {
		passing := gate.Call{Tool: gate.NewTool("helper", "", "", narrow.ReadOnly).As("sub-agent"), Arguments: []byte(`{"files":["` + path + `"]}`)}
		if denied := rules.Decide(passing).Verdict == journal.VerdictDeny; denied != want || rules.Withholds(gate.Call{}, path) != want {
			t.Errorf("%q: denied = %t", path, denied)
		}
	}
}
