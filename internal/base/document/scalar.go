package document

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"github.com/psych-systems/psych-go/internal/base/units"
)

// kind is a node's type, phrased for error messages.
type kind string

const (
	mapping kind = "a mapping"
	list    kind = "a list"
	text    kind = "a string"
	boolean kind = "true or false"
	integer kind = "an integer"
	number  kind = "a number"
	null    kind = "null"
	other   kind = "something else"
)

// defaultTypes maps a kind to the Go type that is stored in an interface.
var defaultTypes = map[kind]reflect.Type{
	mapping: reflect.TypeFor[map[string]any](),
	list:    reflect.TypeFor[[]any](),
	text:    reflect.TypeFor[string](),
	boolean: reflect.TypeFor[bool](),
	integer: reflect.TypeFor[int64](),
	number:  reflect.TypeFor[float64](),
	other:   reflect.TypeFor[string](),
}

var (
	durationType = reflect.TypeFor[time.Duration]()
	textType     = reflect.TypeFor[encoding.TextUnmarshaler]()

	// integerPattern and numberPattern are the numbers of YAML 1.2's core schema
	// (section 10.3.2), in decimal only. Integers may have "_" separators.
	integerPattern = regexp.MustCompile(`^[-+]?(0|[1-9][0-9]*(_[0-9]+)*)$`)
	numberPattern  = regexp.MustCompile(`^[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?$`)
	leadingZero    = regexp.MustCompile(`^[-+]?0[0-9]`)
)

// booleans includes the words of YAML 1.1. They apply only to bool fields, so the string
// "no" stays a string.
var booleans = map[string]bool{
	"true":  true,
	"yes":   true,
	"on":    true,
	"false": false,
	"no":    false,
	"off":   false,
}

// kindOf returns the kind of a node. A plain scalar that looks like a number is a number,
// even if go-yaml parses it as a string.
func kindOf(node ast.Node) kind {
	switch node := node.(type) {
	case *ast.MappingNode:
		return mapping
	case *ast.SequenceNode:
		return list
	case *ast.BoolNode:
		return boolean
	case *ast.NullNode:
		return null
	case *ast.LiteralNode:
		return text
	case *ast.StringNode:
		if node.Token.Type == token.StringType && numberPattern.MatchString(node.Value) {
			return numeric(node.Value)
		}
		return text
	case *ast.IntegerNode:
		return numeric(node.Token.Value)
	case *ast.FloatNode, *ast.InfinityNode, *ast.NanNode:
		return number
	default:
		return other
	}
}

func numeric(written string) kind {
	if integerPattern.MatchString(written) {
		return integer
	}
	return number
}

// textOf returns the value of a string scalar.
func textOf(node ast.Node) (string, bool) {
	if kindOf(node) != text {
		return "", false
	}
	switch node := node.(type) {
	case *ast.StringNode:
		return node.Value, true
	case *ast.LiteralNode:
		return node.Value.Value, true
	default:
		return "", false
	}
}

func (s *Source) fillScalar(node ast.Node, into reflect.Value, path string) error {
	written := node.GetToken().Value
	truth, isBoolean := booleans[strings.ToLower(written)]
	switch is := kindOf(node); {
	case into.Kind() == reflect.String && is == text:
		value, _ := textOf(node)
		into.SetString(value)
	case into.Kind() == reflect.Bool && isBoolean:
		into.SetBool(truth)
	case into.CanInt() && is == text && strings.HasSuffix(path, "_bytes"):
		size, ok := units.ParseSize(written)
		if !ok || into.OverflowInt(size) {
			return s.errorAt(node, `%s must be a size such as 65536, "16MiB" or "10MB"`, displayPath(path))
		}
		into.SetInt(size)
	case into.CanInt() && node.Type() == ast.IntegerType && is != integer:
		return s.errorAt(node, "%s must be written in decimal digits", displayPath(path))
	case into.CanInt() && is == integer,
		into.CanInt() && is == number && numberPattern.MatchString(written):
		return s.fillInteger(node, into, path)
	case into.CanFloat() && (is == number || is == integer):
		value, err := strconv.ParseFloat(written, 64)
		switch {
		case errors.Is(err, strconv.ErrRange):
			return s.errorAt(node, "%s is out of range", displayPath(path))
		case err != nil || !numberPattern.MatchString(written):
			return s.errorAt(node, "%s must be written in decimal digits", displayPath(path))
		}
		into.SetFloat(value)
	default:
		return s.mismatch(node, into, path)
	}
	return nil
}

// fillInteger decodes a number without a fractional part, in any notation. JSON tools write 12 as 12.0, and 1000000
// as 1e+06.
func (s *Source) fillInteger(node ast.Node, into reflect.Value, path string) error {
	const maxLength, maxExponent = 64, 64 // limit the cost of exact arithmetic
	written := strings.ToLower(strings.ReplaceAll(node.GetToken().Value, "_", ""))
	mantissa, exponent, _ := strings.Cut(written, "e")
	if kindOf(node) == number && leadingZero.MatchString(mantissa) { // YAML 1.1 reads 010 as octal
		return s.errorAt(node, "%s must be written in decimal digits", displayPath(path))
	}
	if power, err := strconv.Atoi(cmp.Or(exponent, "0")); err != nil || power < -maxExponent || power > maxExponent || len(written) > maxLength {
		return s.errorAt(node, "%s is out of range", displayPath(path))
	}
	value, ok := new(big.Rat).SetString(written)
	switch {
	case !ok || !value.IsInt():
		return s.mismatch(node, into, path)
	case !value.Num().IsInt64() || into.OverflowInt(value.Num().Int64()):
		return s.errorAt(node, "%s is out of range", displayPath(path))
	}
	into.SetInt(value.Num().Int64())
	return nil
}

func (s *Source) mismatch(node ast.Node, into reflect.Value, path string) error {
	hint := ""
	if wanted := expected(into.Type()); wanted == text && kindOf(node) != mapping && kindOf(node) != list {
		hint = "; put it in quotes"
	} else if value, _ := textOf(node); (wanted == integer || wanted == number) && numberPattern.MatchString(value) {
		hint = "; remove the quotes"
	} else if strings.HasPrefix(value, "//") {
		hint = `; comments start with "#"`
	} else if wanted == integer && kindOf(node) == number {
		hint = "; write digits only"
	}
	return s.errorAt(node, "%s must be %s, not %s%s", displayPath(path), expected(into.Type()), kindOf(node), hint)
}

// expected returns the kind of node that decodes into a type. It panics if the type is unsupported, which is a
// programming error.
func expected(into reflect.Type) kind {
	if into == durationType {
		return `a duration such as "90s" or "10m"`
	}
	if reflect.PointerTo(into).Implements(textType) {
		return text
	}
	switch into.Kind() {
	case reflect.Struct, reflect.Map:
		return mapping
	case reflect.Slice:
		return list
	case reflect.Bool:
		return boolean
	case reflect.String:
		return text
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return integer
	case reflect.Float64:
		return number
	default:
		panic(fmt.Sprintf("document: unsupported target type %s", into))
	}
}
