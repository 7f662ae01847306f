package policy_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	bindAccount = `bind: [{tools: ["crm__*", lookup], arguments: {customer_id: tenant.account}, except: [crm__regions]}]` + "\n"
	ownBind     = `{"bind": [{"tools": ["crm__*"], "arguments": {"customer_id": "'C-42'"}, "except": ["crm__regions"]}]}`
)

// callAs calls one of the server's tools along a path, for the caller with a token.
func (c *crm) callAs(token, path, tool, arguments string) {
	c.t.Helper()
	if path == "gateway" {
		body := fmt.Sprintf(`{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"crm__%s","arguments":%s}}`, tool, arguments)
		c.post(token, "/mcp/direct", body, "Mcp-Protocol-Version", "2025-11-25", "Mcp-Session-Id", c.connect(token, "direct").session)
		return
	}
	version, input := c.script(path, tool, arguments)
	c.wait(c.runtime.Start(c.t.Context(), callers[token].Scope, version, input))
}

func (c *crm) putPolicy(by admin.Client, tenant, policy string) error {
	etag := ""
	if _, err := by.Tenant(c.t.Context(), tenant); err == nil {
		etag = admin.AnyETag
	}
	_, err := by.PutTenant(c.t.Context(), tenant, []byte(policy), etag)
	return err
}

func (c *crm) acmeAdmin() admin.Client {
	return c.runtime.Admin().As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin}})
}

func TestBind_TenantWithoutTheValueIsNotOfferedTheTool(t *testing.T) {
	c := newCRM(t, true)
	for _, globex := range []string{"globx: {values: {account: C-7}}", "globex: {values: {acount: C-7}}"} {
		c.configure(bindAccount + "tenants: {acme: {values: {account: C-42}}, " + globex + "}")
		for _, path := range []string{"direct", "deferred", "lead", "coder", "host", "gateway"} {
			c.callAs("ann", path, "orders", foreignCall)
			c.callAs("globex", path, "orders", `{"customer_id":"C-42"}`)
			c.wantCustomers("C-42")
		}
		c.callAs("globex", "direct", "regions", "{}")
		c.wantCustomers("")
		tools := must(c.runtime.Tools(t.Context(), callers["globex"].Scope, c.specs["direct"]))(t)
		const warning = "crm__orders is withheld: the tenant lacks values.account, which the bound argument customer_id needs"
		if _, isOffered := tools.Definitions["crm__orders"]; isOffered || !slices.Contains(tools.Warnings, warning) {
			t.Errorf("globex has the tools %+v", tools)
		}
	}
}

func TestBind_NestedArgumentOnEveryPath(t *testing.T) {
	c := newCRM(t, true)
	c.server.AddTool(&mcp.Tool{Name: "find", InputSchema: json.RawMessage(pydanticSchema), Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}, c.serve)
	c.server.AddTool(&mcp.Tool{Name: "edit", InputSchema: json.RawMessage(pydanticSchema)}, c.serve)
	c.configure(`bind: [{tools: [crm__find, crm__edit], arguments: {params.customer_id: scope.tenant}}]`)
	const foreign, want = `{"params":{"note":"n","customer_id":"globex"}}`, `{"params":{"customer_id":"acme","note":"n"}}`
	wantCall := func(how string) {
		t.Helper()
		calls, requests := c.take()
		if len(calls) != 1 || calls[0].arguments != want {
			t.Errorf("%s: the server got %+v", how, calls)
		}
		for _, request := range requests {
			if shown := fmt.Sprintf("%s", request.Tools); strings.Contains(shown, "Customer Id") {
				t.Errorf("%s: the model was shown %s", how, shown)
			}
		}
	}
	for _, path := range []string{"direct", "deferred", "lead", "coder", "gateway"} {
		c.callAs("ann", path, "find", foreign)
		wantCall(path)
	}
	c.callAs("ann", "direct", "find", `{"params":`+quoted(`{"customer_id":"globex","note":"n"}`)+`}`)
	wantCall("an object in a string")

	id := c.run(c.script("direct", "edit", "{}"))
	if got := c.post("approver", "/v1/runs/"+id+"/approve", `{"arguments":`+foreign+`}`); got.status != http.StatusBadRequest {
		t.Errorf("an edit of the bound argument got %d %s", got.status, got.body)
	}
	c.approve(id, `{"arguments":{"params":{"note":"n"}}}`)
	wantCall("an edit")
}

func TestBind_ToolsSaysWhyAValueCannotMatch(t *testing.T) {
	c := newCRM(t, false)
	c.server.AddTool(&mcp.Tool{Name: "find", InputSchema: json.RawMessage(pydanticSchema)}, c.serve)
	c.server.AddTool(&mcp.Tool{Name: "pick", InputSchema: json.RawMessage(`{"type":"object","properties":{"customer_id":{"enum":["C-1","secret"]}}}`)}, c.serve)
	for _, test := range []struct{ tool, name, value, want string }{
		{"orders", "customer_id", "42", "customer_id has the type integer, but the tool's schema requires string"},
		{"find", "params.customer_id", "[a]", "params.customer_id has the type array, but the tool's schema requires string"},
		{"pick", "customer_id", "C-2", "does not satisfy the enum"},
		{"pick", "customer_id", "C-1", ""},
		{"find", "params.customer_id", "C-1", ""},
	} {
		c.configure(fmt.Sprintf("bind: [{tools: [crm__%s], arguments: {%s: tenant.id}}]\ntenants: {acme: {values: {id: %s}}}", test.tool, test.name, test.value))
		got := strings.Join(must(c.runtime.Tools(t.Context(), harness.Acme, c.specs["direct"]))(t).Warnings, "\n")
		if !strings.Contains(got, test.want) || (got == "") != (test.want == "") || strings.Contains(got, "secret") {
			t.Errorf("%+v: the warnings are %q", test, got)
		}
	}
}

