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
		if got := string(WithoutArguments([]byte(test.schema), [][]string{{"id"}})); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, test.want)
		}
	}
}

func TestWithoutArguments_Nested(t *testing.T) {
	for name, test := range map[string]struct{ schema, want string }{
		"a reference, and an enum of all customers": {
			`{"$defs":{"C":{"enum":["acme"]},"P":{"properties":{"id":{"$ref":"#/$defs/C"},"a":{}},"required":["id","a"]}},` +
				`"properties":{"p":{"$ref":"#/$defs/P"}},"required":["p"]}`,
			`{"$defs":{"P":{"properties":{"a":{}},"required":["a"]}},"properties":{"p":{"$ref":"#/$defs/P"}},"required":["p"]}`,
		},
		"an optional object, and examples": {
			`{"properties":{"p":{"anyOf":[{"properties":{"id":{}}},{"type":"null"}],"default":{"id":"acme"}}},"examples":[{"p":{"id":"acme","a":1}}]}`,
			`{"properties":{"p":{"anyOf":[{"properties":{}},{"type":"null"}],"default":{}}},"examples":[{"p":{"a":1}}]}`,
		},
		"a reference to the argument": {
			`{"properties":{"p":{"properties":{"id":{"type":"string"},"a":{"$ref":"#/properties/p/properties/id"}}}}}`,
			`{"properties":{"p":{"properties":{"a":{"$ref":"#/$defs/_shared0"}}}},"$defs":{"_shared0":{"type":"string"}}}`,
		},
		"a reference to itself": {
			`{"$ref":"#/$defs/A","$defs":{"A":{"$ref":"#/$defs/A","properties":{"p":{"properties":{"id":{}}}}}}}`,
			`{"$ref":"#/$defs/A","$defs":{"A":{"$ref":"#/$defs/A","properties":{"p":{"properties":{}}}}}}`,
		},
	} {
		if got := string(WithoutArguments([]byte(test.schema), [][]string{{"p", "id"}})); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, test.want)
		}
	}
}
