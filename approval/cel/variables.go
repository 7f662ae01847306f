package cel

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/interpreter"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/gate"
)

// variables supplies the variables of all conditions of one call. It converts each one on first use.
type variables struct {
	call         *gate.Call
	args, labels any
	// cost is what the metered conditions have cost so far.
	cost uint64
}

func (v *variables) Parent() interpreter.Activation { return nil }

func (v *variables) ResolveName(name string) (any, bool) {
	switch name {
	case "args":
		if v.args == nil {
			var err error
			if v.args, err = convert(rawjson.Decode(v.call.Arguments)); err != nil {
				v.args = types.WrapErr(err)
			}
		}
		return v.args, true
	case "labels":
		if v.labels == nil {
			names := make([]string, len(v.call.Labels))
			for i, label := range v.call.Labels {
				names[i] = label.Name
			}
			v.labels = types.NewStringList(types.DefaultTypeAdapter, names)
		}
		return v.labels, true
	case "metadata":
		return v.call.Metadata, true
	case "tool", "tool.name":
		return types.String(v.call.Tool.Full), true
	case "tool.server":
		return types.String(v.call.Tool.Server), true
	case "tool.class":
		return types.String(v.call.Tool.Class), true
	case "scope.tenant":
		return types.String(v.call.Scope.Tenant), true
	case "scope.principal":
		return types.String(v.call.Scope.Principal), true
	default:
		return nil, false
	}
}

// convert replaces the numbers in decoded JSON with CEL values. It rejects names that differ only in case,
// because some decoders, such as Go's, would give the tool the other one's value.
func convert(value any) (_ any, err error) {
	switch value := value.(type) {
	case json.Number:
		return number(string(value)), nil
	case []any:
		for i := 0; i < len(value) && err == nil; i++ {
			value[i], err = convert(value[i])
		}
	case map[string]any:
		folded := make(map[string]bool, len(value))
		for name, member := range value {
			key := strings.ToLower(strings.ToUpper(name))
			if folded[key] {
				return nil, fmt.Errorf("two names in one object differ from %.80q only in case", key)
			}
			folded[key] = true
			if value[name], err = convert(member); err != nil {
				return nil, err
			}
		}
	}
	return value, err
}

// number returns an integer for a whole number, however it is written, and otherwise a double.
func number(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return types.Int(n)
	}
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return types.Uint(n)
	}
	n, _ := strconv.ParseFloat(text, 64) // the gate has rejected numbers that are out of range
	if n == math.Trunc(n) && math.Abs(n) < 1<<53 {
		return types.Int(n)
	}
	return types.Double(n)
}