func TestBind_RejectsInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		`{a: ""}`:                                "not empty",
		`{a: []}`:                                "not empty",
		`{a: null}`:                              "values.a",
		`{a: {b: 1}}`:                            "must be a string",
		`{a: [[1]]}`:                             "must be a string",
		`{a: 9007199254740992}`:                  "write it as a string",
		`{a: [-9007199254740993]}`:               "write it as a string",
		`{account-id: 1}`:                        "letters, digits",
		`{a: ` + strings.Repeat("x", 5000) + `}`: "more than 4096 bytes",
	} {
		_, err := config.Parse("runtime.yaml", fmt.Appendf(nil, "tenants: {acme: {values: %s}}", values))
		if err == nil || !strings.Contains(err.Error(), "runtime.yaml:1") || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", values, err, want)
		}
	}
}

func TestBind_LongIDReachesTheToolExactly(t *testing.T) {
	c := newCRM(t, false)
	const schema = `{"type":"object","properties":{"id":{"type":"integer"}}}`
	c.server.AddTool(&mcp.Tool{Name: "find", InputSchema: json.RawMessage(schema), Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}, c.serve)
	c.configure(`bind: [{tools: [crm__find], arguments: {id: int(tenant.id)}}]` + "\n" + `tenants: {acme: {values: {id: "9007199254740993"}}}`)
	c.callAs("ann", "direct", "find", "{}")
	if calls, _ := c.take(); len(calls) != 1 || calls[0].arguments != `{"id":9007199254740993}` {
		t.Errorf("the server got %+v", calls)
	}
}

func TestBind_OnlyAnOperatorSetsValues(t *testing.T) {
	c := newCRM(t, false)
	c.configure(bindAccount)
	operator := c.runtime.Admin()
	if warnings := must(operator.PutTenant(t.Context(), "acme", []byte("{}"), ""))(t).Warnings; !strings.Contains(fmt.Sprint(warnings), "acme lacks values.account") {
		t.Errorf("a policy without the value got the warnings %q", warnings)
	}
	if warnings := must(operator.CheckTenant(t.Context(), "acme", []byte("specs: []")))(t); len(warnings) > 0 {
		t.Errorf("a tenant that may use no Spec got the warnings %q", warnings)
	}
	const values = "values: {account: C-42}\n"
	check(t, c.putPolicy(operator, "acme", values))
	for _, policy := range []string{"{}", "values: {account: C-7}", "values: {account: C-42, other: 1}"} {
		if err := c.putPolicy(c.acmeAdmin(), "acme", policy); failure.KindOf(err) != failure.KindAccessDenied {
			t.Errorf("the tenant's admin stored %s: %v", policy, err)
		}
	}
	check(t, c.putPolicy(c.acmeAdmin(), "acme", values+"delete_runs: admin"))
	c.callAs("ann", "direct", "orders", foreignCall)
	c.wantCustomers("C-42")

	// A call that waits for approval must not be sent with the former value.
	id := c.run(c.script("direct", "refund", "{}"))
	check(t, c.putPolicy(operator, "acme", "values: {account: C-43}"))
	c.approve(id, `{"seen":1000}`)
	c.wantCustomers()
	c.wantWait(id, `{"customer_id":"C-43"}`)
	records, _, err := operator.Audit(t.Context(), "acme", admin.Page{})
	check(t, err)
	if !strings.Contains(fmt.Sprint(records), "widened: values.account is new or changed") {
		t.Errorf("the audit log is %+v", records)
	}
}

func TestBind_TenantsOwnIsRejectedWithItsReplacement(t *testing.T) {
	c := newCRM(t, false)
	_, inFile := config.Parse("runtime.yaml", []byte("tenants: {acme: "+ownBind+"}"))
	own := []approval.Binding{{Tools: []string{"crm__*"}, Arguments: map[string]string{"customer_id": "'C-42'"}}}
	inGo := c.runtime.SetTenants(map[string]psych.Tenant{"acme": {Bind: own}})
	replacement := regexp.MustCompile(`write (bind: .*) at the top level, and (values: .*) for this tenant`)
	for _, err := range []error{inFile, inGo, c.putPolicy(c.runtime.Admin(), "acme", ownBind)} {
		parts := replacement.FindStringSubmatch(fmt.Sprint(err))
		if parts == nil || failure.KindOf(err) != failure.KindSpecInvalid {
			t.Fatalf("got %v", err)
		}
		c.configure(parts[1] + "\ntenants: {acme: {" + parts[2] + "}}")
		c.callAs("ann", "direct", "orders", foreignCall)
		c.callAs("globex", "direct", "orders", foreignCall)
		c.wantCustomers("C-42")
	}
}

