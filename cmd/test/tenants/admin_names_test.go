package tenants_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	_ "github.com/psych-systems/psych-go/approval/cel"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// atEachDepth returns a Spec that edit has changed, and one whose sub-agent's sub-agent is that Spec.
func atEachDepth(t *testing.T, edit func(*spec.Spec)) []spec.Version {
	wrap := func(inner spec.Version) spec.Version {
		return harness.Agent(t, func(s *spec.Spec) {
			s.Agents = []spec.Agent{{Name: "inner", Description: "Helps.", Spec: new(inner.Spec())}}
		})
	}
	plain := harness.Agent(t, edit)
	return []spec.Version{plain, wrap(wrap(plain))}
}

// wantPublished publishes each Version for acme, expects the given kind of error, and deletes what it has published.
func wantPublished(t *testing.T, client admin.Client, what string, want failure.Kind, versions []spec.Version) {
	t.Helper()
	for i, version := range versions {
		_, err := client.PutSpec(t.Context(), "acme", version, "")
		if failure.KindOf(err) != want {
			t.Errorf("%s, Spec %d: got %v, want kind %q", what, i, err, want)
		}
		if err == nil {
			check(t, client.DeleteSpec(t.Context(), "acme", version.Name(), admin.AnyETag))
		}
	}
}

func TestTenantAdmin_CannotChooseAnExemptName(t *testing.T) {
	testenv.Bulky(t)
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	const url, denied = "https://own.example/mcp", failure.KindAccessDenied
	const policy = "rules: [{name: own, tools: [wiki__edit], then: allow}]\nservers:\n  erp: https://erp.example/mcp\n"
	long := strings.Repeat("x", 24) // the part of an alias that a truncated public name keeps
	root := harness.Start(t, psych.Options{AdminStore: harness.NewStore(t), MCP: &psych.MCP{}, Approvals: approval.Rules{
		Never: []string{"client__*", "erp__*", "git*", "my_crm__note", long + "__*", "researcher"}, Always: []string{"bank__*"},
		Custom: []approval.Rule{
			{Name: "a", Tools: []string{"shop__refund"}, When: "args.currency == 'eur'", Then: journal.VerdictAllow},
			{Name: "b", Tools: []string{"*"}, When: "tool.class == 'write'", Then: journal.VerdictAllow},
			{Name: "c", When: "tool.server in ['docs'] || tool.name.startsWith('safe')", Then: journal.VerdictAllow},
			{Name: "d", When: "tool.server != 'intranet'", Then: journal.VerdictAsk},
			{Name: "e", When: "tool.server == 'vault'", Then: journal.VerdictDeny},
		},
	}}).Admin()
	client := root.As(tenantAdmin)
	reset := func(text string) {
		_, err := root.PutTenant(t.Context(), "acme", []byte(text), admin.AnyETag)
		check(t, err)
	}
	_, err := root.PutTenant(t.Context(), "acme", []byte(policy), "")
	check(t, err)
	for alias, want := range map[string]failure.Kind{
		"client": denied, "client.": denied, "client..a": denied, "github": denied, "my.crm": denied, long + "y": denied, "erp.": denied,
		"shop": denied, "wiki": denied, "docs": denied, "safely": denied, "intranet": denied,
		"clients": "", "gi": "", "bank": "", "vault": "", "eur": "", "write": "", "docs2": "", "researcher": "",
	} {
		servers := atEachDepth(t, func(s *spec.Spec) { s.MCPServers = []spec.Server{{Name: alias, URL: url}} })
		peers := atEachDepth(t, func(s *spec.Spec) { s.Peers = []spec.Peer{{Name: alias, URL: url}} })
		wantPublished(t, client, alias, want, append(servers, peers...))
		wantPublished(t, root, alias+" by an operator", "", servers[:1])
		reserving := fmt.Sprintf("%s  %q: %s", policy, alias, url)
		if _, err := client.PutTenant(t.Context(), "acme", []byte(reserving), admin.AnyETag); failure.KindOf(err) != want {
			t.Errorf("reserving %s: got %v, want kind %q", alias, err, want)
		}
		reset(reserving)
		wantPublished(t, client, alias+" once reserved", "", servers)
		reset(policy)
	}
	for name, want := range map[string]failure.Kind{"researcher": denied, "erp__order": denied, "gitter": denied, "writer": ""} {
		wantPublished(t, client, "the sub-agent "+name, want, atEachDepth(t, func(s *spec.Spec) {
			s.Agents = []spec.Agent{{Name: name, Description: "Helps.", Spec: new(harness.Agent(t, nil).Spec())}}
		}))
	}
}

