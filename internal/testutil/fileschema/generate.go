package fileschema

import (
	"bytes"
	"encoding"
	"encoding/json"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// Keywords is a JSON Schema or a part of one.
type Keywords = map[string]any

// File describes a file format.
type File struct {
	Title string
	Root  reflect.Type
	// Sources lists the directories of other packages that declare field types.
	Sources []string
	// Expands permits environment references in place of numbers and booleans.
	Expands bool
	// Extra adds keywords to a struct ("Server") or to a field ("Server.Session").
	Extra map[string]Keywords
}

type generator struct {
	File
	// comments holds doc comments by "package.Type.Field".
	comments map[string]string
}

func (g generator) root() Keywords {
	schema := g.object(g.Root)
	schema["$schema"] = "http://json-schema.org/draft-07/schema#" // the draft that editors support best
	schema["title"] = g.Title
	schema["patternProperties"] = Keywords{`^(x-|\$schema$)`: true}
	return schema
}

// rootProperties returns references to the properties of the root.
func (g generator) rootProperties() Keywords {
	properties := Keywords{}
	for field := range g.Root.Fields() {
		if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); key != "" {
			properties[key] = Keywords{"$ref": "#/properties/" + key}
		}
	}
	return properties
}

func ofType(names ...string) Keywords { return Keywords{"type": names} }

func addType(schema Keywords, name string) {
	if names, restricted := schema["type"].([]string); restricted {
		schema["type"] = append(names, name)
	}
}

func implements[I any](t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[I]())
}

// value returns the schema of a type. It mirrors the cases of strictyaml.Decode.
func (g generator) value(t reflect.Type, key string) Keywords {
	switch kind := t.Kind(); {
	case kind == reflect.Pointer:
		return g.value(t.Elem(), key)
	case t == reflect.TypeFor[time.Duration]():
		return Keywords{"type": []string{"string"}, "examples": []string{"30s", "10m"}}
	case implements[encoding.TextUnmarshaler](t):
		return ofType("string")
	case kind == reflect.String && implements[json.Unmarshaler](t):
		return ofType("object", "string")
	case kind == reflect.String:
		return ofType("string")
	case t == g.Root: // a sub-agent's Spec, in which the name is optional
		return Keywords{"type": []string{"object"}, "properties": g.rootProperties(), "additionalProperties": false}
	case kind == reflect.Struct:
		return g.object(t)
	case kind == reflect.Map:
		return Keywords{"type": []string{"object"}, "additionalProperties": g.value(t.Elem(), "")}
	case kind == reflect.Slice:
		return Keywords{"type": []string{"array"}, "items": g.value(t.Elem(), "")}
	case kind == reflect.Interface:
		return Keywords{}
	case kind == reflect.Bool:
		return g.scalar("boolean", "^(true|false|yes|no|on|off)$")
	case kind == reflect.Float64:
		return g.scalar("number")
	case strings.HasSuffix(key, "_bytes"):
		return g.scalar("integer", "^[0-9.]+ *([kKmMgGtT](i?[bB]|i)|[bB])?$")
	default:
		return g.scalar("integer")
	}
}

// scalar returns the schema of a value that has the named JSON type, or is a string that matches one of the
// patterns.
func (g generator) scalar(name string, patterns ...string) Keywords {
	if g.Expands {
		patterns = append(patterns, `\$\{`)
	}
	if len(patterns) == 0 {
		return ofType(name)
	}
	return Keywords{"type": []string{name, "string"}, "pattern": strings.Join(patterns, "|")}
}

func (g generator) object(t reflect.Type) Keywords {
	properties := Keywords{}
	for field := range t.Fields() {
		key, option, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if key == "" {
			continue
		}
		property := g.value(field.Type, key)
		if field.Tag.Get("short") == "true" {
			addType(property, "boolean")
		}
		if option != "nonnull" {
			addType(property, "null")
		}
		name := t.Name() + "." + field.Name
		if comment := g.comments[t.String()+"."+field.Name]; comment != "" {
			property["description"] = withKeys(comment, t)
		}
		maps.Copy(property, g.Extra[name])
		properties[key] = property
	}
	schema := Keywords{"type": []string{"object"}, "properties": properties, "additionalProperties": false}
	if implements[strictyaml.Shorthand](t) {
		addType(schema, "string")
	}
	maps.Copy(schema, g.Extra[t.Name()])
	return schema
}

// Verify fails the test unless the file at path is the current schema. The test must be in
// the package that declares f.Root. If UPDATE_SCHEMAS is set, Verify rewrites the file.
func (f File) Verify(tb testing.TB, path string) {
	tb.Helper()
	comments, err := readComments(append([]string{"."}, f.Sources...))
	if err != nil {
		tb.Fatal(err)
	}
	want, err := json.MarshalIndent(generator{f, comments}.root(), "", "  ")
	if err != nil {
		tb.Fatal(err)
	}
	verifyFile(tb, path, append(want, '\n'))
}

func verifyFile(tb testing.TB, path string, want []byte) {
	tb.Helper()
	if os.Getenv("UPDATE_SCHEMAS") != "" {
		if err := os.WriteFile(path, want, 0o600); err != nil {
			tb.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		tb.Errorf("%s is missing or out of date; run: go generate ./schemas", path)
	}
}
