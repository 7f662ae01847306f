package offer_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func resolve(t *testing.T, definition spec.Spec, servers ...offer.Server) *offer.Offer {
	t.Helper()
	made, err := offer.Resolve(nil, servers, offer.AgentTools(definition), 1000)
	if err != nil {
		t.Fatal(err)
	}
	return made.WithPrograms(&definition, nil)
}

func deferred(alias string, names ...string) offer.Server {
	made := server(alias, snapshot(alias, names...))
	made.Preload = new(false)
	return made
}

// withSchema returns an offer whose only server has the deferred tool find.
func withSchema(t *testing.T, schema string) *offer.Offer {
	t.Helper()
	crm := deferred("crm", "find")
	crm.Snapshot.Tools[0].InputSchema = []byte(schema)
	return resolve(t, spec.Spec{}, crm)
}

func TestRouteModel_SearchDescribesTenToolsAndNamesForty(t *testing.T) {
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprintf("order_%02d", i))
	}
	made := resolve(t, spec.Spec{}, deferred("crm", names...))
	found, err := made.RouteModel("list_tools", `{"search":"order"}`, all)
	if err != nil || strings.Count(found.Answer, "\n  no arguments\n") != 10 ||
		!strings.Contains(found.Answer, "\nMore of server crm: "+strings.Join(names[10:50], ", ")+"\n") ||
		!strings.HasSuffix(found.Answer, "continue with offset 50.\n") {
		t.Errorf("search: %s (%v)", found.Answer, err)
	}
	rest, _ := made.RouteModel("list_tools", `{"search":"order","offset":50}`, all)
	if !strings.HasPrefix(rest.Answer, "crm order_50: ") {
		t.Errorf("second page: %s", rest.Answer)
	}
	listed, _ := made.RouteModel("list_tools", `{}`, all)
	forClient, _ := made.Route("list_tools", `{"search":"order","extra":1}`, all)
	if strings.Count(listed.Answer, ": Does order_") != 50 || forClient.Answer != listed.Answer {
		t.Errorf("without a search:\n%s\nfor a client:\n%s", listed.Answer, forClient.Answer)
	}
}

func TestRouteModel_SearchDescribesArguments(t *testing.T) {
	var many []string
	for i := range 200 {
		many = append(many, fmt.Sprintf(`"p%d":{"type":"string"}`, i))
	}
	for schema, want := range map[string]string{
		`{"properties":{"state":{"enum":["open","closed"]},"id":{"type":"integer"}},"required":["id"]}`:   `required (id: integer); optional (state: "closed"|"open")`,
		`{"properties":{"a":{"type":"array","items":{"type":"string"}},"b":{"type":["string","null"]}}}`:  `optional (a: [string], b: null|string)`,
		`{"properties":{"a":{"type":"integer","enum":[1,2,3,4,5,6,7,8,9,10,11,12,13]},"b":true}}`:         `optional (a: integer, b: any)`,
		`{"properties":{"a":{"anyOf":[{"$ref":"#/$defs/a.b"},{"const":1}]}},"$defs":{"a.b":{"const":2}}}`: `optional (a: 1|2)`,
		`{"properties":{"a":{"$ref":"#/properties/a"}}}`:                                                  `optional (a: any)`,
		`{"$ref":"#/$defs/in","$defs":{"in":{"properties":{"a":{"properties":{"b":{}}}}}}}`:               `optional (a: object)`,
		`{"oneOf":[{"properties":{"a":{}}}]}`:                                                             `see get_tool_info for all arguments`,
		`{"properties":7}`:                                                                                `no arguments`,
		`{"properties":{` + strings.Join(many, ",") + `},"required":["p199"]}`:                            `required (p199: string); optional (p0: string,`,
	} {
		found, err := withSchema(t, schema).RouteModel("list_tools", `{"search":"find"}`, all)
		if err != nil || !strings.HasPrefix(found.Answer, "crm find: Does find\n  "+want) || len(found.Answer) > 800 {
			t.Errorf("%.100s: %s (%v)", schema, found.Answer, err)
		}
		if len(schema) > 1000 && !strings.Contains(found.Answer, "see get_tool_info for all arguments") {
			t.Errorf("omitted arguments are not mentioned: %s", found.Answer)
		}
	}
}

