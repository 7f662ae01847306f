package policy_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
)

// pydanticSchema is what pydantic 2.13 writes for a tool whose only parameter is a model.
const pydanticSchema = `{"$defs":{"Order":{"properties":{"customer_id":{"title":"Customer Id","type":"string"},` +
	`"note":{"anyOf":[{"type":"string"},{"type":"null"}],"default":null,"title":"Note"}},"required":["customer_id"],"title":"Order","type":"object"}},` +
	`"properties":{"params":{"$ref":"#/$defs/Order"}},"required":["params"],"title":"findArguments","type":"object"}`

// moveSchema has the shape of Notion's tools, whose parent is a page, a database or the workspace.
const moveSchema = `{"properties":{"parent":{"anyOf":[{"$ref":"#/$defs/Parent"},{"type":"string"}]}},"required":["parent"],"$defs":{"Parent":{"oneOf":[` +
	`{"properties":{"type":{"const":"database_id"},"database_id":{}}},` +
	`{"properties":{"type":{"const":"page_id"},"page_id":{}},"required":["page_id"]},` +
	`{"properties":{"type":{"const":"workspace"}}}]}}}`

var listTool = gate.NewTool("crm__list", "crm", "list", "")

// bindNames binds the arguments of crm__* to the tenant's name. crm__list may lack them.
func bindNames(t *testing.T, names ...string) gate.Bindings {
	t.Helper()
	arguments := map[string]string{}
	for _, name := range names {
		arguments[name] = "scope.tenant"
	}
	list, problems := gate.CompileBindings("$", []approval.Binding{{Tools: []string{"crm__*"}, Arguments: arguments, Except: []string{"crm__list"}}})
	check(t, gate.FirstError(problems))
	return gate.Bindings{Process: list}
}

func TestBind_WithholdsToolWithAnotherWayToTheArgument(t *testing.T) {
	for _, test := range []struct{ name, schema, want string }{
		{"customer_id", `{"properties":{"customer_id":{},"filter":{"properties":{"customer_id":{}}}}}`, "set filter.customer_id"},
		{"customer_id", `{"properties":{"customerId":{}}}`, "set customerId"},
		{"customer_id", `{"properties":{"customerId":{},"customer_id":{}}}`, "set customerId"},
		{"customer_id", `{"properties":{"customer":{"$ref":"#/$defs/A"},"a":{"$ref":"#/$defs/A"}},"$defs":{"A":{"properties":{"id":{}}}}}`, "set customer.id"},
		{"customer_id", `{"properties":{"rows":{"items":{"properties":{"customer_id":{}}}}},"required":["rows"]}`, "set rows.*.customer_id in place of the bound argument customer_id, where"},
		{"customer_id", `{"properties":{"customer_id":{},"or":{"items":{"$ref":"#"}}},"required":["or"]}`, "set or.*.customer_id"},
		{"customer_id", `{"properties":{"a":{"$ref":"urn:a"}},"$defs":{"A":{"$id":"urn:a","properties":{"customer_id":{}}}}}`, "set *.customer_id"},
		{"customer_id", `{"$anchor":"top","properties":{"customer_id":{},"or":{"$ref":"#top"}},"required":["or"]}`, "set or.customer_id"},
		{"customer_id", `{"allOf":[{"anyOf":[{},{"properties":{"customer_id":{}}}]}]}`, "only some alternatives"},
		{"customer_id", pydanticSchema, "set params.customer_id"},
		{"params.customer_id", `{"properties":{"customer_id":{}}}`, "set customer_id"},
		{"params.account", `{"properties":{"account":{}}}`, "set account"},
		{"params.customer.id", `{"properties":{"customer_id":{}}}`, "set customer_id"},
		{"params.customer.id", `{"properties":{"customer":{"properties":{"id":{}}}}}`, "set customer.id"},
		{"params.id", `{"properties":{"params":{"properties":{"id":{}}},"id":{}}}`, "set id"},
		{"customer.id", `{"properties":{"customer":{"properties":{"id":{}}},"customerId":{}}}`, "set customerId"},
		{"id", `{"properties":{"id":{},"a":{"$ref":"#/$defs/A"},"filter":{"$ref":"#/$defs/A"}},"$defs":{"A":{"properties":{"id":{}}}}}`, "set filter.id"},
		{"parent.page_id parent.database_id", moveSchema, "no alternative"},
		{"params.customer_id", strings.Replace(pydanticSchema, `"params":`, `"other":{"$ref":"#/$defs/Order"},"params":`, 1), "set other.customer_id"},
		{"params.customer_id", strings.Replace(pydanticSchema, `"params":`, `"Params":{},"params":`, 1), "set Params"},
		{"customer_id", `{"anyOf":[` + strings.Repeat("{},", 50_000) + `{}]}`, "too large"},
	} {
		if _, why := bindNames(t, strings.Fields(test.name)...).Bound(listTool, []byte(test.schema)); !strings.Contains(why, test.want) {
			t.Errorf("%s in %.200s: the reason is %q, want %q", test.name, test.schema, why, test.want)
		}
	}
}

