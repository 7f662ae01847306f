package cel

import (
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/writelist"
)

// arguments returns a call's arguments as a CEL map, or as an error value. declared holds the names that the tool
// declares, or is nil if it may accept any.
func arguments(encoded []byte, declared map[string]bool) ref.Val {
	value := objectOf(rawjson.Decode(encoded))
	if root, isObject := value.(*object); isObject {
		root.declared = declared
	}
	return value
}

// earlierArguments returns the arguments of earlier calls as a CEL list. The journal's list of those calls has shortened their
// long texts, and may lack all arguments of one. Such a value would differ from that of an exact repeat, so it becomes an error
// value, and a condition that reads it fails closed.
func earlierArguments(list []string) ref.Val {
	elements := make([]ref.Val, len(list))
	for i, encoded := range list {
		if encoded == "" {
			elements[i] = types.NewErr("the arguments of an earlier call are not available")
		} else {
			elements[i] = objectOf(withoutShortened(rawjson.Decode([]byte(encoded))))
		}
	}
	return types.NewRefValList(types.DefaultTypeAdapter, elements)
}

// withoutShortened replaces each shortened text in decoded JSON with an error value.
func withoutShortened(value any) any {
	switch value := value.(type) {
	case string:
		if writelist.IsShortened(value) {
			return types.NewErr("a text of an earlier call is too long to compare")
		}
	case []any:
		for i, element := range value {
			value[i] = withoutShortened(element)
		}
	case map[string]any:
		for name, member := range value {
			value[name] = withoutShortened(member)
		}
	}
	return value
}

func objectOf(decoded any) ref.Val {
	members, ok := decoded.(map[string]any)
	if !ok {
		return types.NewErr("the arguments are not an object")
	}
	value, err := convert(members)
	if err != nil {
		return types.WrapErr(err)
	}
	return value
}

// convert returns decoded JSON as a CEL value. It rejects names that differ only in case, because some decoders,
// such as Go's, would give the tool the other one's value.
func convert(value any) (_ ref.Val, err error) {
	switch value := value.(type) {
	case json.Number:
		return number(string(value)), nil
	case []any:
		elements := make([]ref.Val, len(value))
		for i := 0; i < len(value) && err == nil; i++ {
			elements[i], err = convert(value[i])
		}
		return types.NewRefValList(types.DefaultTypeAdapter, elements), err
	case map[string]any:
		spellings := make(map[string]string, len(value))
		for name, member := range value {
			key := fold(name)
			if _, taken := spellings[key]; taken {
				return nil, fmt.Errorf("two names in one object differ from %.80q only in case", key)
			}
			spellings[key] = name
			if value[name], err = convert(member); err != nil {
				return nil, err
			}
		}
		return &object{Mapper: types.NewStringInterfaceMap(types.DefaultTypeAdapter, value), members: value, spellings: spellings}, nil
	default:
		return types.DefaultTypeAdapter.NativeToValue(value), nil
	}
}

func fold(name string) string { return strings.ToLower(strings.ToUpper(name)) }

// object is a JSON object in which it is an error to look up a name that is present only in another case.
// Otherwise has(args.cc) would be false for "CC", which the tool may read as cc.
type object struct {
	traits.Mapper
	// members is the content of Mapper. Each is a ref.Val.
	members map[string]any
	// spellings holds the names by their folded form.
	spellings map[string]string
	// declared, if not nil, holds the names that the tool declares. A model can add any other, such as the customer_id that
	// a rule checks, and the tool ignores it. So it is an error to read such a member.
	declared map[string]bool
}

func (o *object) Find(key ref.Val) (ref.Val, bool) {
	name, isName := key.(types.String)
	if !isName {
		return o.Mapper.Find(key)
	}
	if value, found := o.members[string(name)].(ref.Val); found {
		if o.declared != nil && !o.declared[string(name)] {
			return types.NewErr("the tool has no argument %.80q", string(name)), true
		}
		return value, true
	}
	if other, present := o.spellings[fold(string(name))]; present {
		return types.NewErr("the name %.80q differs from %.80q only in case", other, string(name)), true
	}
	return nil, false
}

func (o *object) Contains(key ref.Val) ref.Val {
	value, found := o.Find(key)
	if types.IsError(value) {
		return value
	}
	return types.Bool(found)
}

// number returns an integer for a whole number, however it is written, and otherwise a double. It returns an
// error value if that double would equal several integers.
func number(text string) ref.Val {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return types.Int(n)
	}
	const maxExactLength = 100
	n, _ := strconv.ParseFloat(text, 64) // the gate has rejected numbers that are out of range
	switch {
	case n != math.Trunc(n), n > 1<<64, n < -1<<63:
		return types.Double(n)
	case math.Abs(n) < 1<<53:
		return types.Int(n)
	case len(text) <= maxExactLength:
		exact, ok := new(big.Rat).SetString(text)
		if ok && exact.IsInt() && exact.Num().IsInt64() {
			return types.Int(exact.Num().Int64())
		}
		if ok && exact.IsInt() && exact.Num().IsUint64() {
			return types.Uint(exact.Num().Uint64())
		}
	}
	return types.NewErr("the number %.40s cannot be compared exactly", text)
}
