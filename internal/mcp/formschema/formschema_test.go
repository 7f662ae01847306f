package formschema_test

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/mcp/formschema"
)

func request(field string) string {
	return `{"k":{"method":"elicitation/create","params":{"requestedSchema":{"type":"object","$defs":{"Size":{"title":"Size",` +
		`"type":"string","enum":["s","l"]},"Loop":{"$ref":"#/$defs/Loop"}},"properties":{"z":{"type":"boolean"},"a":` + field + `}}}}}`
}

var fields = map[string]string{
	`{"anyOf":[{"type":"string","maxLength":3},{"type":"null"}],"default":null,"title":"Note"}`: `{"title":"Note","type":"string","maxLength":3}`,
	`{"type":["integer","null"]}`:                         `{"type":"integer"}`,
	`{"type":["string","null"],"enum":["a",null]}`:        `{"type":"string","enum":["a"]}`,
	`{"$ref":"#/$defs/Size","title":"Shirt"}`:             `{"title":"Shirt","type":"string","enum":["s","l"]}`,
	`{"allOf":[{"$ref":"#/$defs/Size"}]}`:                 `{"title":"Size","type":"string","enum":["s","l"]}`,
	`{"anyOf":[{"$ref":"#/$defs/Size"},{"type":"null"}]}`: `{"title":"Size","type":"string","enum":["s","l"]}`,
	`{"type":"array","items":{"$ref":"#/$defs/Size"}}`:    `{"type":"array","items":{"title":"Size","type":"string","enum":["s","l"]}}`,

	// These stay as they are.
	`{ "type": "string", "oneOf": [{"const":"s","title":"Small"}] }`:     "",
	`{"type":"array","items":{"anyOf":[{"const":"s","title":"Small"}]}}`: "",
	`{"anyOf":[{"type":"string"},{"type":"integer"}]}`:                   "",
	`{"$ref":"#/$defs/Loop"}`:                                            "",
	`{"$ref":"#/$defs/Missing"}`:                                         "",
	`{"$ref":"https://example.com/size"}`:                                "",
}

func TestSimplify(t *testing.T) {
	for field, want := range fields {
		if want == "" {
			want = field
		}
		if got := string(formschema.Simplify([]byte(request(field)))); got != request(want) {
			t.Errorf("%s:\n got %s\nwant %s", field, got, request(want))
		}
	}
}

func FuzzSimplify(f *testing.F) {
	for field := range fields {
		f.Add(field)
	}
	f.Fuzz(func(t *testing.T, field string) {
		given := []byte(request(field))
		if got := formschema.Simplify(given); rawjson.Valid(got) != rawjson.Valid(given) {
			t.Errorf("%s became %s", given, got)
		}
	})
}
