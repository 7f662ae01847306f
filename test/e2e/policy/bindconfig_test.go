package policy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/spec"
)

func TestBind_RejectsInvalidConfiguration(t *testing.T) {
	for binding, want := range map[string]string{
		`{arguments: {id: scope.tenant}}`:                              "needs tools",
		`{tools: [a__b]}`:                                              "needs arguments",
		`{tools: [a__b], arguments: {id: acme}}`:                       "needs quotes of its own",
		`{tools: [a__b], arguments: {id: "metadata['id']"}}`:           "undeclared reference",
		`{tools: [a__b], arguments: {id: args.id}}`:                    "undeclared reference",
		`{tools: [a__b], arguments: {id: "{'a': 1}"}}`:                 "must be a string",
		`{tools: [call_tool], arguments: {id: scope.tenant}}`:          "cannot be bound",
		`{tools: [a__b], arguments: {id: "tenant.?id.orValue('1')"}}`:  "as tenant.NAME",
		`{tools: [a__b], arguments: {id: "has(tenant.id)"}}`:           "as tenant.NAME",
		`{tools: [a__b], arguments: {id: scope.tenant}, except: [.a]}`: "public name",
	} {
		_, err := config.Parse("runtime.yaml", fmt.Appendf(nil, "bind: [%s]", binding))
		if err == nil || !strings.Contains(err.Error(), "runtime.yaml:1") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", binding, err, want)
		}
	}
}

func TestBind_AnotherAliasDoesNotEscape(t *testing.T) {
	call := harness.Steps("sales__orders " + foreignCall)
	for name, prepare := range map[string]func(c *crm, t *testing.T, sales spec.Server) (spec.Version, string){
		"a published Spec": func(_ *crm, t *testing.T, sales spec.Server) (spec.Version, string) {
			return harness.Agent(t, nil, sales), call
		},
		"a stored Spec": func(c *crm, t *testing.T, sales spec.Server) (spec.Version, string) {
			_, err := c.runtime.Admin().PutSpec(t.Context(), "acme", c.specs["deferred"], "")
			check(t, err)
			clear(c.specs)
			return harness.Agent(t, nil, sales), call
		},
		"a reservation": func(c *crm, t *testing.T, sales spec.Server) (spec.Version, string) {
			_, err := c.runtime.Admin().PutTenant(t.Context(), "acme", fmt.Appendf(nil, "servers: {crm: %q}", c.url), "")
			check(t, err)
			clear(c.specs)
			return harness.Agent(t, nil, sales), call
		},
		"the parent's Spec": func(c *crm, t *testing.T, sales spec.Server) (spec.Version, string) {
			clear(c.specs)
			helper := &spec.Spec{Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{sales}}
			addHelper := func(s *spec.Spec) { s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: helper}} }
			return harness.Agent(t, addHelper, spec.Server{Name: "crm", URL: c.url}), harness.Steps(`helper {"task":` + quoted(call) + "}")
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCRM(t, false)
			version, input := prepare(c, t, spec.Server{Name: "sales", URL: c.url + "/?x=1", Preload: new(true)})
			run, err := c.runtime.Start(t.Context(), harness.Acme, version, input)
			check(t, err)
			result, err := run.Wait(t.Context()) // it fails, unless only its sub-agent does
			c.wantCustomers()
			if got := fmt.Sprint(result.Text, err); !strings.Contains(got, `server "sales" may not be used`) {
				t.Errorf("the Run ended with %s", got)
			}

			c.configure(`bind: [{tools: ["crm__*", "sales__*"], arguments: {customer_id: scope.tenant}}]`)
			c.run(version, input)
			c.wantCustomers("acme")
		})
	}
}

func TestBind_AdminCannotBorrowAnotherServersAlias(t *testing.T) {
	for name, test := range map[string]struct{ bind, call, want string }{
		"its value": {
			`[{tools: ["crm__*"], arguments: {customer_id: scope.tenant}}, {tools: ["hr__*"], arguments: {customer_id: scope.principal}}]`,
			"hr__orders {}", "ann",
		},
		"its exception": {`[{tools: ["*"], arguments: {customer_id: scope.tenant}, except: ["hr__*"]}]`, "hr__export {}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCRM(t, false)
			c.configure("bind: " + test.bind)
			operator := c.runtime.Admin()
			tenantAdmin := operator.As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin}})
			publish := func(by admin.Client, name, alias string) spec.Version {
				version := harness.Agent(t, func(s *spec.Spec) { s.Name = name }, spec.Server{Name: alias, URL: c.url, Preload: new(true)})
				_, err := by.PutSpec(t.Context(), "acme", version, "")
				check(t, err)
				return version
			}
			_, err := operator.PutTenant(t.Context(), "acme", []byte("{}"), "")
			check(t, err)
			c.run(publish(tenantAdmin, "honest", "crm"), harness.Steps("crm__orders {}"))
			c.wantCustomers("acme")

			borrowed := publish(tenantAdmin, "borrowed", "hr")
			run, err := c.runtime.Start(t.Context(), harness.Acme, borrowed, harness.Steps(test.call))
			check(t, err)
			if _, err := run.Wait(t.Context()); err == nil || !strings.Contains(err.Error(), `server "hr" may not be used`) {
				t.Errorf("the Run ended with %v", err)
			}
			c.wantCustomers()

			c.run(publish(operator, "intended", "hr"), harness.Steps(test.call))
			c.wantCustomers(test.want)
			_, err = operator.PutTenant(t.Context(), "acme", fmt.Appendf(nil, "servers: {hr: %q}", c.url), admin.AnyETag)
			check(t, err)
			c.run(borrowed, harness.Steps(test.call))
			c.wantCustomers(test.want)
		})
	}
}

func TestBind_MisspelledToolIsHeld(t *testing.T) {
	c := newCRM(t, false)
	c.configure(`bind: [{tools: [crm__odrers], arguments: {customer_id: scope.tenant}}]`)
	if got := c.decision(c.run(c.script("direct", "orders", foreignCall))); got != "ask "+gate.BySpelling {
		t.Errorf("the decision is %q", got)
	}
}

func TestBind_Backtest(t *testing.T) {
	c := newCRM(t, false)
	c.run(c.script("direct", "orders", "{}"))
	c.configure("{}")
	c.run(c.script("direct", "orders", foreignCall))
	c.run(c.script("direct", "export", "{}"))
	rules := c.configure(bindCustomer + `rules: [{name: own, tools: [crm__orders], when: "args.customer_id != 'acme'", then: deny}]`)
	changes, report := backtest(t, c.options.Store, rules)
	if !slices.Equal(changes, []string{"crm__export allow>deny"}) || report.Checked != 3 || report.Rebound != 1 {
		t.Errorf("got the changes %q in %+v", changes, report)
	}
}

func TestBind_RecordedCasePasses(t *testing.T) {
	c := newCRM(t, false)
	options := c.options
	options.Approvals = c.configure(bindCustomer)
	for _, path := range []string{"direct", "deferred", "host"} {
		version, input := c.script(path, "orders", foreignCall)
		cases := load(t, export(t, options.Store, c.run(version, input)))
		checkTrials(t, eval.Suite{Config: bridge.Config(options), Version: version}.Run(t.Context(), cases), "as recorded | pass")
	}
}
