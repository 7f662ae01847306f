package tooldefs

import (
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/omit"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// WithDescriptions returns an input schema in which top-level arguments have the given descriptions, by name. It ignores
// the names that [HasArgument] does not find.
func WithDescriptions(schema json.RawMessage, descriptions map[string]string) json.RawMessage {
	describe := func(name string, argument []byte) []byte {
		description, found := descriptions[name]
		if string(argument) == "true" && found {
			argument = []byte("{}")
		}
		if !found || rawjson.FirstByte(argument) != '{' {
			return argument
		}
		return withMember(argument, "description", rawjson.AppendQuoted(nil, description))
	}
	return mapAt(schema, []string{"properties"}, func(properties []byte) []byte { return rawjson.MapMembers(properties, describe) })
}

// HasArgument reports whether the properties of an input schema have an argument.
func HasArgument(schema json.RawMessage, name string) bool {
	return rawjson.Member(schema, "properties", name) != nil
}

var (
	// subschemaKeywords have a schema or a list of schemas, and subschemaMaps have an object whose values are schemas.
	subschemaKeywords = []string{
		"items", "prefixItems", "additionalItems", "additionalProperties", "unevaluatedItems", "unevaluatedProperties",
		"allOf", "anyOf", "oneOf",
	}
	subschemaMaps = []string{"properties", "patternProperties", "$defs", "definitions"}
	// fragileKeywords may stop holding when any value within the instance is removed.
	fragileKeywords = []string{
		"minProperties", "dependentRequired", "dependentSchemas", "dependencies", "uniqueItems", "contains", "minContains",
		"maxContains", "not", "if", "then", "else", "unevaluatedProperties", "unevaluatedItems",
	}
)

// AfterOmit returns an output schema that still accepts a valid result after a filter has removed values from it. A client of
// the gateway rejects a result that violates the schema.
//
// A definition may be used at several paths, so a member becomes optional wherever its name occurs.
func AfterOmit(schema json.RawMessage, filter *omit.Filter) json.RawMessage {
	tree := rawjson.DecodeTree(schema)
	if tree.Root == nil {
		return schema
	}
	loosen(tree.Root, filter)
	return tree.Encode()
}

// loosen changes a schema, or each schema of a list, in place.
func loosen(value any, filter *omit.Filter) {
	if list, isList := value.([]any); isList {
		for _, schema := range list {
			loosen(schema, filter)
		}
	}
	schema, isObject := value.(map[string]any)
	if !isObject {
		return
	}
	for _, keyword := range subschemaKeywords {
		loosen(schema[keyword], filter)
	}
	for _, keyword := range subschemaMaps {
		subschemas, _ := schema[keyword].(map[string]any)
		for _, subschema := range subschemas {
			loosen(subschema, filter)
		}
	}
	if required, isList := schema["required"].([]any); isList {
		schema["required"] = slices.DeleteFunc(required, func(value any) bool {
			name, _ := value.(string)
			return filter.MayRemoveMember(name)
		})
	}
	for _, keyword := range fragileKeywords {
		delete(schema, keyword)
	}
	if filter.MayRemoveElements() {
		loosenPositions(schema)
	}
	// Without the members that told them apart, a value may match several alternatives.
	if alternatives, found := schema["oneOf"]; found {
		delete(schema, "oneOf")
		if schema["anyOf"] == nil {
			schema["anyOf"] = alternatives
		}
	}
}

// loosenPositions removes the keywords that depend on the length of an array or the positions of its elements.
func loosenPositions(schema map[string]any) {
	delete(schema, "minItems")
	_, hasItemList := schema["items"].([]any)
	if hasItemList || schema["prefixItems"] != nil {
		delete(schema, "items")
		delete(schema, "prefixItems")
		delete(schema, "additionalItems")
	}
}
