package schemacheck

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/google/jsonschema-go/jsonschema"
)

// Servers list schemas with mistakes such as {"type": "string", "required": true} or {"minimum": "0"}, which the validator
// cannot decode. This file removes just those keywords, so that one mistake does not turn off the validation of all other
// arguments.

var (
	// schemaKeywords have a schema or a list of schemas as their value, and namedSchemaKeywords an object of schemas.
	schemaKeywords = []string{
		"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "items", "prefixItems", "additionalItems", "contains",
		"unevaluatedItems", "propertyNames", "additionalProperties", "unevaluatedProperties", "contentSchema",
	}
	namedSchemaKeywords = []string{"properties", "patternProperties", "dependentSchemas", "$defs", "definitions"}

	// dependentKeywords maps a keyword to those that would reject more values without it. For example, without
	// "properties", {"additionalProperties": false} rejects every member.
	dependentKeywords = map[string][]string{
		"properties":        {"additionalProperties"},
		"patternProperties": {"additionalProperties"},
		"prefixItems":       {"items"},
		"minContains":       {"contains"},
	}
)

// withoutMalformed returns a schema without the keywords that the validator cannot decode. ok is false if source is not a
// JSON object.
func withoutMalformed(source []byte) (_ []byte, ok bool) {
	decoder := json.NewDecoder(bytes.NewReader(source))
	decoder.UseNumber()
	var root map[string]any
	if !json.Valid(source) || decoder.Decode(&root) != nil || root == nil {
		return nil, false
	}
	repaired, err := json.Marshal(wellFormed(root))
	return repaired, err == nil
}

// wellFormed removes the malformed keywords of a decoded schema, and returns it. It replaces a value that is no schema with
// one that accepts everything.
func wellFormed(schema any) any {
	if _, isBool := schema.(bool); isBool {
		return schema
	}
	object, isObject := schema.(map[string]any)
	if !isObject {
		return true
	}
	for keyword, value := range object {
		if keepsKeyword(object, keyword, value) {
			continue
		}
		delete(object, keyword)
		for _, dependent := range dependentKeywords[keyword] {
			delete(object, dependent)
		}
	}
	return object
}

// keepsKeyword repairs the subschemas of one keyword in place, and reports whether the keyword can then be decoded.
func keepsKeyword(object map[string]any, keyword string, value any) bool {
	list, isList := value.([]any)
	named, isObject := value.(map[string]any)
	switch {
	case slices.Contains(namedSchemaKeywords, keyword) && isObject:
		for name, member := range named {
			named[name] = wellFormed(member)
		}
		return true
	case slices.Contains(schemaKeywords, keyword) && isList:
		for i, element := range list {
			list[i] = wellFormed(element)
		}
		return decodes(keyword, []any{true})
	case slices.Contains(schemaKeywords, keyword) && isObject:
		object[keyword] = wellFormed(named)
		return decodes(keyword, true)
	default:
		return decodes(keyword, value)
	}
}

func decodes(keyword string, value any) bool {
	encoded, _ := json.Marshal(map[string]any{keyword: value}) // it was decoded from JSON
	var schema jsonschema.Schema
	if json.Unmarshal(encoded, &schema) != nil {
		return false
	}
	return schema.MultipleOf == nil || *schema.MultipleOf > 0
}
