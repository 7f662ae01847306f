package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/narrow"
)

const foreignCall = `{"customer_id":"globex"}`

// foreignArguments draws arguments that name the customer "victim" in any way that some server would accept.
func foreignArguments(t *rapid.T, unique bool) string {
	names := rapid.SampledFrom([]string{
		"customer_id", "Customer_ID", "CUSTOMER_ID", "customerId", "customer-id", `customer\u005fid`, `\u0063ustomer_id`,
		"cuſtomer_id", "customer_id ", `customer_id\u0000`, "customer_id[]", `customer\u200b_id`,
	})
	values := rapid.SampledFrom([]string{`"victim"`, `["victim"]`, `{"$ne":"victim"}`, `null`, `""`, `7`, `"acme\",\"customer_id\":\"victim"`})
	drawn := rapid.SliceOfN(names, 0, 4)
	if unique {
		drawn = rapid.SliceOfN(names, 0, 1)
	}
	members := []string{`"note":"n"`}
	for _, name := range drawn.Draw(t, "names") {
		members = append(members, fmt.Sprintf(`"%s" : %s`, name, values.Draw(t, "value")))
	}
	return "{" + strings.Join(rapid.Permutation(members).Draw(t, "order"), ",") + "}"
}

func TestBind_NoCallReachesAnotherCustomer(t *testing.T) {
	c := newCRM(t, true)
	rapid.Check(t, func(t *rapid.T) {
		path := rapid.SampledFrom([]string{"direct", "deferred", "lead", "coder", "host", "gateway"}).Draw(t, "path")
		token := rapid.SampledFrom([]string{"ann", "globex"}).Draw(t, "caller")
		scope := callers[token].Scope
		arguments := foreignArguments(t, path == "gateway") // the gateway rejects duplicate names
		if path == "gateway" {
			c.call(client{token: token, spec: "direct"}, "crm__orders", arguments)
		} else {
			version, input := c.script(path, "orders", arguments)
			c.wait(c.runtime.Start(t.Context(), scope, version, input))
		}
		calls, requests := c.take()
		if len(calls) != 1 || calls[0].customer != scope.Tenant || calls[0].header != scope.Tenant {
			t.Fatalf("the server got %+v, want one call for %s", calls, scope.Tenant)
		}
		if want := fmt.Sprintf(`{"customer_id":%q,"note":"n"}`, scope.Tenant); path != "host" && calls[0].arguments != want {
			t.Errorf("the server got %s, want %s", calls[0].arguments, want)
		}
		for _, request := range requests {
			if shown := fmt.Sprintf("%s", request.Tools); strings.Contains(shown, "customer_id") {
				t.Errorf("the model was shown %s", shown)
			}
		}
	})
}

func TestBind_HidesTheArgumentEverywhere(t *testing.T) {
	c := newCRM(t, true)
	result := func(spec, call string) string {
		return only[journal.RunFinished](c.node, c.run(c.specs[spec], harness.Steps(call))).Text
	}
	session := c.connect("ann", "direct").session
	for where, text := range map[string]string{
		"a search":      result("deferred", `list_tools {"search":"orders"}`),
		"get_tool_info": result("deferred", `get_tool_info {"server":"crm","tool":"orders"}`),
		"the gateway":   c.post("ann", "/mcp/direct", `{"jsonrpc":"2.0","id":2,"method":"tools/list"}`, "Mcp-Protocol-Version", "2025-11-25", "Mcp-Session-Id", session).body,

		"a program's list":          result("coder", runLines("print(await list_tools())")),
		"a program's get_tool_info": result("coder", runLines("print(await get_tool_info(name='crm__orders'))")),
	} {
		if strings.Contains(text, "customer_id") || strings.Contains(text, "export") || !strings.Contains(text, "note") {
			t.Errorf("%s shows %s", where, text)
		}
	}

	c.take()
	c.run(c.specs["direct"], "Hello.")
	c.wait(c.runtime.Start(t.Context(), callers["globex"].Scope, c.specs["direct"], "Hello."))
	if _, requests := c.take(); !reflect.DeepEqual(requests[0].Tools, requests[1].Tools) {
		t.Errorf("two tenants got the definitions %s and %s", requests[0].Tools, requests[1].Tools)
	}
}

