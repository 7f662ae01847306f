package schemacheck

import (
	"fmt"
	"testing"
)

func TestSimple_AgreesWithFullValidator(t *testing.T) {
	keywords := []string{
		`"title":"t"`, `"enum":["a",1]`, `"enum":[]`, `"minimum":1`, `"maximum":1`, `"items":{"type":"integer"}`, `"items":false`, `"required":["a"]`,
		`"properties":{"a":{"type":"string"},"b":false}`, `"additionalProperties":false`, `"format":"date"`, `"const":null`, `"minLength":2`, `"not":{}`,
	}
	values := []string{
		`null`, `true`, `0`, `1`, `1.5`, `2e0`, `1e999`, `"a"`, `"\u0061"`, `"1"`, `[]`, `[1]`, `[1,"a"]`, `{}`, `{"a":"x"}`, `{"\u0061":1}`,
		`{"a":"x","a":1}`, `{"b":1}`, `{"a":"x","c":1}`, `tru`, `01`,
	}
	for _, kind := range []string{"object", "array", "string", "number", "integer", "boolean"} {
		accepted := 0
		for i, first := range keywords {
			for _, second := range keywords[:i] {
				source := fmt.Sprintf(`{"type":"object","properties":{"v":{"type":%q,%s,%s}}}`, kind, first, second)
				fast, err := Compile([]byte(source))
				if err != nil {
					t.Fatal(source, err)
				}
				full := *fast
				full.simple = nil
				for _, value := range values {
					data := []byte(`{"v": ` + value + ` }`)
					got, want := fast.Validate(data), full.Validate(data)
					if (got == nil) != (want == nil) {
						t.Errorf("%s against %s: got %v, want %v", data, source, got, want)
					}
					if got == nil && fast.simple.accepts(data) {
						accepted++
					}
				}
			}
		}
		if accepted == 0 {
			t.Errorf("no %s took the fast path", kind)
		}
	}
}
