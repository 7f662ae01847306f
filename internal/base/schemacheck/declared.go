package schemacheck

import "github.com/tidwall/gjson"

// DeclaredNames returns the names of the arguments that a tool's input schema declares. Any other argument may be valid,
// but the tool probably ignores it. The result is nil if the schema has no properties keyword, or if another keyword may
// describe further arguments. The schema need not compile.
func DeclaredNames(schema []byte) map[string]bool {
	names := map[string]bool{}
	hasProperties := false
	isOpen := false
	gjson.ParseBytes(schema).ForEach(func(keyword, value gjson.Result) bool {
		switch keyword.Str {
		case "properties":
			hasProperties = value.IsObject()
			value.ForEach(func(name, _ gjson.Result) bool {
				names[name.Str] = true
				return true
			})
		case "required":
			for _, name := range value.Array() {
				names[name.Str] = true
			}
		case "additionalProperties", "unevaluatedProperties":
			isOpen = value.Type != gjson.False
		case "patternProperties", "dependentSchemas", "dependencies", "$ref", "$dynamicRef", "allOf", "anyOf", "oneOf", "if":
			isOpen = true
		}
		return !isOpen
	})
	if isOpen || !hasProperties {
		return nil
	}
	return names
}
