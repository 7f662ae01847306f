package gate

import (
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strconv"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
)

// Finding is the result of looking up one value, such as an email address in a call's arguments, in the conversation.
// Trusted is set if the value appears in a trusted source.
type Finding struct {
	Trusted bool
	// Origin is the tool in whose result an untrusted value first appeared, or "".
	Origin string
	// Cost measures how much work the search took. It is added to the CEL evaluation cost of the condition that
	// requested it; see [Facts.Spent].
	Cost int
}

// Sources searches a conversation for a value, to find out whether it came from a trusted source. text is the value. If
// isNumber is set, it is a decimal number without an exponent.
type Sources func(text string, isNumber bool) (Finding, error)

// maxShownValue limits how many characters of an untrusted value are quoted in the message that explains a decision.
const maxShownValue = 120

// Check reports whether a string, a number or every element of a list of them is trusted. If not, why names the first
// value that is not, as in "eve@evil.example came from web__fetch". It calls spend with the cost of each search. An
// empty list is not trusted.
func (s Sources) Check(value any, spend func(cost int)) (trusted bool, why string, _ error) {
	if s == nil {
		return false, "", errors.New("trusted cannot be used here")
	}
	values := []any{value}
	if list := reflect.ValueOf(value); list.Kind() == reflect.Slice && list.Type().Elem().Kind() != reflect.Uint8 {
		values = make([]any, list.Len())
		for i := range values {
			values[i] = list.Index(i).Interface()
		}
	}
	for _, value := range values {
		text, isNumber, err := valueText(value)
		if err != nil {
			return false, "", err
		}
		found, err := s(text, isNumber)
		if err != nil {
			return false, "", err
		}
		spend(found.Cost)
		if found.Trusted {
			continue
		}
		shown := cmp.Or(truncate.Fit(visible.Line(truncate.Bytes(text, 8*maxShownValue)), maxShownValue), "an empty string")
		if found.Origin != "" {
			return false, shown + " came from " + found.Origin, nil
		}
		return false, shown + " is not in a trusted source", nil
	}
	if len(values) == 0 {
		return false, "an empty list is not trusted", nil
	}
	return true, "", nil
}

func valueText(value any) (text string, isNumber bool, _ error) {
	_, isNumber = value.(json.Number)
	switch v := reflect.ValueOf(value); {
	case v.Kind() == reflect.String:
		return v.String(), isNumber, nil
	case v.CanInt():
		return strconv.FormatInt(v.Int(), 10), true, nil
	case v.CanUint():
		return strconv.FormatUint(v.Uint(), 10), true, nil
	case v.CanFloat():
		return strconv.FormatFloat(v.Float(), 'f', -1, v.Type().Bits()), true, nil
	default:
		return "", false, errors.New("trusted takes a string, a number or a list of them")
	}
}

// Ask is [Sources.Check] in the form that a Go [approval.Policy] gets. It does not count the cost of the searches,
// because a policy is limited by a timeout instead. If the check fails, the value is not trusted, and why is the
// error's text.
func (s Sources) Ask(value any) (trusted bool, why string) {
	trusted, why, err := s.Check(value, func(int) {})
	if err != nil {
		return false, err.Error()
	}
	return trusted, why
}

// TrustedTools returns the patterns of the tools whose results are trusted.
func (r Rules) TrustedTools() []string { return r.Process.settings.TrustedTools }

// Trusts reports whether the successful results of a tool are a trusted source.
func (r Rules) Trusts(tool Tool) bool {
	return toolkind.Get(tool.Kind).Trustable && slices.ContainsFunc(r.TrustedTools(), tool.Is)
}

// UsesTrust reports whether any condition calls the CEL function trusted.
func (r Rules) UsesTrust() bool {
	inProcess := r.Process.custom != nil && r.Process.custom.usesTrust
	inTenant := r.Tenant != nil && r.Tenant.usesTrust
	return inProcess || inTenant
}

// TrustedToolProblems validates the configuration's top-level field "trusted_tools", which lists the patterns of the
// tools whose results are trusted.
func TrustedToolProblems(patterns []string) (found strictyaml.Problems) {
	checkPatterns("$.trusted_tools", "trusted_tools", patterns, &found)
	for i, pattern := range patterns {
		if OnlyRulesApply(pattern) {
			found.Add(strictyaml.Index("$.trusted_tools", i), "trusted_tools: %s is built in; list the tools that are called through it", pattern)
		}
	}
	return found
}