func TestBind_SetsTheArgumentWhereTheSchemaHasIt(t *testing.T) {
	const flat, nested = `{"customer_id":"acme"}`, `{"params":{"customer_id":"acme"}}`
	for _, test := range []struct{ names, schema, arguments, want string }{
		{"params.customer_id", pydanticSchema, `{}`, nested},
		{"params.customer_id", pydanticSchema, `{"params":null}`, nested},
		{"params.customer_id", pydanticSchema, `{"customer_id":"x"}`, nested},
		{"params.customer_id", `{"properties":{"a":{},"params":{"properties":{"customer_id":{}}}},"required":["a"]}`, `{"a":1}`, `{"params":{"customer_id":"acme"},"a":1}`},
		{"params.customer_id", pydanticSchema, `{"Params":{"customer_id":"x"},"customer_id":"x","params.customer_id":"x","params":{"customerId":"x"}}`, nested},
		{"params.customer_id", pydanticSchema, `{"params":{"customer_id":"x"},"params":{"customer_id":"y"}}`, nested},
		{"params.customer_id", pydanticSchema, `{"params":{"note":"n","customer_id":"x"}}`, `{"params":{"customer_id":"acme","note":"n"}}`},
		{"params.customer_id", `{"properties":{"params":{"anyOf":[{"properties":{"customer_id":{}}},{"type":"null"}]}}}`, `{}`, nested},
		{"params.customer_id", `{"properties":{"params":{}}}`, `{"params":{"customer_id":"x"}}`, `{"params":{}}`},
		{"customer_id", `{"$ref":"#/$defs/A","$defs":{"A":{"$ref":"#/$defs/A","properties":{"customer_id":{}}}}}`, `{}`, flat},
		{"customer_id", `{"oneOf":[{"properties":{"customer_id":{}}},{"allOf":[{"properties":{"customer_id":{}}}]}]}`, `{}`, flat},
		{
			"customer_id filter.customer_id", `{"properties":{"customer_id":{},"filter":{"properties":{"customer_id":{}}}}}`,
			`{}`, `{"customer_id":"acme","filter":{"customer_id":"acme"}}`,
		},
		{"owner.id", `{"properties":{"owner.id":{},"id":{}}}`, `{"id":1}`, `{"owner.id":"acme","id":1}`},

		// These only look as if the model could choose the value.
		{"customer_id", `{"properties":{"customer_id":{}},"$defs":{"Unused":{"properties":{"customer_id":{}}}}}`, `{}`, flat},
		{"customer_id", `{"properties":{"customer_id":{},"a":{"default":{"properties":{"customer_id":1}}}}}`, `{}`, flat},
		{"customer_id", `{"properties":{"customer_id":{},"properties":{"type":"object"},"customer_id_type":{},"id":{}}}`, `{}`, flat},
		{"customer_id", `{"properties":{"customer_id":{}},"if":{"properties":{"customer_id":{"const":1}}}}`, `{}`, flat},
		{"customer_id", `{"properties":{"customer_id":{},"a":{"$ref":"#/$defs/Missing"},"b":{"$ref":"#/properties/customer_id"}}}`, `{}`, flat},
		{"title", `{"properties":{"a":{"title":"A"}}}`, `{"a":{"title":1}}`, `{"a":{"title":1}}`},
		{"owner.id", `{"properties":{"id":{}}}`, `{"id":1}`, `{"id":1}`},
		{"owner.id", `{"properties":{"rows":{"items":{"properties":{"id":{}}}}}}`, `{"rows":[{"id":1}]}`, `{"rows":[{"id":1}]}`},
		{"owner.id", `{}`, `{"id":1,"owner_id":2}`, `{"id":1}`},
		{
			"customer.id", `{"properties":{"customer":{"properties":{"id":{}}},"order":{"properties":{"id":{}}},"id":{}}}`,
			`{"order":{"id":1},"id":2,"customer_id":3,"customer":{"ID":4,"address":{"id":5}}}`,
			`{"customer":{"id":"acme","address":{"id":5}},"order":{"id":1},"id":2}`,
		},
		{"id", `{"properties":{"id":{},"order":{"properties":{"id":{}}}}}`, `{"ID":2,"order":{"id":1}}`, `{"id":"acme","order":{"id":1}}`},
		{"account.Name", `{"properties":{"name":{}}}`, `{"name":"n"}`, `{"name":"n"}`},
	} {
		got, err := bindNames(t, strings.Fields(test.names)...).Apply(harness.Acme, listTool, []byte(test.schema), []byte(test.arguments))
		if string(got) != test.want {
			t.Errorf("%s in %s with %s: got %s, %v; want %s", test.names, test.schema, test.arguments, got, err, test.want)
		}
	}

	// A Python server would decode the string, and would ignore a note that is not in params.
	for _, arguments := range []string{`{"params":"{\"customer_id\":\"x\"}"}`, `{"note":"n"}`, `{"params":null,"input":{"note":"n"}}`, `{"Params":{"note":"n"}}`} {
		_, err := bindNames(t, "params.customer_id").Apply(harness.Acme, listTool, []byte(pydanticSchema), []byte(arguments))
		if failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("%s got %v", arguments, err)
		}
	}
}