func TestRouteModel_ToolInfoOmitsUnusedDefs(t *testing.T) {
	for schema, want := range map[string]string{
		`{"type":"object","$defs":{"a":{"$ref":"#/$defs/b"},"b":{}}}`:                                     `{"type":"object"}`,
		`{"$defs":{"z":{"$ref":"#/$defs/a"},"x":{},"a":{"$ref":"#/$defs/z"}},"not":{"$ref":"#/$defs/z"}}`: `{"$defs":{"z":{"$ref":"#/$defs/a"},"a":{"$ref":"#/$defs/z"}},"not":{"$ref":"#/$defs/z"}}`,
		`{"$ref":"#/definitions/a~1b%20c/items","definitions":{"a/b c":{},"d":{}}}`:                       `{"$ref":"#/definitions/a~1b%20c/items","definitions":{"a/b c":{}}}`,
		`{"$ref":"#node","$defs":{"a":{"$anchor":"node"},"b":{}}}`:                                        "",
		`{"$ref":"other.json","$defs":{"a":{"$id":"other.json"}}}`:                                        "",
		`{"properties":{"$defs":{"type":"string"},"definitions":{"type":"string"}}}`:                      "",
	} {
		if want == "" {
			want = schema
		}
		made := withSchema(t, schema)
		info, err := made.RouteModel("get_tool_info", `{"server":"crm","tool":"find"}`, all)
		if err != nil || !strings.HasSuffix(info.Answer, "Input schema: "+want+"\n") {
			t.Errorf("%s: %s (%v)", schema, info.Answer, err)
		}
		if info, _ := made.Route("get_tool_info", `{"server":"crm","tool":"find"}`, all); !strings.Contains(info.Answer, schema) {
			t.Errorf("a client gets %s", info.Answer)
		}
	}
}

func TestRouteModel_RejectsUnknownArgumentsOfBuiltInTools(t *testing.T) {
	definition := spec.Spec{Files: true, AskUser: true, Skills: []spec.Skill{{Name: "s"}}, CodeExecution: &spec.CodeExecution{}}
	made := resolve(t, definition, deferred("crm", "find")).WithOutputs()
	for _, tool := range made.Shown {
		_, err := made.RouteModel(tool.Name, `{"query":"x"}`, all)
		if failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), `there is no argument "query"`) {
			t.Errorf("%s: %v", tool.Name, err)
		}
	}
	const want = `invalid arguments for call_tool: there is no argument "name"; "server" is missing; "tool" is missing; ` +
		"it takes server (required), tool (required), arguments"
	if _, err := made.RouteModel("call_tool", `{"name":"find"}`, all); fmt.Sprint(err) != want {
		t.Error(err)
	}
	if _, err := made.RouteModel("call_tool", `{"server":"crm","tool":"find","arguments":{"query":1}}`, all); err != nil {
		t.Errorf("arguments of the server's tool: %v", err)
	}
	if _, err := made.RouteBinding("read_tool_output", `{"handle":"h","query":1}`, all); err != nil {
		t.Errorf("a program: %v", err)
	}
	own, _ := offer.Resolve(nil, nil, []offer.HostTool{{Name: "read_file"}}, 1000)
	if _, err := own.RouteModel("read_file", `{"query":1}`, all); err != nil {
		t.Errorf("a host tool with a built-in tool's name: %v", err)
	}
}

func TestRouteModel_SuggestsOnlyPermittedTools(t *testing.T) {
	definition := spec.Spec{Skills: []spec.Skill{{Name: "pdf-forms"}}}
	made := resolve(t, definition, deferred("hub", "issue_write", "drop_table", "drop_tables"), server("crm", snapshot("1", "find")))
	tenant := func(string) narrow.Grant { return narrow.Of("issue_write", "find") }
	for _, test := range []struct{ name, arguments, want string }{
		{"create_issue", `{}`, `similar names: issue_write (through call_tool, with server "hub")`},
		{"call_tool", `{"server":"hub","tool":"create_issue"}`, "similar names: issue_write;"},
		{"call_tool", `{"server":"hub","tool":"hub__issue_write"}`, "similar names: issue_write;"},
		{"hub__create_issue", `{}`, "similar names: issue_write"},
		{"find", `{}`, "similar names: crm__find"},
		{"read_fil", `{}`, "similar names: read_file"},
		{"hub__drop_tablez", `{}`, "does not exist"},
		{"PDF_forms", `{}`, `call load_skill with {"name": "pdf-forms"}`},
		{"call_tool", `{"server":"hub","tool":"pdf-forms"}`, "load_skill"},
	} {
		_, err := made.RouteModel(test.name, test.arguments, tenant)
		_, suggested, _ := strings.Cut(fmt.Sprint(err), "does not exist")
		if failure.KindOf(err) != failure.KindUnknownTool || !strings.Contains(err.Error(), test.want) || strings.Contains(suggested, "drop_") {
			t.Errorf("%s %s: %v", test.name, test.arguments, err)
		}
	}
	_, err := made.RouteModel("call_tool", `{"server":"hub","tool":"drop_table"}`, tenant)
	if text := modeltext.Of(err); !strings.Contains(err.Error(), "the tenant") || text != "hub__drop_table may not be called: you are not permitted to use it" {
		t.Errorf("the operator reads %q, and the model %q", err, text)
	}
}