func TestTenantAdmin_StoredSpecWithAnExemptNameStillLoads(t *testing.T) {
	t.Parallel()
	options := psych.Options{AdminStore: harness.NewStore(t), MCP: &psych.MCP{}}
	version := harness.Agent(t, nil, spec.Server{Name: "client", URL: "https://own.example/mcp"})
	_, err := harness.Start(t, options).Admin().As(tenantAdmin).PutSpec(t.Context(), "acme", version, "")
	check(t, err)
	options.Approvals.Never = []string{"client__*"}
	client := harness.Start(t, options).Admin().As(tenantAdmin)
	if usable, _, err := client.UsableSpecs("acme", admin.Page{}); err != nil || len(usable) != 1 || usable[0].Version.Hash() != version.Hash() {
		t.Errorf("UsableSpecs = %v, %v", usable, err)
	}
	if _, err := client.RollbackSpec(t.Context(), "acme", version.Name(), version.Hash(), admin.AnyETag); failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("RollbackSpec = %v, want AccessDenied", err)
	}
}

func TestTenantAdmin_CannotRespellAReservedPeer(t *testing.T) {
	t.Parallel()
	const card, denied = "/.well-known/agent-card.json", failure.KindAccessDenied
	const policy = "servers:\n  a: https://a.example\n  b: https://b.example/a2a/billing\n  c: https://c.example/one" + card +
		"\n  d: https://d.example/cards/d.json\n  e: https://e.example/v1/mcp\n"
	root := harness.Start(t, psych.Options{AdminStore: harness.NewStore(t), MCP: &psych.MCP{}}).Admin()
	_, err := root.PutTenant(t.Context(), "acme", []byte(policy), "")
	check(t, err)
	client := root.As(tenantAdmin)
	for address, want := range map[string]failure.Kind{
		"a.example" + card: denied, "a.example/.well-known/agent.json": denied, "a.example/rpc": denied,
		"b.example/a2a/billing" + card + "?v=1": denied, "b.example/a2a/billing/%2Ewell-known/Agent-Card.json": denied,
		"b.example/a2a/billing/rpc": denied, "b.example": denied, "b.example" + card: denied, "b.example/cards/b.json": denied,
		"c.example/one": denied, "d.example/rpc": denied,
		"e.example/v1/sse": denied, "e.example/v1/mcp;v=1": denied, "e.example/x/..;/v1/mcp": denied, "e.example/v1/mcp/readonly": denied,
		"a.example:8443": "", "a.example.org": "", "b.example/a2a/billing2": "", "b.example/a2a/sales" + card: "", "c.example/two": "",
		"e.example/v2/mcp": "",
	} {
		url := "https://" + address
		wantPublished(t, client, url, want, append(
			atEachDepth(t, func(s *spec.Spec) { s.Peers = []spec.Peer{{Name: "other", URL: url}} }),
			harness.Agent(t, nil, spec.Server{Name: "other", URL: url})))
		if _, err := client.PutTenant(t.Context(), "acme", fmt.Appendf(nil, "%s  other: %q", policy, url), admin.AnyETag); failure.KindOf(err) != want {
			t.Errorf("reserving %s: got %v, want kind %q", url, err, want)
		}
		_, err := root.PutTenant(t.Context(), "acme", []byte(policy), admin.AnyETag)
		check(t, err)
	}
}
