package rebuild

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/plainjson"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// The journal stores tools as their servers listed them, but the releases differ in what they then sent. This file
// repeats what the earlier ones did, so its results must never change.

// arrangement is how a release arranged a turn's tools for the model.
type arrangement int

const (
	// asWritten is that of [tooldefs.Stable].
	asWritten arrangement = iota
	// allSorted is that of 0.5.0, which sorted the tools by name, and also the keys, "required" and "enum" of their schemas.
	allSorted
	// asListed is that of 0.4.0 and earlier releases, which sorted nothing.
	asListed
)

// arrangementOf identifies the release that started a turn. marked reports that the turn's documents have
// [tooldefs.Set.AsWritten].
//
// Older turns have no marker of their own. But 0.5.0 both started to sort and introduced [behaviour.CountsCalls], so the
// Run's first record identifies it. If 0.5.0 continued a Run of 0.4.0, nothing shows that it sorted the later turns.
func arrangementOf(started *journal.RunStarted, marked bool) arrangement {
	switch {
	case marked:
		return asWritten
	case started.Guard >= behaviour.CountsCalls:
		return allSorted
	default:
		return asListed
	}
}

// arrange returns the tools as the Run passed them to the model's client.
func (a arrangement) arrange(tools []model.Tool, recorded []journal.OfferedTool) []model.Tool {
	switch a {
	case asWritten:
		return tooldefs.Stable(tools, recorded)
	case allSorted:
		return tooldefs.Arrange(tools, recorded, sortedSchema)
	default:
		return tools
	}
}

// mayLackNotes reports whether the request of a Run's current turn may have had notes about failing or repeated calls that
// the journal does not hold. Releases up to 0.4.0 added such a note while they built a request, from the third call on.
func mayLackNotes(log *journal.State) bool {
	if log.Started.Guard >= behaviour.CountsCalls {
		return false
	}
	calls := 0
	for _, message := range log.Conversation {
		calls += len(message.ToolCalls)
	}
	return calls >= 3
}

// readToolOutput returns the definition of read_tool_output, which a compaction adds to the tools of a turn. Its text has
// changed between releases, and wording is the turn's [tooldefs.Set.Wording]: 0 up to release 0.6.0, and 1 in 0.7.0.
func readToolOutput(wording int) model.Tool {
	const description = "Read a truncated tool result: a byte range, or the lines that match a regular expression (RE2). Offset and limit are in bytes"
	tool := new(offer.Offer).WithOutputs().Shown[0]
	switch wording {
	case 0:
		tool.Description = description + "."
		tool.InputSchema = json.RawMessage(`{"type":"object","properties":{"handle":{"type":"string"},"offset":{"type":"integer","minimum":0},` +
			`"limit":{"type":"integer","minimum":0},"grep":{"type":"string"}},"required":["handle"],"additionalProperties":false}`)
	case 1:
		tool.Description = description + "; context adds lines around each match."
	}
	return tool
}

// sortedSchema returns a schema as 0.5.0 formatted it.
func sortedSchema(schema json.RawMessage) json.RawMessage {
	value := rawjson.Decode(schema)
	if value == nil {
		return schema
	}
	sortSets(value)
	return marshalSorted(value)
}

// marshalSorted encodes a value that was decoded from JSON, with the keys of its maps sorted.
func marshalSorted(value any) json.RawMessage {
	encoded, _ := plainjson.Marshal(value) // decoded JSON always encodes
	return encoded
}

func sortSets(value any) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			sortSets(element)
		}
	case map[string]any:
		for name, member := range value {
			sortSets(member)
			if name == "required" || name == "enum" {
				set, _ := member.([]any)
				slices.SortFunc(set, compareValues)
			}
		}
	}
}

// compareValues orders numbers by value, and other values by type and text.
func compareValues(a, b any) int {
	x, isText := a.(string)
	if y, ok := b.(string); ok && isText {
		return strings.Compare(x, y)
	}
	number := func(value any) float64 {
		text, _ := value.(json.Number)
		n, _ := text.Float64() // 0 for other values
		return n
	}
	return cmp.Or(cmp.Compare(number(a), number(b)), strings.Compare(fmt.Sprintf("%T %[1]v", a), fmt.Sprintf("%T %[1]v", b)))
}

// convertedWithSorting returns a schema as the model clients of 0.5.0 and earlier releases converted it for an API. They
// made the same changes as today's, but sorted the keys of each object that they rebuilt.
func convertedWithSorting(schema json.RawMessage) json.RawMessage {
	var top map[string]json.RawMessage
	if json.Unmarshal(schema, &top) != nil || top == nil {
		return schema // the replacement of such a schema has not changed
	}
	combinators := []string{"allOf", "anyOf", "oneOf", "enum", "not"}
	hasCombinator := slices.ContainsFunc(combinators, func(name string) bool { return top[name] != nil })
	if hasCombinator || string(top["type"]) != `"object"` || rawjson.FirstByte(top["properties"]) != '{' {
		top["properties"] = mergedProperties(top)
		top["type"] = json.RawMessage(`"object"`)
		for _, name := range combinators {
			delete(top, name)
		}
		schema = marshalSorted(top)
	}
	if decoded := rawjson.Decode(schema); provider.UpgradeSchema(decoded) {
		return marshalSorted(decoded)
	}
	return schema
}

// mergedProperties returns the properties of a schema and of four levels of its combinators.
func mergedProperties(schema map[string]json.RawMessage) json.RawMessage {
	found := map[string][]json.RawMessage{}
	collectProperties(schema, found, 4)
	properties := make(map[string]any, len(found))
	for name, forms := range found {
		slices.SortFunc(forms, func(a, b json.RawMessage) int { return bytes.Compare(a, b) })
		forms = slices.CompactFunc(forms, func(a, b json.RawMessage) bool { return bytes.Equal(a, b) })
		properties[name] = forms[0]
		if len(forms) > 1 {
			properties[name] = map[string]any{"anyOf": forms}
		}
	}
	return marshalSorted(properties)
}

// collectProperties adds to found every definition of each property in schema and its subschemas.
func collectProperties(schema map[string]json.RawMessage, found map[string][]json.RawMessage, levels int) {
	var properties map[string]json.RawMessage
	_ = json.Unmarshal(schema["properties"], &properties) // malformed properties are ignored
	for name, form := range properties {
		found[name] = append(found[name], form)
	}
	if levels == 0 {
		return
	}
	for _, name := range []string{"allOf", "anyOf", "oneOf"} {
		var subschemas []json.RawMessage
		_ = json.Unmarshal(schema[name], &subschemas)
		for _, subschema := range subschemas {
			var choice map[string]json.RawMessage
			if json.Unmarshal(subschema, &choice) == nil {
				collectProperties(choice, found, levels-1)
			}
		}
	}
}