func TestBind_HidesAndRejectsWhatWouldAvoidTheValue(t *testing.T) {
	const rows = `"rows":{"items":{"$ref":"#/$defs/Row"}}`
	const row = `"$defs":{"Row":{"properties":{"project_id":{}}}}`
	for _, test := range []struct {
		name, schema, shown string
		accepted, rejected  []string
	}{
		{
			name:     "project_id",
			schema:   `{"properties":{"project_id":{},"title":{},` + rows + `,"more":{"items":{"$ref":"#/$defs/Row"}}},` + row + `}`,
			shown:    `{"properties":{"title":{}}}`,
			accepted: []string{`{"title":"t"}`, `{"rows":null}`},
			rejected: []string{`{"rows":[{"project_id":1}]}`, `{"more":[{}]}`, `{"Rows":[{}]}`},
		},
		{
			name:     "params.project_id",
			schema:   `{"properties":{"params":{"properties":{"project_id":{},"title":{},` + rows + `}}},"required":["params"],` + row + `}`,
			shown:    `{"properties":{"params":{"properties":{"title":{}}}},"required":["params"]}`,
			accepted: []string{`{"params":{"title":"t"}}`},
			rejected: []string{`{"params":{"rows":[{}]}}`},
		},
		{
			name:     "project_id", // no list of names could bind it at every depth
			schema:   `{"properties":{"project_id":{},"title":{},"next":{"$ref":"#"}}}`,
			shown:    `{"properties":{"title":{}}}`,
			rejected: []string{`{"next":{"next":{"project_id":1}}}`},
		},
		{
			name:   "parent.page_id",
			schema: moveSchema,
			shown: `{"properties":{"parent":{"anyOf":[{"$ref":"#/$defs/Parent"},{"type":"string"}]}},"required":["parent"],` +
				`"$defs":{"Parent":{"oneOf":[{"properties":{"type":{"const":"page_id"}}}]}}}`,
			accepted: []string{`{"parent":{}}`, `{"parent":{"type":"page_id","page_id":"other"}}`},
			rejected: []string{`{"parent":{"type":"workspace"}}`, `{"parent":{"database_id":1}}`, `{"parent":{"undeclared_id":1}}`, `{"parent":"{}"}`},
		},
		{
			name:     "parent.page_id",
			schema:   `{"properties":{"parent":{"anyOf":[{"properties":{"page_id":{},"after":{}}},{"properties":{"type":{"const":"workspace"}}}]}}}`,
			shown:    `{"properties":{"parent":{"anyOf":[{"properties":{"after":{}}}]}}}`,
			accepted: []string{`{}`, `{"parent":{"type":"page_id","after":1}}`},
			rejected: []string{`{"parent":{"type":"workspace"}}`},
		},
	} {
		bindings := bindNames(t, test.name)
		schema := []byte(test.schema)
		paths, why := bindings.Bound(listTool, schema)
		hidden, alternatives := bindings.HiddenFor(listTool.Public, "crm", "list", listTool.Kind, schema)
		shown := tooldefs.WithoutArguments(tooldefs.WithoutAlternatives(schema, alternatives), slices.Concat(paths, hidden))
		if why != "" || string(shown) != test.shown {
			t.Errorf("%s is shown as %s (%s), want %s", schema, shown, why, test.shown)
		}
		for _, arguments := range test.accepted {
			if got, err := bindings.Apply(harness.Acme, listTool, schema, []byte(arguments)); !strings.Contains(string(got), `_id":"acme"`) {
				t.Errorf("%s with %s: got %s, %v", schema, arguments, got, err)
			}
		}
		for _, arguments := range test.rejected {
			if got, err := bindings.Apply(harness.Acme, listTool, schema, []byte(arguments)); failure.KindOf(err) != failure.KindInvalidArguments {
				t.Errorf("%s with %s: got %s, %v", schema, arguments, got, err)
			}
		}
	}
}

