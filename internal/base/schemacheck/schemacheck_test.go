package schemacheck

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestValidate_FollowsDialect(t *testing.T) {
	for _, c := range []struct{ schema, valid, invalid string }{
		{`{"multipleOf":0.01}`, `19.99`, `19.995`},
		{`{"items":{"$ref":"#/$defs/p"},"$defs":{"p":{"multipleOf":0.1}}}`, `[0.3,-0.7,"x"]`, `[0.3,0.35]`},
		{`{"not":{"multipleOf":0.01}}`, `19.995`, `19.99`},
		{`{"oneOf":[{"multipleOf":0.01},{"multipleOf":0.5}]}`, `19.99`, `1.5`},
		{`{"multipleOf":3e-9}`, `3e9`, `1e9`},
		{`{"$schema":"http://json-schema.org/draft-04/schema#","type":"integer"}`, `1`, `"1"`},
		{`{"$schema":"http://json-schema.org/draft-06/schema#","type":"integer","if":true,"then":false}`, `1.0`, `1.5`},
		{`{"$schema":"http://json-schema.org/draft-07/schema","required":["a"],"unevaluatedProperties":false}`, `{"a":1}`, `{}`},
		{`{"$schema":"https://json-schema.org/draft/2019-09/schema","items":[{"type":"string"}],"additionalItems":false}`, `["a"]`, `["a",1]`},
		{`{"$schema":"https://json-schema.org/draft/2020-12/schema#","type":"string","format":"date"}`, `"soon"`, `1`},
	} {
		compilers := []func([]byte) (*Schema, error){Compile}
		if !strings.Contains(c.schema, "$schema") {
			compilers = append(compilers, CompileStrict)
		}
		for _, compile := range compilers {
			schema, err := compile([]byte(c.schema))
			if err != nil {
				t.Fatalf("%s: %v", c.schema, err)
			}
			if err := schema.Validate([]byte(c.valid)); err != nil {
				t.Errorf("%s rejected %s: %v", c.schema, c.valid, err)
			}
			if err := schema.Validate([]byte(c.invalid)); err == nil || errors.Is(err, ErrTooCostly) {
				t.Errorf("%s did not reject %s: %v", c.schema, c.invalid, err)
			}
		}
	}
}

func TestValidate_MultipleOfIsExactForDecimals(t *testing.T) {
	schema, _ := CompileStrict([]byte(`{"multipleOf":0.01}`))
	for cents := range 2500 {
		price := fmt.Sprintf("%d.%02d", cents/100, cents%100)
		if err := schema.Validate([]byte(price)); err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate([]byte(price + "1")); err == nil || !strings.Contains(err.Error(), price+"1 is not a multiple") {
			t.Fatalf("%s1: %v", price, err)
		}
	}
}

func TestValidate_AmbiguousValuesPassUnlessStrict(t *testing.T) {
	for source, value := range map[string]string{
		`{"properties":{"a":{"type":"string","nullable":true}}}`: `{"a":null}`,
		`{"type":"int"}`:                            `1`,
		`{"pattern":"^\\w+$"}`:                      `"Zoë"`,
		`{"multipleOf":0}`:                          `1`,
		`{"$schema":"https://example.com/dialect"}`: `1`,
		`{"uniqueItems":true}`:                      `[9007199254740992,9007199254740993]`,
	} {
		if schema, err := Compile([]byte(source)); err == nil && schema.Validate([]byte(value)) != nil {
			t.Errorf("%s rejected %s", source, value)
		}
		if schema, err := CompileStrict([]byte(source)); err == nil && schema.Validate([]byte(value)) == nil {
			t.Errorf("strict %s accepted %s", source, value)
		}
	}
}

func TestValidate_OneUncheckableMemberLeavesTheOthersChecked(t *testing.T) {
	for name, c := range map[string]struct{ schema, value string }{
		"nullable":          {`{"type":"string","nullable":true}`, `null`},
		"unknown type":      {`{"type":"int"}`, `1`},
		"ASCII class":       {`{"pattern":"^\\w+$"}`, `"Zoë"`},
		"ASCII class, name": {`{"patternProperties":{"^\\w+$":true},"additionalProperties":false}`, `{"Zoë":1}`},
		"lookahead":         {`{"pattern":"^(?!x)"}`, `"a"`},
		"large integers":    {`{"uniqueItems":true}`, `[9007199254740992,9007199254740993]`},
		"nested reference":  {`{"items":{"$ref":"#/properties/other/$defs/a"},"$defs":{"a":{}}}`, `[1]`},
		"remote reference":  {`{"$ref":"https://example.com/a"}`, `1`},
		"loop":              {`{"$ref":"#/properties/other"}`, `1`},
		"negation":          {`{"not":{"pattern":"^\\W+$"}}`, `"ë"`},
		"many elements":     {`{"items":{}}`, `[` + strings.Repeat("0,", 300_000) + `0]`},
		"costly pattern":    {`{"pattern":"^(a{4})*$"}`, `"` + strings.Repeat("a", 1<<20) + `"`},
	} {
		schema, err := Compile([]byte(`{"type":"object","properties":{"amount":{"maximum":100},"other":` + c.schema + `}}`))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := schema.Validate([]byte(`{"amount":5,"other":` + c.value + `}`)); err != nil {
			t.Errorf("%s: a valid amount was rejected: %v", name, err)
		}
		if err := schema.Validate([]byte(`{"amount":9999,"other":` + c.value + `}`)); err == nil || !strings.Contains(err.Error(), "maximum") {
			t.Errorf("%s: got %v, want an error about the maximum", name, err)
		}
	}
}

func TestValidate_RejectsOtherSpellingOfProperty(t *testing.T) {
	schema, _ := Compile([]byte(`{"properties":{"cents":{"maximum":100},"env":{"properties":{"Cents":{}}}},
		"anyOf":[{"properties":{"id":{}}},{"properties":{"ID":{}}}]}`))
	for value, valid := range map[string]bool{
		`{"Cents":9999}`: false, `{"cents":5,"centſ":9999}`: false, `{"cents":5,"other":1e999}`: false,
		`{"env":{"http_proxy":"a","HTTP_PROXY":"a","Cents":1}}`: true, `{"ID":1}`: true,
	} {
		if err := schema.Validate([]byte(value)); (err == nil) != valid {
			t.Errorf("%s: %v", value, err)
		}
	}
}

func TestValidate_AcceptsManyRowsWithLargeEnums(t *testing.T) {
	codes := make([]string, 600)
	for i := range codes {
		codes[i] = fmt.Sprintf(`"code%d"`, i)
	}
	enum := `{"enum":[` + strings.Join(codes, ",") + `]}`
	source := []byte(`{"items":{"properties":{"from":` + enum + `,"to":{"anyOf":[` + enum + `,{"type":"null"}]}}}}`)
	rows := "[" + strings.Repeat(`{"from":"code1","to":"code99"},`, 10_000)
	for _, compile := range []func([]byte) (*Schema, error){Compile, CompileStrict} {
		schema, err := compile(source)
		if err != nil {
			t.Fatal(err)
		}
		if err := schema.Validate([]byte(rows + `{}]`)); err != nil {
			t.Errorf("valid rows: %v", err)
		}
		if err := schema.Validate([]byte(rows + `{"from":"other"}]`)); err == nil || errors.Is(err, ErrTooCostly) {
			t.Errorf("an invalid row: %v", err)
		}
	}
}
