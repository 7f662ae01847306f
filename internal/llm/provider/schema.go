package provider

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
)

// The keywords whose value is an object of subschemas, and those whose value is a subschema or a list of them.
var (
	namedSubschemas = map[string]bool{
		"properties":        true,
		"patternProperties": true,
		"dependentSchemas":  true,
		"$defs":             true,
		"definitions":       true,
	}
	subschemas = map[string]bool{
		"items": true, "prefixItems": true, "contains": true, "additionalProperties": true, "propertyNames": true, "unevaluatedItems": true,
		"unevaluatedProperties": true, "allOf": true, "anyOf": true, "oneOf": true, "not": true, "if": true, "then": true, "else": true,
		"contentSchema": true,
	}
)

// UpgradeSchema rewrites a decoded JSON Schema in place so that providers accept it, and
// reports whether anything changed. Keywords of older drafts get their 2020-12 form, which
// Claude requires, and every array gets "items", which OpenAI requires.
func UpgradeSchema(schema any) (changed bool) {
	switch node := schema.(type) {
	case []any:
		for _, item := range node {
			changed = UpgradeSchema(item) || changed
		}
	case map[string]any:
		for _, upgrade := range []func(map[string]any) bool{upgradeValues, upgradeItems, upgradeBounds, upgradeRequired, upgradeDependencies} {
			changed = upgrade(node) || changed
		}
		for keyword, child := range node {
			switch {
			case namedSubschemas[keyword]:
				named, _ := child.(map[string]any)
				for _, item := range named {
					changed = UpgradeSchema(item) || changed
				}
			case subschemas[keyword]:
				changed = UpgradeSchema(child) || changed
			}
		}
		if changed {
			delete(node, "$schema")
		}
	}
	return changed
}

var (
	tupleReference = lazyregexp.New(`/items/(\d+)\b`)
	anchorID       = lazyregexp.New(`^#[A-Za-z_][-\w.]*$`)
	fragmentID     = lazyregexp.New(`#.`)
)

func upgradeValues(node map[string]any) (changed bool) {
	for keyword, value := range node {
		text, _ := value.(string)
		switch {
		case keyword == "$ref" && tupleReference.MatchString(text):
			node[keyword] = tupleReference.ReplaceAllString(text, "/prefixItems/$1")
		case keyword == "$id" && anchorID.MatchString(text):
			node["$anchor"] = text[1:]
			delete(node, keyword)
		case keyword == "$id" && fragmentID.MatchString(text), keyword == "type" && text == "any",
			value == nil && keyword != "const" && keyword != "default":
			delete(node, keyword)
		default:
			continue
		}
		changed = true
	}
	return changed
}

func upgradeItems(node map[string]any) bool {
	if tuple, ok := node["items"].([]any); ok {
		if len(tuple) > 0 {
			node["prefixItems"] = tuple
		}
		node["items"] = map[string]any{}
		switch rest := node["additionalItems"].(type) {
		case map[string]any:
			node["items"] = rest
		case bool:
			if !rest && node["maxItems"] == nil {
				node["maxItems"] = len(tuple)
			}
		}
		delete(node, "additionalItems")
		return true
	}
	types, _ := node["type"].([]any)
	if node["items"] == nil && (node["type"] == "array" || slices.Contains(types, "array")) {
		node["items"] = map[string]any{}
		return true
	}
	return false
}

// upgradeBounds converts draft 4's boolean exclusiveMinimum and exclusiveMaximum.
func upgradeBounds(node map[string]any) (changed bool) {
	for _, names := range [][2]string{{"exclusiveMinimum", "minimum"}, {"exclusiveMaximum", "maximum"}} {
		flag := names[0]
		bound := names[1]
		if exclusive, ok := node[flag].(bool); ok {
			changed = true
			delete(node, flag)
			if exclusive && node[bound] != nil {
				node[flag] = node[bound]
				delete(node, bound)
			}
		}
	}
	return changed
}

// upgradeRequired moves draft 3's boolean "required" from the properties to their object.
func upgradeRequired(node map[string]any) bool {
	_, changed := node["required"].(bool)
	if changed {
		delete(node, "required")
	}
	required, _ := node["required"].([]any)
	properties, _ := node["properties"].(map[string]any)
	var names []string
	for name, value := range properties {
		property, _ := value.(map[string]any)
		if flag, _ := property["required"].(bool); flag && !slices.Contains(required, any(name)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		required = append(required, name)
		node["required"] = required
		changed = true
	}
	return changed
}

func upgradeDependencies(node map[string]any) bool {
	dependencies, ok := node["dependencies"].(map[string]any)
	if !ok {
		return false
	}
	delete(node, "dependencies")
	for name, value := range dependencies {
		keyword := "dependentRequired"
		switch value.(type) {
		case []any:
		case string:
			value = []any{value}
		default:
			keyword = "dependentSchemas"
		}
		target, ok := node[keyword].(map[string]any)
		if !ok {
			target = map[string]any{}
			node[keyword] = target
		}
		target[name] = value
	}
	return true
}
