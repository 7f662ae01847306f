package endpoint

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/llm/provider"
)

// noProperties is the schema of a tool that came without one.
const noProperties = `{"type":"object","properties":{}}`

// choices are the keywords that both APIs refuse at the top of a tool's schema, and with
// it every request that offers the tool. Those that hold schemas come first.
var choices = [...]string{"allOf", "anyOf", "oneOf", "enum", "not"}

const (
	// schemas is how many of the choices hold a list of schemas.
	schemas = 3
	// deepest is how far choices within choices are followed. Each level is read anew, and
	// the schema is a stranger's.
	deepest = 4
)

// fitting returns a tool's schema as the APIs take it: an object that says so, names its
// properties, has no choices at its top, and no array without items. Nearly every schema is
// that and stays as it is.
func fitting(schema []byte) ([]byte, error) {
	object, err := anObject(schema)
	if err != nil {
		return nil, err
	}
	var decoded any
	decoder := json.NewDecoder(bytes.NewReader(object))
	decoder.UseNumber()
	if err := decoder.Decode(&decoded); err != nil {
		return nil, err
	}
	if !provider.UpgradeSchema(decoded) {
		return object, nil
	}
	body := &bytes.Buffer{}
	err = Write(body, decoded)
	return body.Bytes(), err
}

// anObject is a schema that is an object at its top. Of one that is not, MCP's own
// {"type":"object"} among them, the properties of the choices become the object's. That
// allows more than the schema does; the call's check does not.
func anObject(schema []byte) ([]byte, error) {
	var top map[string]json.RawMessage
	if err := json.Unmarshal(schema, &top); err != nil || top == nil {
		if !json.Valid(schema) {
			return nil, err
		}
		return []byte(noProperties), nil // true, which allows everything, and the like
	}
	chooses := slices.ContainsFunc(choices[:], func(name string) bool { return top[name] != nil })
	if !chooses && string(top["type"]) == `"object"` && bytes.HasPrefix(top["properties"], []byte("{")) {
		return schema, nil
	}
	found := map[string][]json.RawMessage{}
	gather(top, found, deepest)
	properties := make(map[string]any, len(found))
	for name, forms := range found {
		slices.SortFunc(forms, func(a, b json.RawMessage) int { return bytes.Compare(a, b) })
		forms = slices.CompactFunc(forms, func(a, b json.RawMessage) bool { return bytes.Equal(a, b) })
		properties[name] = forms[0]
		if len(forms) > 1 {
			properties[name] = map[string]any{"anyOf": forms}
		}
	}
	fit := map[string]any{}
	for name, value := range top {
		fit[name] = value
	}
	for _, name := range choices {
		delete(fit, name)
	}
	fit["type"], fit["properties"] = "object", properties
	body := &bytes.Buffer{}
	err := Write(body, fit)
	return body.Bytes(), err
}

// gather adds the forms of each property that a schema and its choices name.
func gather(schema map[string]json.RawMessage, found map[string][]json.RawMessage, levels int) {
	var properties map[string]json.RawMessage
	_ = json.Unmarshal(schema["properties"], &properties) // what are no properties name none
	for name, form := range properties {
		found[name] = append(found[name], form)
	}
	if levels == 0 {
		return
	}
	for _, name := range choices[:schemas] {
		var among []json.RawMessage
		_ = json.Unmarshal(schema[name], &among)
		for _, one := range among {
			var choice map[string]json.RawMessage
			if json.Unmarshal(one, &choice) == nil {
				gather(choice, found, levels-1)
			}
		}
	}
}