func TestBind_WithholdsToolWithoutTheArgument(t *testing.T) {
	c := newCRM(t, true)
	for _, path := range []string{"direct", "deferred", "lead", "coder"} {
		c.run(c.script(path, "export", foreignCall))
		c.wantCustomers()
		c.run(c.script(path, "regions", foreignCall))
		c.wantCustomers("")
	}
	c.post("ann", "/mcp/direct", `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"crm__export"}}`,
		"Mcp-Protocol-Version", "2025-11-25", "Mcp-Session-Id", c.connect("ann", "direct").session)
	c.wantCustomers()
	if warnings := only[journal.ModelCallFinished](c.node, c.run(c.specs["direct"], "Hello.")).WarningDetails; len(warnings) != 1 || warnings[0].Code != "tool_unbound" {
		t.Errorf("the Run has the warnings %+v", warnings)
	}

	c.configure(`bind: [{tools: [lookup, helper], arguments: {region: "'eu'"}}]`)
	for spec, name := range map[string]string{"direct": "lookup", "lead": "helper"} {
		tools, err := c.runtime.Tools(t.Context(), harness.Acme, c.specs[spec])
		check(t, err)
		if last := tools.Tools[len(tools.Tools)-1]; last.Name != name || last.ExcludedBy != narrow.PlaneBind || last.Why == "" {
			t.Errorf("the tools are %+v", tools.Tools)
		}
	}
	c.run(c.script("host", "", foreignCall))
	c.wantCustomers()
}

func TestBind_Values(t *testing.T) {
	c := newCRM(t, false)
	anonymous := psych.Scope{Tenant: "acme"}
	for _, test := range []struct {
		expression string
		scope      psych.Scope
		// want is the customer, or else the rule that refuses the call.
		want string
	}{
		{`scope.tenant + '/' + scope.principal`, harness.Acme, "acme/ann"},
		{`{'acme': 'C-1'}[scope.tenant]`, harness.Acme, "C-1"},
		{`{'globex': 'C-2'}[scope.tenant]`, harness.Acme, gate.ByBind},
		{`'user-' + scope.principal`, anonymous, gate.ByBind},
		{`''`, harness.Acme, gate.ByBind},
		{`[]`, harness.Acme, gate.ByBind},
		{`dyn(null)`, harness.Acme, gate.ByBind},
		{`scope.principal`, psych.Scope{Tenant: "acme", Principal: "base64:/files/id.txt"}, gate.ByBind},
		{`17`, harness.Acme, gate.ByBind},
	} {
		c.configure(fmt.Sprintf(`bind: [{tools: [crm__orders], arguments: {customer_id: %q}}]`, test.expression))
		version, input := c.script("direct", "orders", foreignCall)
		got := only[journal.ToolCallFinished](c.node, c.wait(c.runtime.Start(t.Context(), test.scope, version, input))).Rule
		if calls, _ := c.take(); len(calls) > 0 {
			got = calls[0].customer
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", test.expression, got, test.want)
		}
	}
}

func TestBind_InvalidValueRevealsNoSchema(t *testing.T) {
	type object = map[string]any
	schema := object{"type": "object", "required": []string{"note"}, "properties": object{
		"note":        object{"type": "string"},
		"customer_id": object{"enum": []string{"acme", "globex"}},
	}}
	tool := psych.NewTool("lookup", "Looks up.", func(context.Context, psych.Scope, object) (string, error) { return "done", nil })
	c := newCRM(t, false)
	c.options.Tools = []psych.HostTool{tool.WithSchema(schema).ReadOnly()}
	c.node = startNode(t, c.options, c.specs)
	c.configure(bindCustomer)
	for _, test := range []struct{ tenant, arguments, want string }{
		{"initech", `{"note":"a"}`, gate.ByBind},
		{"initech", `{"note":1.5}`, gate.ByBind},
		{"acme", `{}`, gate.ByArguments},
	} {
		version, input := c.script("host", "", test.arguments)
		finished := only[journal.ToolCallFinished](c.node, c.wait(c.runtime.Start(t.Context(), psych.Scope{Tenant: test.tenant}, version, input)))
		if finished.Rule != test.want || strings.Contains(fmt.Sprint(finished.Result, finished.Error), "globex") {
			t.Errorf("%+v: got the rule %q and %+v", test, finished.Rule, finished.Error)
		}
	}
}

// approve approves a Run's wait through the API, and continues the Run.
func (c *crm) approve(id, body string) {
	c.t.Helper()
	if got := c.post("approver", "/v1/runs/"+id+"/approve", body); got.status != http.StatusOK {
		c.t.Fatalf("cannot approve: %d %s", got.status, got.body)
	}
	c.wait(c.runtime.Resume(c.t.Context(), id))
}

