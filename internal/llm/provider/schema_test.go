package provider

import (
	"cmp"
	"encoding/json"
	"testing"
)

func TestUpgradeSchema_ConvertsOlderDrafts(t *testing.T) {
	for _, test := range [][2]string{
		{`{"$schema":"draft-07","items":[{},{"$ref":"#/items/0"}],"additionalItems":false}`, `{"items":{},"maxItems":2,"prefixItems":[{},{"$ref":"#/prefixItems/0"}]}`},
		{`{"minimum":1,"exclusiveMinimum":true,"maximum":2,"exclusiveMaximum":false}`, `{"exclusiveMinimum":1,"maximum":2}`},
		{`{"properties":{"a":{"required":true,"type":"any","$id":"#/properties/a"}}}`, `{"properties":{"a":{}},"required":["a"]}`},
		{`{"dependencies":{"a":["b"],"c":{}},"required":null}`, `{"dependentRequired":{"a":["b"]},"dependentSchemas":{"c":{}}}`},
		{`{"default":{"items":[1]},"properties":{"required":true}}`, `{"default":{"items":[1]},"properties":{"required":true}}`},
	} {
		var schema any
		json.Unmarshal([]byte(test[0]), &schema)
		changed := UpgradeSchema(schema)
		if got, _ := json.Marshal(schema); string(got) != test[1] || changed != (test[0] != test[1]) || UpgradeSchema(schema) {
			t.Errorf("%s became %s (changed: %t)", test[0], got, changed)
		}
	}
}

func TestSimplifySchema_RemovesExtensionKeywords(t *testing.T) {
	for schema, want := range map[string]string{
		`{"x-id":1,"properties":{"a":{"type":"string","x-mcp-header":"A"}}}`:    `{"properties":{"a":{"type":"string"}}}`,
		`{"anyOf":[{"enum":[1],"enumNames":["one"]}],"$defs":{"b":{"x-b":{}}}}`: `{"anyOf":[{"enum":[1]}],"$defs":{"b":{}}}`,
		// These are names and values, not keywords.
		`{"properties":{"x-api-key":{}},"required":["x-api-key"],"$defs":{"x-a":{}}}`:   "",
		`{"const":{"x-a":1},"default":{"x-a":1},"examples":[{"x-a":1}],"enum":["x-a"]}`: "",
		// A reference needs this one.
		`{"properties":{"a":{"$ref":"#/components/A"}},"components":{"A":{"type":"string"}}}`: "",
	} {
		if got := string(SimplifySchema([]byte(schema))); got != cmp.Or(want, schema) {
			t.Errorf("%s became %s", schema, got)
		}
	}
}
