package policy_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const bindCustomer = `bind: [{tools: ["crm__*", lookup], arguments: {customer_id: scope.tenant}, except: [crm__regions]}]` + "\n"

// crmSchema permits further arguments, so that only the binding keeps another spelling of customer_id from the server.
const crmSchema = `{"type":"object","properties":{"note":{"type":"string"},` +
	`"customer_id":{"type":"string","x-mcp-header":"Customer"}},"required":["customer_id"]}`

// crm is a node whose agents use a server of the official Go SDK. The server has one key for all customers.
type crm struct {
	*node

	options psych.Options
	url     string
	server  *mcp.Server
	// specs holds the published Specs. Each reaches the server in another way.
	specs map[string]spec.Version

	mu       sync.Mutex
	calls    []crmCall
	requests []model.Request
}

// crmCall is a call as the server has received it. customer is what encoding/json reads from its arguments.
type crmCall struct{ arguments, customer, header string }

func newCRM(t *testing.T, withPrograms bool) *crm {
	c := &crm{}
	server := mcp.NewServer(&mcp.Implementation{Name: "crm", Version: "1"}, nil)
	for name, schema := range map[string]string{"orders": crmSchema, "refund": crmSchema, "regions": `{"type":"object"}`, "export": `{"type":"object"}`} {
		tool := &mcp.Tool{Name: name, InputSchema: json.RawMessage(schema), Annotations: &mcp.ToolAnnotations{ReadOnlyHint: name != "refund"}}
		server.AddTool(tool, c.serve)
	}
	front := nettest.NewServer(t, mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true}))
	t.Cleanup(front.Close)
	c.server = server
	c.url = front.URL + "/mcp"

	shown := spec.Server{Name: "crm", URL: c.url, Preload: new(true)}
	helper := &spec.Spec{Model: spec.Model{Model: "m"}, MCPServers: []spec.Server{shown}}
	c.specs = map[string]spec.Version{}
	publish := func(name string, change func(*spec.Spec), servers ...spec.Server) {
		c.specs[name] = harness.Agent(t, func(s *spec.Spec) {
			s.Name = name
			change(s)
		}, servers...)
	}
	publish("direct", func(s *spec.Spec) { s.Tools = []string{"lookup"} }, shown)
	publish("deferred", func(*spec.Spec) {}, spec.Server{Name: "crm", URL: c.url, Preload: new(false)})
	publish("lead", func(s *spec.Spec) { s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: helper}} })
	c.options = psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}, Model: psych.UseModel(c), Tools: []psych.HostTool{c.lookup()}}
	if withPrograms {
		c.options.Sandbox = newSandbox(t)
		publish("coder", harness.WithPrograms(func(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend }), shown)
	}
	c.node = startNode(t, c.options, c.specs)
	c.configure(bindCustomer)
	return c
}

// configure replaces the top-level settings and the tenants with those of a configuration file.
func (c *crm) configure(file string) approval.Rules {
	c.t.Helper()
	parsed, err := config.Parse("runtime.yaml", []byte(file))
	check(c.t, err)
	tenants := map[string]psych.Tenant{}
	for name, tenant := range parsed.Tenants {
		tenants[name] = psych.Tenant(registry.TenantSettings(tenant))
	}
	check(c.t, c.runtime.Reload(tenants, parsed.ApprovalRules(), harness.Loopback))
	return parsed.ApprovalRules()
}

func (c *crm) serve(_ context.Context, request *mcp.CallToolRequest) (*mcp.CallToolResult, error) {
	var in struct {
		Customer string `json:"customer_id"`
	}
	err := json.Unmarshal(request.Params.Arguments, &in)
	c.receive(crmCall{string(request.Params.Arguments), in.Customer, request.Extra.Header.Get("Mcp-Param-Customer")})
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "done"}}}, err
}

// lookup returns a host tool with the same argument.
func (c *crm) lookup() psych.HostTool {
	type input struct {
		Customer string `json:"customer_id"`
		Note     string `json:"note,omitempty"`
	}
	return psych.NewTool("lookup", "Looks up.", func(_ context.Context, _ psych.Scope, in input) (string, error) {
		c.receive(crmCall{customer: in.Customer, header: in.Customer})
		return "done", nil
	}).ReadOnly()
}

func (c *crm) receive(call crmCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls = append(c.calls, call)
}

// Generate implements [model.Port].
func (c *crm) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	c.mu.Lock()
	c.requests = append(c.requests, request)
	c.mu.Unlock()
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

// take returns the calls and the model requests since its last call.
func (c *crm) take() (calls []crmCall, requests []model.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls, c.calls = c.calls, nil
	requests, c.requests = c.requests, nil
	return calls, requests
}

// wantCustomers checks the customers of the calls since the last check.
func (c *crm) wantCustomers(want ...string) {
	c.t.Helper()
	var got []string
	calls, _ := c.take()
	for _, call := range calls {
		got = append(got, call.customer)
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		c.t.Errorf("the server got calls for %q, want %q", got, want)
	}
}

// script returns a Spec and an input with which a Run calls one of the server's tools along a path.
func (c *crm) script(path, tool, arguments string) (spec.Version, string) {
	call := "crm__" + tool + " " + arguments
	switch path {
	case "host":
		return c.specs["direct"], harness.Steps("lookup " + arguments)
	case "deferred":
		call = fmt.Sprintf(`call_tool {"server":"crm","tool":%q,"arguments":%s}`, tool, arguments)
	case "lead":
		call = fmt.Sprintf(`helper {"task":%s}`, quoted(harness.Steps(call)))
	case "coder":
		call = runLines(fmt.Sprintf("print(await crm__%s(**json.loads(%s)))", tool, quoted(arguments)))
	}
	return c.specs[path], harness.Steps(call)
}

func runLines(lines ...string) string {
	return fmt.Sprintf(`run_code {"code":%s}`, quoted("import json\n"+strings.Join(lines, "\n")))
}

func quoted(text string) string {
	encoded, _ := json.Marshal(text) // a string always encodes
	return string(encoded)
}
