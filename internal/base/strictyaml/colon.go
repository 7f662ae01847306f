package strictyaml

import (
	"encoding/json"
	"reflect"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/internal/base/yamlinput"
)

var jsonType = reflect.TypeFor[json.Unmarshaler]()

// rejoined repairs a string that go-yaml has split at a colon, and returns any other node unchanged.
//
// In YAML 1.2, a colon ends an unquoted key only if a space follows it. Within braces, go-yaml ignores that rule, so it reads
// the item of {scopes: [read:users]} as a mapping. The item is repaired only if the target accepts nothing but a string.
// Where a mapping is valid too, existing files may depend on it.
func rejoined(node ast.Node, into reflect.Type) ast.Node {
	pair, ok := node.(*ast.MappingNode)
	if !ok || pair.IsFlowStyle || len(pair.Values) != 1 || !acceptsOnlyText(into) {
		return node
	}
	key := pair.Values[0].Key.GetToken()
	value := pair.Values[0].Value.GetToken()
	if !isUnquoted(pair.Values[0].Key) || !isUnquoted(pair.Values[0].Value) || !touchColon(key, value) {
		return node
	}
	// In [a:b: c], the second colon does end a key.
	if strings.Contains(value.Value+" ", ": ") {
		return node
	}
	return yamlinput.String(key.Value+":"+value.Value, pair.Values[0].Key)
}

func acceptsOnlyText(into reflect.Type) bool {
	pointer := reflect.PointerTo(into)
	if pointer.Implements(textType) {
		return true
	}
	return into.Kind() == reflect.String && !pointer.Implements(jsonType)
}

func isUnquoted(node ast.Node) bool {
	_, isScalar := node.(ast.ScalarNode)
	return isScalar && node.GetToken().Indicator == token.NotIndicator && !yamlinput.IsEmpty(node.GetToken())
}

// touchColon reports whether nothing but a colon separates a key from its value in the text.
func touchColon(key, value *token.Token) bool {
	if key.Next == nil || key.Next.Next != value || key.Position.Line != value.Position.Line {
		return false
	}
	return strings.HasSuffix(key.Origin, key.Value) && strings.HasPrefix(value.Origin, value.Value)
}
