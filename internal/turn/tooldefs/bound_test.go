package tooldefs

import "testing"

func TestWithoutArguments(t *testing.T) {
	for name, test := range map[string]struct{ schema, want string }{
		"order is kept": {
			`{"type":"object","properties":{"z":{},"id":{},"a":{}},"required":["id","a"]}`,
			`{"type":"object","properties":{"z":{},"a":{}},"required":["a"]}`,
		},
		"no empty required": {`{"properties":{"id":{}},"required":["id"]}`, `{"properties":{}}`},
		"a nested member is another argument": {
			`{"properties":{"id":{},"item":{"properties":{"id":{}},"required":["id"]}}}`,
			`{"properties":{"item":{"properties":{"id":{}},"required":["id"]}}}`,
		},
		"an enum of all customers": {
			`{"properties":{"id":{"$ref":"#/$defs/C"},"s":{"$ref":"#/$defs/S"}},"$defs":{"C":{"enum":["acme","globex"]},"S":{}}}`,
			`{"properties":{"s":{"$ref":"#/$defs/S"}},"$defs":{"S":{}}}`,
		},
		"a reference to the argument": {
			`{"properties":{"id":{"type":"string"},"idle":{},"order":{"$ref":"#/properties/id"},"x":{"$ref":"#/properties/idle"}}}`,
			`{"properties":{"idle":{},"order":{"$ref":"#/$defs/_shared0"},"x":{"$ref":"#/properties/idle"}},"$defs":{"_shared0":{"type":"string"}}}`,
		},
		"alternatives and examples": {
			`{"properties":{"id":{}},"anyOf":[{"required":["id","a"]},true],"dependentRequired":{"a":["id"]},"examples":[{"id":"globex","a":1}]}`,
			`{"properties":{},"anyOf":[{"required":["a"]},true],"dependentRequired":{},"examples":[{"a":1}]}`,
		},
	} {
		if got := string(WithoutArguments([]byte(test.schema), []string{"id"})); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, test.want)
		}
	}
}
