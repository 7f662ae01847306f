package servers_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/gateway"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

func TestRecipes_TenantSharesOneLogin(t *testing.T) {
	t.Parallel()
	issuer := mcptest.NewAuthorizationServer(t, mcptest.Authority{})
	tools := mcptest.Tools(harness.Tool("search", nil), mcptest.Tool{Name: "create"})
	notion := mcptest.NewServer(t, tools, mcptest.Protected(issuer, mcptest.Protection{}))
	front := httptest.NewUnstartedServer(nil)
	t.Cleanup(front.Close)
	local := strings.NewReplacer("https://mcp.notion.com/mcp", notion.URL(), "https://agents.example.com", "http://"+front.Listener.Addr().String())
	blocks := harness.Fenced(local.Replace(harness.ReadSection(t, "docs/guides/gateway.md", "Share one login with a tenant")), "yaml")
	versions := map[string]spec.Version{}
	for _, block := range blocks[:2] {
		version, err := spec.Parse("gateway.md", []byte(block))
		if err != nil {
			t.Fatal(err)
		}
		versions[version.Name()] = version
	}
	settings, err := config.Parse("gateway.md", []byte(blocks[2]))
	if err != nil {
		t.Fatal(err)
	}
	runtime := harness.Start(t, psych.Options{
		Model:     harness.ByInput(),
		MCP:       &psych.MCP{Secrets: &vault{}, Redirect: &harness.Consent{}},
		Store:     harness.NewStore(t),
		Approvals: settings.ApprovalRules(),
	})
	bot := messages.Scope{Tenant: "acme", Principal: "wiki-bot"}
	specs := func() map[string]spec.Version { return versions }
	api := httpapi.New(httpapi.Options{Runtime: runtime, Access: access.Known{"acme:wiki-bot-token": {Scope: bot}}, Specs: specs})
	front.Config.Handler = gateway.New(gateway.Options{Runtime: runtime, Door: api, Specs: specs})
	front.Start()
	if _, err := runtime.Probe(t.Context(), bot, psych.ProbeTarget(engine.ProbeTargetOf(versions["team-wiki"].Spec().MCPServers[0]))); err != nil {
		t.Fatal(err)
	}

	assistant := versions["team-assistant"]
	for user, tenant := range map[string]string{"ann": "acme", "bob": "acme", "eve": "globex"} {
		call, end := callOnce(t, runtime, messages.Scope{Tenant: tenant, Principal: user}, assistant, "wiki__notion__search")
		if (call.Outcome == journal.OutcomeOK) != (tenant == "acme") {
			t.Errorf("%s: outcome %q, result %q, error %v", user, call.Outcome, call.Result, end.Error)
		}
	}

	// A write needs one approval, in the user's Run.
	run, err := runtime.Start(t.Context(), messages.Scope{Tenant: "acme", Principal: "ann"}, assistant, "wiki__notion__create")
	if err != nil {
		t.Fatal(err)
	}
	if result, err := run.Wait(t.Context()); err != nil || len(result.Waits) != 1 {
		t.Fatalf("got %+v, %v", result, err)
	}
	if err := runtime.AsApprover(messages.Scope{Tenant: "acme", Principal: "cho"}).Approve(t.Context(), run.ID(), ""); err != nil {
		t.Fatal(err)
	}
	run, err = runtime.Resume(t.Context(), run.ID())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := run.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	calls := len(notion.Requests("tools/call"))
	logins := len(issuer.Requests(mcptest.AuthorizeEndpoint))
	if calls != 3 || logins != 1 {
		t.Errorf("%d calls after %d logins, want 3 after 1", calls, logins)
	}
}
