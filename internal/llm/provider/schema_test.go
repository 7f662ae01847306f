package provider

import (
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
