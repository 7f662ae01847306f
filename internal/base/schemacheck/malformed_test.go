package schemacheck

import "testing"

func TestCompile_IgnoresOnlyMalformedKeywords(t *testing.T) {
	for _, c := range []struct{ schema, valid, invalid string }{
		{`{"properties":{"a":{"type":"string","required":true},"n":{"type":"integer"}}}`, `{"n":1}`, `{"a":1}`},
		{`{"properties":{"a":"string","n":{"type":"integer"}},"additionalProperties":false}`, `{"a":1}`, `{"n":"x"}`},
		{`{"properties":{"a":null,"b":{"minimum":"0"}},"required":["n"]}`, `{"a":1,"b":-1,"n":1}`, `{}`},
		{`{"properties":{"n":{"exclusiveMinimum":true,"minimum":0}}}`, `{"n":0}`, `{"n":-1}`},
		{`{"properties":{"n":{"multipleOf":0,"type":"integer"}}}`, `{"n":3}`, `{"n":"x"}`},
		{`{"properties":{"n":{"items":[{"maxLength":"2","type":"string"}]}},"type":"object"}`, `{"n":["abc"]}`, `[]`},
		{`{"properties":{"n":{"$ref":"#/$defs/n"}},"$defs":{"n":{"type":"integer","description":7}}}`, `{"n":1}`, `{"n":"x"}`},
		// Removing a keyword must not make the schema reject more.
		{`{"properties":[],"additionalProperties":false,"required":["a"]}`, `{"a":1}`, `{}`},
		{`{"not":{"required":true},"required":["a"]}`, `{"a":1}`, `{}`},
		{`{"oneOf":[{"required":"a"},{"required":["b"]}],"type":"object"}`, `{"b":1}`, `1`},
	} {
		schema, err := Compile([]byte(c.schema))
		if err != nil || !schema.Partial() {
			t.Errorf("%s is not partial: %v", c.schema, err)
			continue
		}
		if err := schema.Validate([]byte(c.valid)); err != nil {
			t.Errorf("%s rejected %s: %v", c.schema, c.valid, err)
		}
		if schema.Validate([]byte(c.invalid)) == nil {
			t.Errorf("%s accepted %s", c.schema, c.invalid)
		}
		if _, err := CompileStrict([]byte(c.schema)); err == nil {
			t.Errorf("%s is accepted as an output schema", c.schema)
		}
	}
	// A property may have the name of a keyword.
	if schema, err := Compile([]byte(`{"properties":{"required":{"type":"boolean"},"minimum":{"type":"string"}}}`)); err != nil || schema.Partial() {
		t.Errorf("a well-formed schema is partial: %v", err)
	}
}
