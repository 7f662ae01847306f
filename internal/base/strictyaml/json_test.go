package strictyaml_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// encoded is a string that holds JSON.
type encoded string

func (e *encoded) UnmarshalJSON(data []byte) error {
	*e = encoded(data)
	return nil
}

// outcome holds everything that a caller can observe of decoding.
type outcome struct {
	Value any
	Err   string
	Has   []bool
}

func decodeAs[T any](text string) outcome {
	var value T
	source, err := strictyaml.Decode("f", []byte(text), &value)
	if err != nil {
		return outcome{Err: err.Error()}
	}
	result := outcome{Value: value}
	var problems strictyaml.Problems
	for _, path := range []string{"$.name", "$.any", "$.any[1]", "$.any.name", "$.parts[0].names", "$.tags", "$[0]"} {
		result.Has = append(result.Has, source.Has(path))
		problems.Add(path, "%s", path)
	}
	result.Err = source.First(problems).Error()
	return result
}

// compareWithYAML checks that a line of JSON decodes as it does in the YAML parser, which a comment selects.
func compareWithYAML(t interface{ Fatalf(string, ...any) }, text string) {
	for _, decode := range []func(string) outcome{decodeAs[shape], decodeAs[any], decodeAs[encoded], decodeAs[map[string]encoded]} {
		got := decode(text + "        ") // of the same length, on which one error of the parser depends
		want := decode(text + "\n# YAML")
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%s\ngot  %+v\nwant %+v", text, got, want)
		}
	}
}

var (
	jsonKeys    = strings.Fields(`name count share on wait level parts names inner tags any grant color x-a $schema << a.b \u0061 a é`)
	jsonScalars = strings.Fields(`null true false 0 -0 -0.0 7 -7 12.0 1.5 1e3 1E+21 1e-7 0e1 1e999 999999999999999999 9223372036854775807
		9223372036854775808 -9223372036854775809 "" "a" "no" "high" "5m" "12" "null" "<&>" "#" "a:b,]}" "\"\\\/\b\f\n\r\t" "\u0000\u2028"
		"\ud83d\ude00" "\ud83d" "\ude00" "\\ud83d" "é😀" "//"`)
)

func drawJSON(t *rapid.T, depth int) string {
	space := rapid.SampledFrom([]string{"", "", " "}).Draw(t, "space")
	isObject := depth == 0 || rapid.Bool().Draw(t, "isObject")
	if depth > 3 || (depth > 0 && rapid.Bool().Draw(t, "isScalar")) {
		return space + rapid.SampledFrom(jsonScalars).Draw(t, "scalar") + space
	}
	items := make([]string, rapid.IntRange(0, 3).Draw(t, "items"))
	for i := range items {
		items[i] = drawJSON(t, depth+1)
		if isObject {
			items[i] = `"` + rapid.SampledFrom(jsonKeys).Draw(t, "key") + `":` + items[i]
		}
	}
	if isObject {
		return "{" + space + strings.Join(items, ",") + "}"
	}
	return "[" + space + strings.Join(items, ",") + "]"
}

func TestDecode_JSONMatchesTheYAMLParser(t *testing.T) {
	for _, key := range jsonKeys {
		for _, scalar := range jsonScalars {
			compareWithYAML(t, fmt.Sprintf(`{"%s":%s}`, key, scalar))
		}
	}
	rapid.Check(t, func(t *rapid.T) { compareWithYAML(t, drawJSON(t, 0)) })
}

func TestDecode_JSONHasTheLimitsOfYAML(t *testing.T) {
	for _, excess := range []int{0, 1} {
		compareWithYAML(t, `{"any":`+strings.Repeat("[", 99+excess)+strings.Repeat("]", 99+excess)+`}`)
		compareWithYAML(t, `{"`+strings.Repeat("k", 256+excess)+`":{}}`)
		manyKeys := `{"any":[` + strings.Repeat(`{"a":1},`, 19_999+excess) + `1]}`
		if _, err := strictyaml.Decode("f", []byte(manyKeys), &shape{}); (err != nil) != (excess > 0) {
			t.Errorf("%d keys: %v", 20_000+excess, err)
		}
	}
	compareWithYAML(t, `{"name":"`+strings.Repeat("a", 2000)+`","any":[null,"`+strings.Repeat("b", 2000)+`"]}`) // these are indexed
}

func FuzzDecodeJSON(f *testing.F) {
	f.Add(`{"name":"a\n\u00e9","count":12.0,"parts":[{"names":["a"],"inner":{}}],"any":[1.5,{"b":null}]}`)
	f.Add(`{"any":{"b": [true, -1e3, "\ud83d\ude00"], "a": {}}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if !rawjson.IsObject([]byte(text)) || strings.ContainsAny(text, "\t\r\n") {
			t.Skip("it is not one line of JSON, or has a tab, which YAML restricts")
		}
		compareWithYAML(t, text)
	})
}
