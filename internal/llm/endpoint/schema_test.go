package endpoint

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

// One schema that an API rejects would fail every request that offers the tool.
func TestWriteTool_ConvertsUnsupportedSchemas(t *testing.T) {
	for name, test := range map[string]struct{ schema, want string }{
		"as it is":      {`{ "type":"object", "properties":{"a":{"anyOf":[{},{}]}} }`, `{ "type":"object", "properties":{"a":{"anyOf":[{},{}]}} }`},
		"no properties": {`{"type":"object","additionalProperties":false}`, `{"type":"object","additionalProperties":false,"properties":{}}`},
		"null":          {`{"type":"object","properties":null}`, `{"type":"object","properties":{}}`},
		"no type":       {`{"properties":{"a":{"const":1.0}}}`, `{"properties":{"a":{"const":1.0}},"type":"object"}`},
		"anything":      {`true`, noProperties},
		"one of two is required": {`{"type":"object","properties":{"a":{},"b":{}},"anyOf":[{"required":["a"]},{"required":["b"]}]}`,
			`{"type":"object","properties":{"a":{},"b":{}}}`},
		"one of two objects": {`{"type":"object","required":["kind"],"oneOf":[
			{"properties":{"kind":{"const":"<a>"},"same":{}}},{"allOf":[{"properties":{"kind":{"const":"b"},"same":{},"b":{}}}]}]}`,
			`{"type":"object","required":["kind"],"properties":{"kind":{"anyOf":[{"const":"<a>"},{"const":"b"}]},"same":{},"b":{}}}`},
		"arrays of anything": {`{"type":"object","properties":{"items":{"type":"array"},"b":{"type":["null","array"],"default":[{"type":"array"}]},"c":{"type":"array","items":{"type":"array","maxItems":1.0}}}}`,
			`{"type":"object","properties":{"items":{"type":"array","items":{}},"b":{"type":["null","array"],"default":[{"type":"array"}],"items":{}},"c":{"type":"array","items":{"type":"array","maxItems":1.0,"items":{}}}}}`},
		"one definition in two spellings": {`{"anyOf":[{"properties":{"z":{"type":"string","title":"Z"}}},{"properties":{"a":{},"z":{"title":"Z","type":"string"}}}]}`,
			`{"properties":{"z":{"type":"string","title":"Z"},"a":{}},"type":"object"}`},
		"a moved subschema": {`{"type":"object","properties":{"t":{"items":[{"properties":{"z":{},"a":{"enum":["low","high"]}}}]}}}`,
			`{"type":"object","properties":{"t":{"items":{},"prefixItems":[{"properties":{"z":{},"a":{"enum":["low","high"]}}}]}}}`},
		"an array with items": {`{ "type":"object","properties":{"default":{"type":"array","items":true}}}`, `{ "type":"object","properties":{"default":{"type":"array","items":true}}}`},
	} {
		body := &bytes.Buffer{}
		if err := (ToolForm{Schema: "schema"}).WriteTool(body, model.Tool{Name: "f", InputSchema: json.RawMessage(test.schema)}); err != nil {
			t.Fatal(err)
		}
		if want := `"name":"f","schema":` + test.want; body.String() != want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, body, want)
		}
	}
}

// Content that an API rejects in one field moves to another, so nothing is lost.
func TestWriteTool_RelocatesContentThatAPIRejects(t *testing.T) {
	long := strings.Repeat("ä", 30)
	for name, test := range map[string]struct {
		form         ToolForm
		said, schema string
		want         string
	}{
		"a long description": {ToolForm{Schema: "s", LongestDescription: 10}, long, `{"type":"object","properties":{},"description":"Own."}`,
			`"name":"f","description":"äääääääää…","s":{"type":"object","properties":{},"description":"` + long + `\n\nOwn."}`},
		"one that is not too long": {ToolForm{Schema: "s", LongestDescription: 30}, long, noProperties,
			`"name":"f","description":"` + long + `","s":` + noProperties},
		"names of properties": {ToolForm{Schema: "s", PlainProperties: true}, "Filters.", `{"type":"object","properties":{"filter[name]":{}}}`,
			`"name":"f","description":"Filters.\n\nIts arguments are a JSON object of this schema: {\"type\":\"object\",\"properties\":{\"filter[name]\":{}}}","s":` + noProperties},
		"names that are taken": {ToolForm{Schema: "s", PlainProperties: true}, "", `{"type":"object","properties":{"a.b-c_D1":{"properties":{"$x":{}}}}}`,
			`"name":"f","s":{"type":"object","properties":{"a.b-c_D1":{"properties":{"$x":{}}}}}`},
	} {
		body := &bytes.Buffer{}
		if err := test.form.WriteTool(body, model.Tool{Name: "f", Description: test.said, InputSchema: json.RawMessage(test.schema)}); err != nil {
			t.Fatal(err)
		}
		if body.String() != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, body, test.want)
		}
	}
}