func (c *crm) wantWait(id, arguments string) {
	c.t.Helper()
	waits := entries[journal.Suspended](c.node, id)
	if len(waits) == 0 || string(waits[len(waits)-1].Arguments) != arguments {
		c.t.Fatalf("the waits are %+v, want the last one for %s", waits, arguments)
	}
}

func TestBind_RulesAndApproversSeeTheRealCall(t *testing.T) {
	c := newCRM(t, true)
	c.configure(bindCustomer + `rules: [{name: own, tools: ["crm__*"], when: "args.customer_id != 'acme'", then: deny}]`)
	for _, path := range []string{"direct", "deferred", "lead", "coder"} {
		id := c.run(c.script(path, "refund", foreignCall))
		c.wantWait(id, `{"customer_id":"acme"}`)
		got := c.post("approver", "/v1/runs/"+id+"/approve", `{"arguments":{"customer_id":"globex"}}`)
		if got.status != http.StatusBadRequest || !strings.Contains(got.body, "has bound the argument customer_id") {
			t.Errorf("%s: an edit of the bound argument got %d %s", path, got.status, got.body)
		}
		c.approve(id, `{"arguments":{"note":"edited","Customer_ID":"globex"}}`)
		if calls, _ := c.take(); len(calls) != 1 || calls[0].arguments != `{"customer_id":"acme","note":"edited"}` {
			t.Errorf("%s: the server got %+v", path, calls)
		}
	}
}

func TestBind_AppliesToAWaitingCall(t *testing.T) {
	c := newCRM(t, true)
	for _, path := range []string{"direct", "deferred", "lead", "coder"} {
		c.configure("{}")
		id := c.run(c.script(path, "refund", foreignCall))
		c.wantWait(id, foreignCall)
		c.configure(bindCustomer)
		c.approve(id, `{"seen":1000}`)
		c.wantCustomers()
		c.wantWait(id, `{"customer_id":"acme"}`)
		if path == "coder" { // a replay finds a call by its bound arguments, so those must stay
			c.approve(id, `{"seen":1000}`)
			c.wantCustomers("acme")
			continue
		}
		c.configure("{}")
		c.approve(id, `{"seen":1000}`)
		c.wantCustomers("acme")
	}
}

func TestBind_HoldsIfAnotherNodeContinuesOnPostgreSQL(t *testing.T) {
	database := postgrestest.Start(t).Database()
	c := newCRM(t, false)
	var nodes []*node
	for range 2 {
		store := must(postgres.Open(t.Context(), database))(t)
		t.Cleanup(func() { _ = store.Close() })
		c.options.Store = store
		c.node = startNode(t, c.options, c.specs)
		c.configure(bindCustomer)
		nodes = append(nodes, c.node)
	}
	for _, path := range []string{"direct", "deferred", "lead"} {
		c.node = nodes[0]
		id := c.run(c.script(path, "refund", foreignCall))
		c.node = nodes[1]
		c.wantWait(id, `{"customer_id":"acme"}`)
		c.approve(id, `{"arguments":{"Customer_ID":"globex"}}`)
		c.wantCustomers("acme")
	}
}

func TestBind_ReplayedProgramRepeatsNoCall(t *testing.T) {
	c := newCRM(t, true)
	id := c.run(c.specs["coder"], harness.Steps(runLines("await crm__orders()", "await crm__refund(customer_id='globex')", "print('finished')")))
	c.wantCustomers("acme")
	c.approve(id, `{"seen":1000}`)
	c.wantCustomers("acme")
	if text := only[journal.RunFinished](c.node, id).Text; !strings.Contains(text, "finished") {
		t.Errorf("the program's result is %s", text)
	}
}

func TestBind_CoversRetriesAndSchedules(t *testing.T) {
	c := newCRM(t, false)
	c.configure("{}")
	version, input := c.script("direct", "refund", foreignCall)
	run, err := c.runtime.Admit(t.Context(), harness.Acme, version, input)
	check(t, err)
	check(t, c.runtime.Runs().Cancel(t.Context(), run, "ann"))
	c.configure(bindCustomer + "approvals: {selectors: []}")
	c.wait(c.runtime.Retry(t.Context(), run, version))
	c.wantCustomers("acme")

	schedules := c.runtime.Schedules(callers["globex"].Scope)
	_, input = c.script("direct", "refund", `{"customer_id":"acme"}`)
	schedule := must(schedules.Create(t.Context(), journal.ScheduleSettings{Spec: "direct", Input: input, Cron: "0 0 * * *"}))(t)
	c.wait(c.runtime.Resume(t.Context(), must(schedules.Run(t.Context(), schedule.ID))(t)))
	c.wantCustomers("globex")
}
