package schemacheck

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func explainFields(t *testing.T, source, value string) string {
	t.Helper()
	schema, err := CompileStrict([]byte(source))
	if err != nil {
		t.Fatal(err)
	}
	err = schema.ExplainFields([]byte(value))
	if err == nil {
		t.Fatalf("%s accepts %s", source, value)
	}
	return err.Error()
}

func TestExplainFields_NamesEveryWrongFieldAndNoOther(t *testing.T) {
	const (
		line   = `{"type":"object","required":["sku"],"additionalProperties":false,"properties":{"sku":{"type":"string"},"price":{"multipleOf":0.01}}}`
		draft7 = `"$schema":"http://json-schema.org/draft-07/schema#",`
	)
	paths := regexp.MustCompile(`\$[.\[][^ ;]*`)
	for name, test := range map[string]struct{ schema, value, want string }{
		"one field": {line, `{"sku":1}`, ""},
		"nested": {
			`{"properties":{"lines":{"items":` + line + `}}}`,
			`{"lines":[{"sku":1,"price":19.99},{"sku":2},{"price":0.001,"tax":1},{"sku":"a"}]}`,
			"$.lines[0].sku $.lines[2].sku $.lines[2].price $.lines[2].tax $.lines[1].sku",
		},
		"optional": {
			`{"$defs":{"line":` + line + `},"items":{"anyOf":[{"$ref":"#/$defs/line"},{"type":"null"}]}}`,
			`[null,{"tax":1}]`,
			"$[1].sku $[1].tax",
		},
		"alternatives":    {`{"items":{"oneOf":[{"required":["a"]},{"required":["b"]}]}}`, `[{"a":1},{},{"b":1},{}]`, "$[1] $[3]"},
		"recursion":       {`{"allOf":[{"required":["id"]}],"properties":{"next":{"$ref":"#"}}}`, `{"next":{"id":1,"next":{}}}`, "$.id $.next.next.id"},
		"a tuple":         {`{"prefixItems":[{"type":"string"}],"items":{"type":"number"}}`, `["a","b",1,"c"]`, "$[1] $[3]"},
		"an older tuple":  {`{` + draft7 + `"items":[{"type":"string"},{"type":"number"}]}`, `[1,"a",null]`, "$[0] $[1]"},
		"a name pattern":  {`{"required":["a","b"],"patternProperties":{"^x":{}},"additionalProperties":false}`, `{"x1":1}`, "$.a $.b"},
		"ignored keyword": {`{` + draft7 + `"definitions":{"n":{"minimum":0}},"items":{"$ref":"#/definitions/n","maximum":1}}`, `[-1,5,-1]`, "$[0] $[2]"},
	} {
		text := explainFields(t, test.schema, test.value)
		if got := strings.Join(paths.FindAllString(text, -1), " "); got != test.want {
			t.Errorf("%s: got %s, want the fields %s", name, text, test.want)
		}
	}
}

func TestExplainFields_KeepsTheReasonOfACondition(t *testing.T) {
	const schema = `{"required":["a","b"],"if":{"required":["refund"]},"then":{"required":["iban"]}}`
	if text := explainFields(t, schema, `{"refund":1}`); !strings.Contains(text, "iban") || !strings.Contains(text, "$.b (missing)") {
		t.Error(text)
	}
}

func TestExplainFields_LimitsItsLength(t *testing.T) {
	for _, name := range []string{"a", strings.Repeat("a", 500)} {
		value := fmt.Sprintf(`{%q:[%s1]}`, name, strings.Repeat("1,", 2*maxChecked))
		text := explainFields(t, `{"additionalProperties":{"items":{"type":"string"}}}`, value)
		if len(text) > 2*maxFieldListBytes || strings.Count(text, "$.") > maxChecked || !strings.HasSuffix(text, "; …") {
			t.Errorf("got %d bytes: %s", len(text), text)
		}
	}
}

// The search has no budget of its own, so following such a schema would overflow the stack.
func TestExplainFields_DoesNotFollowACycleOfReferences(t *testing.T) {
	const schema = `{"$defs":{"a":{"allOf":[{"$ref":"#/$defs/a"}]}},"properties":{"price":{"multipleOf":0.01},"x":{"$ref":"#/$defs/a"}}}`
	if text := explainFields(t, schema, `{"price":0.001,"x":1}`); text != ErrTooCostly.Error() {
		t.Error(text)
	}
}
