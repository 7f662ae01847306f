package tooldefs

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
)

// This file describes schemas to a model in far fewer tokens than their JSON has. A server writes the schemas, so they
// may be malformed, recursive or huge.

const (
	// An enum is spelled out only if it has at most maxEnumValues values and maxEnumBytes bytes.
	maxEnumValues, maxEnumBytes = 12, 200
	// maxParameterBytes limits the result of [Parameters], apart from the note on what it omits.
	maxParameterBytes = 600
	// maxBriefNameChars limits the name of a property.
	maxBriefNameChars = 80
	// maxBriefSteps limits the subschemas that one description visits, and maxBriefDepth how deep they are nested.
	maxBriefSteps, maxBriefDepth = 500, 12
	// maxShapeLevels is the number of nested objects whose fields [Shape] lists.
	maxShapeLevels = 3
)

// Parameters describes the arguments of a tool, as in `required (id: integer); optional (state: "closed"|"open")`. It
// returns "" if the tool has none. It reports false if the description omits an argument.
func Parameters(schema json.RawMessage) (text string, complete bool) {
	b := newBrief(schema)
	top := b.root
	if target, found := b.target(top); found && !top.Get("properties").Exists() {
		top = target
	}
	complete = !slices.ContainsFunc([]string{"$ref", "allOf", "anyOf", "oneOf", "patternProperties"},
		func(keyword string) bool { return top.Get(keyword).Exists() })
	isRequired := map[string]bool{}
	for _, name := range top.Get("required").Array() {
		isRequired[name.Str] = true
	}
	var groups []string
	size := 0
	for _, group := range []string{"required", "optional"} {
		var fields []string
		for name, property := range members(top.Get("properties")) {
			if isRequired[name.Str] != (group == "required") {
				continue
			}
			field := b.field(name.Str, property, 0, 0)
			if size+len(field) > maxParameterBytes {
				complete = false
				continue
			}
			size += len(field) + len(", ")
			fields = append(fields, field)
		}
		if len(fields) > 0 {
			groups = append(groups, fmt.Sprintf("%s (%s)", group, strings.Join(fields, ", ")))
		}
	}
	return strings.Join(groups, "; "), complete
}

// Shape describes the values of an output schema, as in `{next?: string, orders: [{id: integer}]}`, where "?" marks an
// optional field. If that exceeds limit bytes, it lists fewer levels of nested objects. It returns "" if even one level
// is too long, or if the schema names no field. The result does not depend on the order of the schema's keys.
func Shape(schema json.RawMessage, limit int) string {
	for levels := maxShapeLevels; levels > 0; levels-- {
		b := newBrief(schema)
		shape := b.typeOf(b.root, levels, 0)
		if len(shape) <= limit && strings.Contains(shape, "{") {
			return shape
		}
	}
	return ""
}

// brief holds the state of one description.
type brief struct {
	root  gjson.Result
	steps int
}

func newBrief(schema json.RawMessage) *brief {
	return &brief{root: gjson.ParseBytes(schema), steps: maxBriefSteps}
}

// members iterates over an object's members. It yields nothing for any other value.
func members(object gjson.Result) func(yield func(name, value gjson.Result) bool) {
	if !object.IsObject() {
		object = gjson.Result{}
	}
	return object.ForEach
}

// target returns the subschema that the $ref of schema names, and reports whether it is in the same document.
func (b *brief) target(schema gjson.Result) (gjson.Result, bool) {
	path, isLocal := rawjson.PointerPath(schema.Get("$ref").Str)
	found := b.root
	for _, name := range path {
		found = found.Get(gjson.Escape(name))
	}
	return found, isLocal && found.IsObject()
}

func (b *brief) field(name string, schema gjson.Result, levels, depth int) string {
	return truncate.Line(name, maxBriefNameChars) + ": " + b.typeOf(schema, levels, depth)
}

// typeOf describes the values of a schema. It lists the fields of objects that are nested at most levels deep.
func (b *brief) typeOf(schema gjson.Result, levels, depth int) string {
	b.steps--
	if b.steps < 0 || depth > maxBriefDepth || !schema.IsObject() {
		return "any"
	}
	if values := enumOf(schema); values != "" {
		return values
	}
	if target, found := b.target(schema); found {
		return b.typeOf(target, levels, depth+1)
	}
	var choices []string
	for _, name := range schema.Get("type").Array() {
		choices = append(choices, b.named(name.Str, schema, levels, depth))
	}
	if len(choices) == 0 && schema.Get("properties").IsObject() {
		return b.named("object", schema, levels, depth)
	}
	if len(choices) == 0 {
		alternatives := slices.Concat(schema.Get("anyOf").Array(), schema.Get("oneOf").Array())
		if parts := schema.Get("allOf").Array(); len(parts) == 1 {
			alternatives = append(alternatives, parts[0])
		}
		for _, alternative := range alternatives {
			choices = append(choices, b.typeOf(alternative, levels, depth+1))
		}
	}
	if len(choices) == 0 {
		return "any"
	}
	slices.Sort(choices)
	return strings.Join(slices.Compact(choices), "|")
}

// named describes those values of a schema that have the type with the given name.
func (b *brief) named(name string, schema gjson.Result, levels, depth int) string {
	if name == "array" {
		return "[" + b.typeOf(schema.Get("items"), levels, depth+1) + "]"
	}
	properties := schema.Get("properties").Map()
	if name != "object" || levels == 0 || len(properties) == 0 {
		return truncate.Line(name, maxBriefNameChars)
	}
	isRequired := map[string]bool{}
	for _, name := range schema.Get("required").Array() {
		isRequired[name.Str] = true
	}
	var fields []string
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		label := name
		if !isRequired[name] {
			label += "?"
		}
		fields = append(fields, b.field(label, properties[name], levels-1, depth+1))
	}
	return "{" + strings.Join(fields, ", ") + "}"
}

// enumOf returns the sorted values of a short enum or a constant, as in `"closed"|"open"`, and "" for any other schema.
func enumOf(schema gjson.Result) string {
	values := schema.Get("enum").Array()
	if constant := schema.Get("const"); constant.Exists() {
		values = []gjson.Result{constant}
	}
	if len(values) > maxEnumValues {
		return ""
	}
	var spelled []string
	for _, value := range values {
		if value.Type == gjson.JSON {
			return ""
		}
		spelled = append(spelled, value.Raw)
	}
	slices.Sort(spelled)
	if text := strings.Join(spelled, "|"); len(text) <= maxEnumBytes {
		return text
	}
	return ""
}