func TestBind_AdviceWithholdsNoOtherTool(t *testing.T) {
	orders := gate.NewTool("crm__orders", "crm", "orders", "")
	nested := []byte(`{"properties":{"order":{"properties":{"customer":{"properties":{"id":{}}}}}}}`)
	if _, why := bindNames(t, "customer_id").Bound(orders, nested); !strings.Contains(why, "set order.customer.id") {
		t.Errorf("the advice is %q", why)
	}
	for _, schema := range [][]byte{nested, []byte(crmSchema)} {
		if _, why := bindNames(t, "customer_id", "order.customer.id").Bound(orders, schema); why != "" {
			t.Errorf("%s is withheld: %s", schema, why)
		}
	}
}

func TestBind_OneSpellingIsEnough(t *testing.T) {
	orders := gate.NewTool("crm__orders", "crm", "orders", "")
	bindings := bindNames(t, "customer_id", "customerId", "params.customer_id")
	for schema, want := range map[string]string{
		crmSchema:                          "[[customer_id]]",
		pydanticSchema:                     "[[params customer_id]]",
		`{"properties":{"customerId":{}}}`: "[[customerId]]",
		`{}`:                               "[]",
	} {
		if paths, why := bindings.Bound(orders, []byte(schema)); fmt.Sprint(paths) != want || (why == "") == (paths == nil) {
			t.Errorf("%s: got %v, %q", schema, paths, why)
		}
	}
}

func TestBind_SearchesADefinitionOnce(t *testing.T) {
	bindings := bindNames(t, "customer_id")
	schema := []byte(`{"properties":{"customer_id":{}},"anyOf":[` + strings.Repeat(`{"type":"object"},`, 2000) + `{}]}`)
	allocations := testing.AllocsPerRun(5, func() { must(bindings.Apply(harness.Acme, listTool, schema, []byte("{}")))(t) })
	if allocations > 1000 {
		t.Errorf("a call makes %.0f allocations, so it decodes the schema again", allocations)
	}
}

func TestBind_RealCatalogues(t *testing.T) {
	root := os.Getenv("PSYCH_TESTDATA")
	if root == "" {
		t.Skip("PSYCH_TESTDATA is not set")
	}
	for _, test := range []struct {
		file, name string
		withheld   []string
	}{
		{"github", "owner", nil},
		{"github", "repo", nil},
		{"notion", "user_id", nil},
		{"notion", "page_id", []string{"API-post-page", "API-create-a-comment", "API-create-a-data-source", "API-move-page"}}, // parent.page_id
		{"notion", "page_id parent.page_id", nil},
		{"playwright", "url", nil},
	} {
		var catalogue struct {
			Tools []struct {
				Name        string
				InputSchema json.RawMessage
			}
		}
		check(t, json.Unmarshal(must(os.ReadFile(filepath.Join(root, "catalogues", test.file+".json")))(t), &catalogue))
		var withheld []string
		for _, tool := range catalogue.Tools {
			if _, why := bindNames(t, strings.Fields(test.name)...).Bound(listTool, tool.InputSchema); why != "" {
				t.Log(tool.Name, why)
				withheld = append(withheld, tool.Name)
			}
		}
		if !slices.Equal(withheld, test.withheld) {
			t.Errorf("%s in %s withholds %q, want %q", test.name, test.file, withheld, test.withheld)
		}
	}
}
