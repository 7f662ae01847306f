package policyreplay

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

const everyKind = `
name: support
model: m
mcp_servers: [{name: mail, url: "https://mail.example/mcp", credential: key, on_demand: true}]
peers: [{name: billing, url: "https://billing.example"}]
tools: [lookup]
agents: [{name: helper, description: Helps., spec: {name: helper, model: m}}]
ask_user: true
client_tools: true
code_execution: {}
files: true
skills: [{files: {SKILL.md: "---\nname: a\ndescription: A skill.\n---"}}]
`

// testCalls tests one Run that calls the named tools in turn. The Run of its sub-agent is missing, and had the label
// old from web__fetch.
func testCalls(t *testing.T, rules approval.Rules, names ...string) Report {
	t.Helper()
	version, err := spec.Parse("spec", []byte(everyKind))
	if err != nil {
		t.Fatal(err)
	}
	entries := []journal.Entry{journal.RunStarted{
		Spec: version.Name(), Version: version.Hash(), Definition: version.Canonical(), Scope: messages.Scope{Tenant: "acme"}, Input: "go",
	}}
	for i, name := range names {
		id := fmt.Sprint("c", i)
		started := journal.ToolCallStarted{CallID: id, Name: name, Arguments: []byte("{}")}
		if server, tool, found := strings.Cut(name, "__"); found && server != "client" {
			started.Server, started.Tool = server, tool
		}
		var child []journal.Entry
		if name == "helper" {
			started.Child = "run_a-1"
			child = append(child, journal.ChildFinished{CallID: id, Child: started.Child, Labels: []journal.Label{{Name: "old", Tool: "web__fetch"}}})
		}
		entries = slices.Concat(entries, []journal.Entry{
			journal.TurnStarted{Turn: i + 1},
			journal.ModelCallFinished{Turn: i + 1, ToolCalls: []journal.RequestedCall{{CallID: id, Name: name, Arguments: "{}"}}}, started,
		}, child, []journal.Entry{journal.ToolCallFinished{CallID: id, Name: name, Outcome: journal.OutcomeOK}})
	}
	var records []journal.Record
	for i, entry := range entries {
		records = append(records, journal.Record{RunID: "run_a", Seq: int64(i + 1), At: time.Now().UTC(), Entry: entry})
	}
	store := memory.New(1)
	if err := store.Append(t.Context(), "run_a", 0, records); err != nil {
		t.Fatal(err)
	}
	rules.Selectors = []string{}
	settings, err := gate.Compile(rules)
	if err != nil {
		t.Fatal(err)
	}
	report, err := Run(t.Context(), Options{Store: store, Examples: 5, Gate: func(string) gate.Rules { return gate.Rules{Process: settings} }})
	if err != nil || report.UnreadableRuns > 0 {
		t.Fatalf("got %+v, %v", report, err)
	}
	return report
}

func TestRun_KnowsEveryKindOfTool(t *testing.T) {
	names := map[narrow.Kind]string{
		toolkind.Server: "mail__send", toolkind.Peer: "billing__ask", toolkind.Host: "lookup", toolkind.Client: "client__pick", toolkind.SubAgent: "helper",
	}
	for _, row := range toolkind.Table {
		name := names[row.Kind]
		if name == "" {
			name = row.Tools[0].Name
		}
		byKind := approval.Rule{Name: "kind", Tools: []string{name}, When: fmt.Sprintf("tool.kind == '%s'", row.Kind), Then: journal.VerdictDeny}
		if report := testCalls(t, approval.Rules{Custom: []approval.Rule{byKind}}, name); report.Changed != 1 {
			t.Errorf("%s: a rule for its name and kind gives %+v", name, report)
		}
		all := approval.Rules{Custom: []approval.Rule{{Name: "all", Then: journal.VerdictDeny}}}
		if report := testCalls(t, all, name); (report.Changed == 1) != (row.Gate == toolkind.Full || row.Gate == toolkind.NoSelectors) {
			t.Errorf("%s: a rule for all tools gives %+v", name, report)
		}
		// A client's result has every label, and the missing sub-agent has what its recorded labels imply.
		labelled := approval.Rules{
			Labels: map[string][]string{"untrusted": {"web__*"}},
			Custom: []approval.Rule{{Name: "leak", Tools: []string{"mail__last"}, When: "'untrusted' in labels", Then: journal.VerdictAsk}},
		}
		report, missing := testCalls(t, labelled, name, "mail__last"), row.Kind == toolkind.SubAgent
		if (report.Changed == 1) != (row.AllLabels || missing) || (report.LabelsIncomplete == 1) != missing {
			t.Errorf("%s: a rule for labels gives %+v", name, report)
		}
	}
}
