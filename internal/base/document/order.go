package document

import (
	"encoding/json"

	"github.com/goccy/go-yaml/ast"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// orderedMap is a decoded mapping that encodes its keys in the order of its node.
type orderedMap struct {
	node   *ast.MappingNode
	values map[string]any
}

// inFileOrder prepares a value that was decoded from node for [json.Marshal], which would otherwise sort the keys of its
// maps.
func inFileOrder(node ast.Node, value any) any {
	switch node := node.(type) {
	case *ast.MappingNode:
		if values, ok := value.(map[string]any); ok {
			return orderedMap{node, values}
		}
	case *ast.SequenceNode:
		elements, _ := value.([]any)
		for i := range elements {
			elements[i] = inFileOrder(node.Values[i], elements[i])
		}
	}
	return value
}

// MarshalJSON implements [json.Marshaler].
func (m orderedMap) MarshalJSON() ([]byte, error) {
	out := []byte{'{'}
	for _, entry := range m.node.Values {
		key, _ := textOf(entry.Key) // decoding has rejected other keys
		value, err := json.Marshal(inFileOrder(entry.Value, m.values[key]))
		if err != nil {
			return nil, err
		}
		out = rawjson.AppendMember(out, key, value)
	}
	return append(out, '}'), nil
}