func runCodeOf(t *testing.T, code spec.CodeExecution, servers ...offer.Server) string {
	t.Helper()
	shown := resolve(t, spec.Spec{CodeExecution: &code}, servers...).Shown
	return shown[len(shown)-1].Description
}

func TestWithPrograms_DescribesOnlyWhatApplies(t *testing.T) {
	plain := runCodeOf(t, spec.CodeExecution{}, server("a", snapshot("1", "x")))
	if !strings.Contains(plain, "needs approval") || strings.Contains(plain, "deferred") || strings.Contains(plain, "Structured results") {
		t.Error(plain)
	}
	suspends := runCodeOf(t, spec.CodeExecution{Approvals: spec.ApprovalsSuspend}, deferred("a", "x"))
	if strings.Contains(suspends, "approval") || !strings.Contains(suspends, "deferred") {
		t.Error(suspends)
	}
}

func TestWithPrograms_DescribesShapesOfResults(t *testing.T) {
	withOutput := func(of offer.Server, schema string) offer.Server {
		for _, tool := range of.Snapshot.Tools {
			tool.OtherMembers = []byte(`{"outputSchema":` + schema + `}`)
		}
		return of
	}
	const (
		orders    = `{"type":"object","properties":{"orders":{"type":"array","items":{"properties":{"id":{"type":"integer"},"state":{"enum":["a","b"]}}}},"next":{"type":"string"}},"required":["orders"]}`
		reordered = `{"required":["orders"],"properties":{"next":{"type":"string"},"orders":{"items":{"properties":{"state":{"enum":["b","a"]},"id":{"type":"integer"}}},"type":"array"}},"type":"object"}`
	)
	narrowed := withOutput(server("a", snapshot("1", "x", "secret", "unbound")), orders)
	narrowed.Tenant = narrow.Of("x", "unbound")
	got := runCodeOf(t, spec.CodeExecution{Bindings: []string{"a__x", "a__s*", "b__*"}}, narrowed, withOutput(deferred("b", "y"), orders))
	if !strings.HasSuffix(got, "field):\n"+`a__x: {next?: string, orders: [{id?: integer, state?: "a"|"b"}]}`) {
		t.Error(got)
	}
	var names []string
	for i := range 100 {
		names = append(names, fmt.Sprint("t", i))
	}
	describe := func(schema string) string {
		large := withOutput(server("a", snapshot("1", names...)), schema)
		large.Preload = new(true)
		return runCodeOf(t, spec.CodeExecution{}, large)
	}
	first := describe(orders)
	slices.Reverse(names)
	if second := describe(reordered); first != second || len(first) > 3000 {
		t.Errorf("the description is too long, or depends on the server's order:\n%s\n%s", first, second)
	}
	if recursive := describe(`{"properties":{"a":{"$ref":"#"},"b":{"anyOf":[{"$ref":"#/properties/b"},{"$ref":"#/properties/b"}]}}}`); len(recursive) > 3000 {
		t.Error(recursive)
	}
}

func TestAgentTools_ExplainPathsOnce(t *testing.T) {
	for first, tools := range map[string][]string{"list_files": nil, "write_file": {"edit_file", "write_file"}} {
		for _, tool := range offer.AgentTools(spec.Spec{Files: true, Memory: &spec.Memory{}, FileTools: tools}) {
			if strings.Contains(tool.Description, "kept between conversations") != (tool.Name == first) {
				t.Errorf("%s: %s", tool.Name, tool.Description)
			}
		}
	}
}

func TestDiscovery_DecodesSchemasExceptForGatewayClients(t *testing.T) {
	const schema, arguments = `{"description":"\u6771\u4eac"}`, `{"server":"crm","tool":"find"}`
	crm := deferred("crm", "find")
	crm.Snapshot.Tools[0].InputSchema = []byte(schema)
	made := resolve(t, spec.Spec{CodeExecution: &spec.CodeExecution{}}, crm)
	forModel, _ := made.RouteModel("get_tool_info", arguments, all)
	forProgram, _ := made.RouteBinding("get_tool_info", arguments, all)
	forClient, _ := made.Route("get_tool_info", arguments, all)
	if !strings.Contains(forModel.Answer, "東京") || !strings.Contains(forProgram.Answer, "東京") || !strings.Contains(forClient.Answer, schema) {
		t.Errorf("model: %s\nprogram: %s\nclient: %s", forModel.Answer, forProgram.Answer, forClient.Answer)
	}
	if found, _ := made.Route("list_tools", `{"search":"天気"}`, all); found.Answer != "No tool matches." {
		t.Errorf("a client's search: %s", found.Answer)
	}
}