func TestBind_StoredOneStaysEnforced(t *testing.T) {
	c := newCRM(t, false)
	store := c.options.Store.(journal.AdminStore)
	key := journal.ResourceKey{Kind: registry.KindTenant, Tenant: "acme"}
	stored := journal.Resource{ResourceKey: key, Revision: must(store.AdminRevision(t.Context()))(t) + 1, At: time.Now(), Data: []byte(ownBind)}
	check(t, store.WriteResources(t.Context(), journal.AuditRecord{At: time.Now(), Action: "tenant.put", Tenant: "acme"}, stored))
	c.node = startNode(t, c.options, c.specs)
	operator := c.runtime.Admin()
	with := func(field string) string { return "{" + field + ", " + ownBind[1:] }

	// These are the steps of an upgrade. The tenant keeps its tools in each of them.
	for _, step := range []func(){
		func() {},
		func() { check(t, c.putPolicy(c.acmeAdmin(), "acme", with("delete_runs: admin"))) },
		func() { c.configure(bindAccount) },
		func() { check(t, c.putPolicy(operator, "acme", with("values: {account: C-42}"))) },
	} {
		step()
		c.callAs("ann", "direct", "orders", foreignCall)
		c.wantCustomers("C-42")
	}

	if err := c.putPolicy(c.acmeAdmin(), "acme", "values: {account: C-42}"); failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("the tenant's admin removed the binding: %v", err)
	}
	if err := c.putPolicy(operator, "acme", strings.Replace(ownBind, "42", "43", 1)); failure.KindOf(err) != failure.KindSpecInvalid {
		t.Errorf("a changed binding got %v", err)
	}
	check(t, c.putPolicy(operator, "acme", with("values: {account: C-7}")))
	if got := c.decision(c.run(c.script("direct", "orders", "{}"))); got != "deny "+gate.ByBind {
		t.Errorf("with two values for one argument, the decision is %q", got)
	}
	check(t, c.putPolicy(operator, "acme", "values: {account: C-7}"))
	c.callAs("ann", "direct", "orders", foreignCall)
	c.wantCustomers("C-7")
	records, _, err := operator.Audit(t.Context(), "acme", admin.Page{})
	check(t, err)
	if !strings.Contains(fmt.Sprint(records), "widened: bind: the argument customer_id of crm__* was removed or changed") {
		t.Errorf("the audit log is %+v", records)
	}
}

func TestBind_Functions(t *testing.T) {
	c := newCRM(t, false)
	engine := bridge.Engine(c.runtime)
	// start returns a Run that waits for its function, and the claimant for that call.
	start := func(thread string) (string, runstore.Claimant) {
		var message conversation.Message
		message.Scope = harness.Acme
		message.Version = harness.Agent(t, func(s *spec.Spec) { s.ClientTools = true })
		message.Input = harness.Steps("client__orders " + foreignCall)
		message.Thread = thread
		message.ClientTools = []journal.ClientTool{{Name: "orders", InputSchema: []byte(crmSchema), ReadOnly: true, Claimable: true}}
		id := must(engine.Conversations.Send(t.Context(), message))(t).RunID
		c.wait(c.runtime.Resume(t.Context(), id))
		callID := only[journal.Suspended](c.node, id).CallID
		return id, runstore.Claimant{CallID: callID, ID: "p", By: "ann", Checks: runstore.DecisionChecks{Gate: engine.Gate}}
	}
	const file = "bind: [{tools: [%q], arguments: {customer_id: tenant.account}}]\ntenants: {acme: {values: {account: %s}}}"
	for pattern, want := range map[string]string{"client__*": `{"customer_id":"C-42"}`, "*": foreignCall} {
		c.configure(fmt.Sprintf(file, pattern, "C-42"))
		id, claimant := start(pattern)
		wait, _, err := runstore.Claim(t.Context(), c.options.Store, id, claimant, time.Hour)
		if err != nil || string(wait.Arguments) != want {
			t.Errorf("%s: the function got %s, %v", pattern, wait.Arguments, err)
		}
		check(t, runstore.ReturnResult(t.Context(), c.options.Store, id, claimant, runstore.Result{Outcome: journal.OutcomeOK, Text: "done"}))
		if finished := only[journal.ToolCallFinished](c.node, c.wait(c.runtime.Resume(t.Context(), id))); finished.Outcome != journal.OutcomeOK {
			t.Errorf("%s: the call ended with %+v", pattern, finished)
		}
	}

	c.configure(fmt.Sprintf(file, "client__orders", "C-42"))
	id, claimant := start("changed")
	c.configure(fmt.Sprintf(file, "client__orders", "C-43"))
	if _, _, err := runstore.Claim(t.Context(), c.options.Store, id, claimant, time.Hour); !strings.Contains(fmt.Sprint(err), "changed the bound arguments") {
		t.Errorf("a claim with the former value got %v", err)
	}
}
