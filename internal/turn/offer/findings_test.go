package offer_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func listOf(tools ...*messages.Tool) *messages.Snapshot {
	return &messages.Snapshot{Etag: "1", Tools: tools}
}

// findingsOf returns the findings about the server crm, one per line. Each starts with its code, or with "advice".
func findingsOf(t *testing.T, server offer.Server, rules ...approval.Rule) string {
	t.Helper()
	server.Alias = "crm"
	resolved, err := offer.Resolve(nil, []offer.Server{server}, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	process, err := gate.Compile(approval.Rules{Custom: rules})
	if err != nil {
		t.Fatal(err)
	}
	settings := offer.Settings{Rules: gate.Rules{Process: process}, IsHostTool: func(string) bool { return false }}
	var lines []string
	losses := 0
	for _, finding := range resolved.Findings(settings) {
		if finding.Code == "" {
			lines = append(lines, "advice: "+finding.Text)
		} else {
			lines = append(lines, fmt.Sprintf("%s: %s", finding.Code, finding.Text))
			losses++
		}
	}
	settings.OnlyLosses = true
	if got := resolved.Findings(settings); len(got) != losses {
		t.Errorf("a Run gets %v of the findings %q", got, lines)
	}
	return strings.Join(lines, "\n")
}

func TestFindings_NameOnlyWhatAKnownListLacks(t *testing.T) {
	for snapshot, want := range map[*messages.Snapshot]string{
		nil:                                 "", // the server is unreachable
		{}:                                  "", // it is closed to the tenant
		listOf(&messages.Tool{Name: "pay"}): "tool_missing: the server crm does not list these tools of its allow, so the model is not offered them: gone",
	} {
		server := offer.Server{Snapshot: snapshot, Resources: true, Tenant: narrow.All(), Spec: narrow.Of("pay", "gone", "new*", "read_resource")}
		if got := findingsOf(t, server); got != want {
			t.Errorf("the list %v has the findings %q", snapshot, got)
		}
	}
}

func TestFindings_PinsAreALossOnlyIfTheAgentLacksWhatItHad(t *testing.T) {
	kept := &messages.Tool{Name: "find"}
	added := &messages.Tool{Name: "export", Narrowed: true, Unpinned: toolcall.NewSincePinned}
	changed := &messages.Tool{Name: "pay", Narrowed: true, Unpinned: "changed since it was pinned: description"}
	all := narrow.All()
	for _, test := range []struct {
		name         string
		list         *messages.Snapshot
		tenant, spec narrow.Grant
		want         string
	}{
		{"a changed tool", listOf(kept, changed), all, all, "tool_unpinned"},
		{"a new tool", listOf(kept, added), all, all, "advice"},
		{"only new tools", listOf(added), all, all, "tool_unpinned"},
		{"a new tool that the Spec names", listOf(kept, added), all, narrow.Of("find", "export"), "tool_unpinned"},
		{"tools that the Spec does not allow", listOf(kept, added, changed), all, narrow.Of("find"), ""},
		{"tools that the tenant may not use", listOf(kept, added, changed), narrow.Of("find"), all, ""},
	} {
		got := findingsOf(t, offer.Server{Snapshot: test.list, Tenant: test.tenant, Spec: test.spec})
		if kind, _, _ := strings.Cut(got, ":"); kind != test.want {
			t.Errorf("%s: got %q", test.name, got)
		}
	}
}

func TestFindings_ToolsForResourcesDoNotHideThatPinsWithholdAllOthers(t *testing.T) {
	renamed := &messages.Tool{Name: "find_v2", Narrowed: true, Unpinned: toolcall.NewSincePinned}
	for _, overrides := range []map[string]spec.Override{nil, {"read_resource": {Description: "Reads."}}} {
		server := offer.Server{Snapshot: listOf(renamed), Tenant: narrow.All(), Spec: narrow.All(), Resources: true, Overrides: overrides}
		if got := findingsOf(t, server); !strings.HasPrefix(got, "tool_unpinned") {
			t.Errorf("with the overrides %v: got %q", overrides, got)
		}
	}
}

func TestFindings_NameAChangedToolBeforeNewOnes(t *testing.T) {
	list := listOf(&messages.Tool{Name: "find"})
	for i := range 6 {
		list.Tools = append(list.Tools, &messages.Tool{Name: fmt.Sprint("t", i), Narrowed: true, Unpinned: toolcall.NewSincePinned})
	}
	list.Tools = append(list.Tools, &messages.Tool{Name: "pay", Narrowed: true, Unpinned: "changed since it was pinned: description"})
	if got := findingsOf(t, offer.Server{Snapshot: list, Tenant: narrow.All(), Spec: narrow.All()}); !strings.Contains(got, "crm: pay, t0, ") {
		t.Errorf("got %q", got)
	}
}

func TestFindings_NameFewOfManyWithheldTools(t *testing.T) {
	list := listOf()
	for i := range 100 {
		list.Tools = append(list.Tools, &messages.Tool{Name: fmt.Sprint("t", i), Narrowed: true, Unpinned: toolcall.NewSincePinned})
	}
	const want = "tool_unpinned: pins withhold these new or changed tools of the server crm: t0, t1, t2, t3, t4 and 95 more; review them with: runtime pin --check"
	if got := findingsOf(t, offer.Server{Snapshot: list, Tenant: narrow.All(), Spec: narrow.All()}); got != want {
		t.Errorf("got %q", got)
	}
}

func TestFindings_SpareRulesThatOnlyLookMistaken(t *testing.T) {
	list := listOf(
		&messages.Tool{Name: "send", InputSchema: []byte(`{"properties":{"to":{}}}`)},
		&messages.Tool{Name: "pay", InputSchema: []byte(`{"properties":{"amount":{}}}`)},
		&messages.Tool{Name: "open", InputSchema: []byte(`{"properties":{},"additionalProperties":true}`)},
	)
	const onStage = "has(args.stage) && args.stage == 'live'"
	for _, test := range []struct {
		tools, when string
		isReported  bool
	}{
		{"crm__send", onStage, true},
		{"crm__send crm__pay", onStage, true},
		{"crm__send", "args.to == 'eve' || (has(args.bcc) && args.bcc == 'eve')", false},
		{"crm__send crm__pay", "has(args.amount) && args.amount > 1", false},
		{"crm__send cloud__deploy", onStage, false},
		{"crm__*", onStage, false},
		{"crm__open", onStage, false},
		{"mcp__crm__pay", "", true},
		{"mcp__crm__*", "", true},
		{"mcp__crm__pay crm__pay", "", false},
		{"mcp__*", "", false},
		{"proxy__crm__pay", "", false},
	} {
		rule := approval.Rule{Name: "r", Tools: strings.Fields(test.tools), When: test.when, Then: journal.VerdictDeny}
		got := findingsOf(t, offer.Server{Snapshot: list, Tenant: narrow.All(), Spec: narrow.All()}, rule)
		if strings.HasPrefix(got, "rule_unmatched") != test.isReported {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestFindings_KeepTheFaultsOfAListThatTheSpecChanges(t *testing.T) {
	list := listOf(&messages.Tool{Name: "pay"})
	list.SkippedTools = []string{"broken"}
	list.Stale = true
	server := offer.Server{
		Snapshot:  list,
		Tenant:    narrow.All(),
		Spec:      narrow.All(),
		Resources: true,
		Overrides: map[string]spec.Override{"pay": {Description: "Pays."}},
	}
	if got := findingsOf(t, server); !strings.Contains(got, "skipped: broken") || !strings.Contains(got, "its previous list") {
		t.Errorf("got %q", got)
	}
}
