package httpapi_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/journal"
)

// schemaChecker compares the document's schemas with the Go types that are encoded.
type schemaChecker struct {
	t        *testing.T
	document gjson.Result
	// constants holds the values of the journal's string constants, by the name of their type.
	constants map[string][]string
}

func newSchemaChecker(t *testing.T) schemaChecker {
	document, err := yaml.YAMLToJSON(httpapi.Document)
	if err != nil {
		t.Fatal(err)
	}
	c := schemaChecker{t, gjson.ParseBytes(document), map[string][]string{}}
	files, _ := filepath.Glob("../journal/*.go")
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`(?m)^(?:\t|const )[A-Z]\w* +([A-Z]\w*) = "(\w+)"`).FindAllStringSubmatch(string(source), -1) {
			c.constants[match[1]] = append(c.constants[match[1]], match[2])
		}
	}
	return c
}

func (c schemaChecker) named(name string) gjson.Result {
	return c.document.Get("components.schemas." + name)
}

// resolve follows references, and selects the alternative of a nullable schema that is not null.
func (c schemaChecker) resolve(schema gjson.Result) gjson.Result {
	if name, refers := strings.CutPrefix(schema.Get("$ref").Str, "#/components/schemas/"); refers {
		return c.resolve(c.named(name))
	}
	if schema.Get("anyOf.0.type").Str == "null" {
		return c.resolve(schema.Get("anyOf.1"))
	}
	return schema
}

// properties returns the properties of a schema and of those that it extends, and the required ones.
func (c schemaChecker) properties(schema gjson.Result) (properties map[string]gjson.Result, required []string) {
	schema, properties = c.resolve(schema), map[string]gjson.Result{}
	for _, base := range schema.Get("allOf").Array() {
		inherited, names := c.properties(base)
		maps.Copy(properties, inherited)
		required = append(required, names...)
	}
	maps.Copy(properties, schema.Get("properties").Map())
	for _, name := range schema.Get("required").Array() {
		required = append(required, name.Str)
	}
	return properties, required
}

// compareObject requires one property for each field, and no other property except those in extra.
func (c schemaChecker) compareObject(path string, schema gjson.Result, goType reflect.Type, extra ...string) {
	properties, required := c.properties(schema)
	for _, field := range reflect.VisibleFields(goType) {
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" && field.Anonymous || name == "-" || !field.IsExported() {
			continue
		}
		if property, documented := properties[name]; !documented {
			c.t.Errorf("openapi.yaml lacks %s.%s (field %s of %s)", path, name, field.Name, goType)
		} else {
			c.compare(path+"."+name, property, field.Type)
		}
		if options != "" && slices.Contains(required, name) {
			c.t.Errorf("%s.%s is required, but may be omitted", path, name)
		}
		extra = append(extra, name)
	}
	for name := range properties {
		if !slices.Contains(extra, name) {
			c.t.Errorf("%s.%s is not a field of %s", path, name, goType)
		}
	}
}

func (c schemaChecker) compare(path string, schema gjson.Result, goType reflect.Type) {
	schema = c.resolve(schema)
	want := "string"
	switch zero := reflect.Zero(goType); {
	case goType.Kind() == reflect.Pointer:
		c.compare(path, schema, goType.Elem())
		return
	case goType == reflect.TypeFor[time.Time]():
	case goType.Kind() == reflect.Struct:
		c.compareObject(path, schema, goType)
		return
	case goType.Implements(reflect.TypeFor[json.Marshaler]()), strings.HasSuffix(path, ".arguments"): // any JSON value
		return
	case schema.Get("enum").Exists() || schema.Get("const").Exists():
		for _, value := range c.constants[goType.Name()] {
			if goType.PkgPath() == reflect.TypeFor[journal.Type]().PkgPath() && goType.Name() != "Type" && !strings.Contains(schema.Get("enum").Raw, `"`+value+`"`) {
				c.t.Errorf("%s lacks the value %s", path, value)
			}
		}
		return
	case goType.Kind() == reflect.Slice:
		want = "array"
		c.compare(path+"[]", schema.Get("items"), goType.Elem())
	case goType.Kind() == reflect.Map:
		want = "object"
		c.compare(path+".*", schema.Get("additionalProperties"), goType.Elem())
	case goType.Kind() == reflect.Bool:
		want = "boolean"
	case zero.CanInt(), zero.CanUint():
		want = "integer"
	case zero.CanFloat():
		want = "number"
	}
	if got := schema.Get("type").Raw; !strings.Contains(got, `"`+want+`"`) {
		c.t.Errorf("%s has the type %s, want %s", path, got, want)
	}
}

func TestOpenAPI_DescribesEveryRecordType(t *testing.T) {
	c := newSchemaChecker(t)
	variants := map[string]gjson.Result{}
	for _, variant := range c.named("Record.oneOf").Array() {
		variants[c.resolve(variant).Get("properties.type.const").Str] = variant
	}
	types := slices.Sorted(slices.Values(c.constants["Type"]))
	if documented := slices.Sorted(maps.Keys(variants)); !slices.Equal(documented, types) {
		t.Fatalf("Record.oneOf has %v, but the journal has %v", documented, types)
	}
	for name, variant := range variants {
		var record journal.Record
		if err := json.Unmarshal([]byte(`{"type":"`+name+`"}`), &record); err != nil {
			t.Fatal(err)
		}
		served := reflect.TypeOf(record.Entry)
		if record.Entry.Type() == journal.TypeSuspended { // it shares the schema of a Run's waits, to which the API adds four fields
			served = reflect.TypeFor[struct {
				journal.Suspended
				Kind        waitkind.Kind          `json:"kind"`
				Blocks      []agentrun.BlockedCall `json:"blocks,omitempty"`
				FirstSeq    int64                  `json:"first_seq,omitempty"`
				RequestedAt time.Time              `json:"requested_at,omitzero"`
			}]()
		}
		c.compareObject(name, variant, served, "run_id", "seq", "at", "type")
	}
}

func TestOpenAPI_ListsEveryKindOfWait(t *testing.T) {
	listed := newSchemaChecker(t).named("Wait.properties.kind.enum").Raw
	for _, row := range waitkind.Table {
		if !strings.Contains(listed, `"`+string(row.Kind)+`"`) {
			t.Errorf("Wait.kind lacks the value %s", row.Kind)
		}
	}
}

func TestOpenAPI_MatchesTheResponseTypes(t *testing.T) {
	c := newSchemaChecker(t)
	for name, goType := range httpapi.ResponseTypes {
		c.compareObject(name, c.named(name), goType)
	}
}

// A generated client gives an object without properties a type that accepts no field.
func TestOpenAPI_HasNoBareObject(t *testing.T) {
	var visit func(path string, value gjson.Result)
	visit = func(path string, value gjson.Result) {
		if value.Get("type").Str == "object" && !value.Get("properties").Exists() && !value.Get("additionalProperties").Exists() {
			t.Errorf("%s needs properties or additionalProperties", path)
		}
		value.ForEach(func(key, member gjson.Result) bool {
			if member.Type == gjson.JSON {
				visit(path+"/"+key.String(), member)
			}
			return true
		})
	}
	visit("#", newSchemaChecker(t).document)
}
