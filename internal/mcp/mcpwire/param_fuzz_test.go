package mcpwire

import (
	"encoding/base64"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// For any schema, the headers are valid in HTTP and deterministic.
func FuzzParams(f *testing.F) {
	for _, seed := range []string{
		`{"properties":{"a":{"type":"string","x-mcp-header":"A"},"b":{"type":"integer","x-mcp-header":"B"},"c":{"type":"boolean","x-mcp-header":"C"}}}`,
		`{"properties":{"a":{"type":"object","properties":{"b":{"type":"string","\u0078-mcp-header":"B"}}}}}`,
		`{"$defs":{"d":{"x-mcp-header":"A"}},"x-mcp-header":5}`, `{"properties":{"x-mcp-header":{"type":"string"}}}`,
		`{"properties":{"a":{"type":"string","x-mcp-header":"a\r\nb"}}}`, `{"properties":[{"x-mcp-header":"A"}],"enum":[{"x-mcp-header":1}]}`,
	} {
		f.Add([]byte(seed), []byte(`{"a":"größe","b":7,"c":true,"a":{"b":"=?base64?x?="}}`))
	}
	f.Fuzz(func(t *testing.T, schema, arguments []byte) {
		if !rawjson.IsObject(schema) || !rawjson.IsObject(arguments) || rawjson.EachMember(schema, func(_, _ []byte) {}) != nil {
			return
		}
		found, err := bind(schema)
		again, errAgain := bind(schema)
		if !reflect.DeepEqual(found, again) || (err == nil) != (errAgain == nil) || err != nil && err.Error() != errAgain.Error() {
			t.Fatalf("%v (%v), then %v (%v)", found, err, again, errAgain)
		}
		if err != nil {
			if len(err.Error()) > 8*maxExcerpt || strings.ContainsAny(err.Error(), "\r\n") {
				t.Fatalf("%q", err)
			}
			return
		}
		if len(found) > maxParams {
			t.Fatalf("%d headers", len(found))
		}
		table := paramTable{tools: map[string][]paramBinding{"t": found}}
		seen := make(map[string]bool)
		for _, h := range table.headers("t", arguments) {
			if !httpguts.ValidHeaderFieldName(h.Name) || !httpguts.ValidHeaderFieldValue(h.Value) || seen[strings.ToLower(h.Name)] {
				t.Fatalf("%q: %q", h.Name, h.Value)
			}
			seen[strings.ToLower(h.Name)] = true
		}
	})
}

// An encoded header value decodes to the original bytes.
func FuzzField(f *testing.F) {
	for _, seed := range []string{"search", "größe", "", " a", "a ", "a\r\nb", "=?base64?YQ==?=", "\x00", "\xff", "\U0001F600", "a\tb", "=?base64?", "?="} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		value := encodeField(text)
		if !httpguts.ValidHeaderFieldValue(value) || strings.TrimSpace(value) != value {
			t.Fatalf("%q is written as %q", text, value)
		}
		back := value
		if inner, ok := strings.CutPrefix(value, base64Begin); ok && strings.HasSuffix(inner, base64End) {
			decoded, err := base64.StdEncoding.DecodeString(strings.TrimSuffix(inner, base64End))
			if err != nil {
				t.Fatal(err)
			}
			back = string(decoded)
		}
		if back != text {
			t.Fatalf("%q came back as %q", text, back)
		}
	})
}

// The number and depth of annotations are limited.
func TestBind_LimitsCountAndDepth(t *testing.T) {
	var many strings.Builder
	for i := range maxParams + 1 {
		fmt.Fprintf(&many, `"p%d":{"type":"string","x-mcp-header":"H%d"},`, i, i)
	}
	if _, err := bind([]byte(`{"properties":{` + many.String() + `"last":{}}}`)); err == nil {
		t.Error("too many annotations were accepted")
	}
	deep := strings.Repeat(`{"properties":{"a":`, rawjson.DepthLimit/2-1) + `{"type":"string","x-mcp-header":"A"}` + strings.Repeat(`}}`, rawjson.DepthLimit/2-1)
	if found, err := bind([]byte(deep)); err != nil || found != nil {
		t.Errorf("%v, %v", found, err)
	}
}
