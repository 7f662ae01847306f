package cel

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	celgo "cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// sumFunction declares list.sum(). Like an argument, its result is an integer if it is whole.
func sumFunction() []celgo.EnvOption {
	list := []*celgo.Type{celgo.ListType(celgo.DynType)}
	return []celgo.EnvOption{celgo.Function("sum", celgo.MemberOverload("list_sum", list, celgo.DynType, celgo.UnaryBinding(sum)))}
}

// sum adds up a list, and fails on a negative item. For example, the amounts 900 and -900 add up to 0 and would pass any
// limit, although a tool may ignore the second amount or take its absolute value.
func sum(list ref.Val) ref.Val {
	var whole int64
	var rest float64
	for items := list.(traits.Lister).Iterator(); items.HasNext() == types.True; {
		item := items.Next()
		amount, err := amountOf(item)
		if err != nil {
			return types.WrapErr(err)
		}
		if integer, ok := item.(types.Int); ok && int64(integer) <= math.MaxInt64-whole {
			whole += int64(integer)
		} else {
			rest += amount
		}
	}
	if rest == 0 {
		return types.Int(whole)
	}
	total := float64(whole) + rest
	if math.IsInf(total, 0) || math.IsNaN(total) {
		return types.NewErr("the sum is not finite")
	}
	// In binary, 0.1 + 0.2 exceeds 0.3. Keeping only the 15 digits that a double always holds removes that error.
	return number(strconv.FormatFloat(total, 'g', 15, 64))
}

func amountOf(item ref.Val) (amount float64, _ error) {
	switch item := item.(type) {
	case *types.Err:
		return 0, item
	case types.Int:
		amount = float64(item)
	case types.Uint:
		amount = float64(item)
	case types.Double:
		amount = float64(item)
	default:
		return 0, fmt.Errorf("sum needs numbers, but an item is of type %s", item.Type().TypeName())
	}
	if amount < 0 {
		return 0, errors.New("sum does not accept a negative item")
	}
	return amount, nil
}
