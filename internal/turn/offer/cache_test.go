package offer_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/turn/offer"
)

// doubling returns a schema in which each level refers to the next one twice.
func doubling(keyword string, levels int) string {
	var text strings.Builder
	text.WriteString(`{"$ref":"#/$defs/s0","$defs":{`)
	for i := range levels {
		fmt.Fprintf(&text, `"s%d":{%q:[{"$ref":"#/$defs/s%d"},{"$ref":"#/$defs/s%d"}]},`, i, keyword, i+1, i+1)
	}
	fmt.Fprintf(&text, `"s%d":{}}}`, levels)
	return text.String()
}

// hostileSchemas are cyclic, or very expensive to evaluate.
var hostileSchemas = []string{
	`{"$ref":"#"}`,
	`{"$ref":"#/$defs/a","$defs":{"a":{"$ref":"#/$defs/b"},"b":{"allOf":[{"$ref":"#/$defs/a"}]}}}`,
	`{"$id":"http://a.example/","$ref":"http://a.example/"}`,
	`{"$anchor":"x","$ref":"#x"}`,
	`{"$dynamicAnchor":"x","$dynamicRef":"#x"}`,
	`{"not":{"$ref":"#"}}`,
	`{"if":{"$ref":"#"},"then":{},"else":{}}`,
	`{"dependentSchemas":{"a":{"$ref":"#"}}}`,
	`{"$schema":"http://json-schema.org/draft-07/schema#","dependencies":{"a":{"$ref":"#"}}}`,
	`{"propertyNames":{"$ref":"#"},"additionalProperties":{"$ref":"#"},"unevaluatedProperties":{"$ref":"#"}}`,
	`{"patternProperties":{"(a{100}){10}":{"$ref":"#"}}}`,
	`{"allOf":[{"properties":{"a":{"$ref":"#"}}},{"properties":{"a":{"$ref":"#"}}}]}`,
	doubling("allOf", 60), doubling("anyOf", 60), doubling("oneOf", 60),
	`{"anyOf":[` + strings.Repeat(`{"type":"null"},`, 4000) + `{"type":"null"}]}`,
	`{"allOf":[` + strings.Repeat(`{},`, 1<<20) + `{}]}`,
}

// nested returns {"a":{"a":…}} with the given depth.
func nested(levels int) string {
	return strings.Repeat(`{"a":`, levels) + `1` + strings.Repeat(`}`, levels)
}

func TestSchemaCheck_TerminatesOnHostileSchemas(t *testing.T) {
	testenv.Computing(t)
	for _, schema := range hostileSchemas {
		for _, arguments := range []string{`{}`, `{"a":1}`, nested(60), `{"a":"` + strings.Repeat("x", 10_000) + `"}`} {
			validate(t, schema, arguments)
		}
	}
}

func TestSchemaCheck_ValidatesRecursiveSchema(t *testing.T) {
	tree := `{"$ref":"#/$defs/node","$defs":{"node":{"type":"object","required":["v"],
		"properties":{"v":{"type":"integer"},"kids":{"type":"array","items":{"$ref":"#/$defs/node"}}}}}}`
	if err := validate(t, tree, `{"v":1,"kids":[{"v":2,"kids":[]}]}`); err != nil {
		t.Error(err)
	}
	if err := validate(t, tree, `{"v":1,"kids":[{"v":"no"}]}`); err == nil {
		t.Error("a string was accepted as an integer")
	}
}

// validate validates arguments, and checks the kind and form of any error.
func validate(t *testing.T, schema, arguments string) error {
	t.Helper()
	if !json.Valid([]byte(arguments)) {
		return nil // routing rejects them before the gate
	}
	err := gate.Rules{Process: &gate.Settings{}}.Decide(gate.Call{
		Tool: gate.Tool{Public: "s__t"}, Schema: offer.Cache{Budget: membudget.New(1 << 30)}.Schema("", json.RawMessage(schema)), Arguments: []byte(arguments),
	}).Err
	if err != nil && (failure.KindOf(err) != failure.KindInvalidArguments || len(err.Error()) > 4*schemacheck.MaxReason+100 || strings.Contains(err.Error(), "\n")) {
		t.Fatalf("%.200s with %.200s: %v", schema, arguments, err)
	}
	return err
}

// FuzzSchema checks that validation terminates and is deterministic.
func FuzzSchema(f *testing.F) {
	for _, schema := range hostileSchemas {
		if len(schema) < 1<<12 {
			f.Add(schema, `{"a":{"a":1}}`)
		}
	}
	f.Add(`{"type":"object","properties":{"a":{"type":["string","null"],"pattern":"^x","maxLength":3}},"required":["a"],"additionalProperties":false}`, `{"a":"xy"}`)
	f.Add(`{"properties":{"n":{"multipleOf":0,"minimum":1e308}},"minProperties":1}`, `{"n":1e-300}`)
	f.Add(`{"items":[true,false],"uniqueItems":true,"contains":{"const":null},"prefixItems":[{"enum":[{}]}]}`, `[{},null,null]`)
	f.Fuzz(func(t *testing.T, schema, arguments string) {
		first := validate(t, schema, arguments)
		if second := validate(t, schema, arguments); (first == nil) != (second == nil) {
			t.Fatalf("first %v, then %v", first, second)
		}
	})
}
