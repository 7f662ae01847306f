package gate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/journal"
)

// The condition of a rule that denies or asks can be false for a call that its author has meant. The call may omit an
// argument whose default the server then uses, or the agent that the rule names may be running as a sub-agent. This file
// evaluates the condition again for those cases. A rule that allows is never evaluated again, because it would let more
// calls pass than its text shows.

// holdsIndirectly is called if the condition of a rule that denies or asks is false for a call as it was made. It reports
// whether the rule applies nevertheless. If so, details says why.
func (f *Facts) holdsIndirectly(condition Condition) (details string, holds bool) {
	if details, holds := f.holdsWithDefaults(condition); holds {
		return details, true
	}
	for _, subAgent := range f.subAgents {
		if details, holds := f.holdsForSubAgent(condition, subAgent); holds {
			return details, true
		}
	}
	return "", false
}

// holdsForSubAgent evaluates a condition with subAgent as spec, which names the calling sub-agent or one that it works for. It
// skips a condition that does not have that name, because spec != 'billing' must not deny the sub-agents of billing.
func (f *Facts) holdsForSubAgent(condition Condition, subAgent string) (details string, holds bool) {
	if !slices.Contains(condition.Compared("spec"), subAgent) {
		return "", false
	}
	own := &Facts{Call: f.Call, Spent: f.Spent}
	own.Spec = subAgent
	holds, err := condition.Holds(own)
	if holds || err != nil {
		details = own.details(err)
		holds = true
	} else {
		details, holds = own.holdsWithDefaults(condition)
	}
	f.Spent = own.Spent
	if !holds {
		return "", false
	}
	return strings.TrimSuffix("the sub-agent is "+subAgent+"; "+details, "; "), true
}

// holdsWithDefaults evaluates a condition with the schema's defaults in place of the arguments that the call omits.
func (f *Facts) holdsWithDefaults(condition Condition) (details string, holds bool) {
	defaults := omittedDefaults(condition, f.RawSchema, f.Arguments)
	if len(defaults) == 0 {
		return "", false
	}
	effective := &Facts{Call: f.Call, Spent: f.Spent}
	effective.Arguments = withDefaults(f.Arguments, defaults)
	holds, err := condition.Holds(effective)
	f.Spent = effective.Spent
	if err != nil {
		// A default may have another type, as "auto" has in args.limit > 100. Failing closed would then stop each call that omits
		// the argument. Any other error fails closed as usual, so that omitting stage is no way to pass "500" as an amount.
		holds = !areAllDefaults(effective.FailedArguments, defaults)
	}
	if !holds {
		return "", false
	}
	var phrases []string
	for _, omitted := range defaults[:min(len(defaults), maxExplanations)] {
		value := truncate.Bytes(string(omitted.value), maxErrorBytes)
		phrases = append(phrases, fmt.Sprintf("%s is omitted, and its default is %s", omitted.name, value))
	}
	if err != nil {
		phrases = append(phrases, effective.details(err))
	}
	return strings.Join(phrases, "; "), true
}

// areAllDefaults reports whether there are any names, and each has one of the defaults.
func areAllDefaults(names []string, defaults []argumentDefault) bool {
	for _, name := range names {
		if !slices.ContainsFunc(defaults, func(omitted argumentDefault) bool { return omitted.name == name }) {
			return false
		}
	}
	return len(names) > 0
}

// ReadsDefault reports whether the verdict on a call may depend on a default in the tool's input schema.
func (r Rules) ReadsDefault(tool Tool, schema, arguments []byte) bool {
	return r.anyRule(func(rule rule) bool {
		restricts := rule.Then != journal.VerdictAllow && rule.Total == nil
		return restricts && rule.condition != nil && rule.covers(&tool) && len(omittedDefaults(rule.condition, schema, arguments)) > 0
	})
}

// argumentDefault is the name of a top-level argument, and its default as JSON.
type argumentDefault struct {
	name  string
	value []byte
}

// omittedDefaults returns the defaults of the arguments that a condition reads and a call omits.
func omittedDefaults(condition Condition, schema, arguments []byte) (defaults []argumentDefault) {
	// A default never comes from the conversation, so !trusted(args.region) would hold for each call that omits region.
	if condition.UsesTrust() {
		return nil
	}
	for _, name := range condition.Arguments() {
		value := rawjson.Member(schema, "properties", name, "default")
		if !isEmptyDefault(value) && rawjson.Member(arguments, name) == nil {
			defaults = append(defaults, argumentDefault{name: name, value: value})
		}
	}
	return defaults
}

// isEmptyDefault reports whether a default is missing, or only indicates that an omitted argument has no value.
func isEmptyDefault(value []byte) bool {
	isValue := func(empty string) bool { return SameArguments(value, []byte(empty)) }
	return value == nil || slices.ContainsFunc([]string{`null`, `""`, `[]`, `{}`}, isValue)
}

// withDefaults returns the arguments of a call together with some that it omits.
func withDefaults(arguments []byte, defaults []argumentDefault) []byte {
	filled := []byte{'{'}
	for _, omitted := range defaults {
		filled = rawjson.AppendMember(filled, omitted.name, omitted.value)
	}
	_ = rawjson.EachMember(arguments, func(name, value []byte) { // the gate has validated them
		filled = rawjson.AppendMember(filled, string(name), value)
	})
	return append(filled, '}')
}
