package gate

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/model"
)

// Several processes may share a store, each with its own settings. If one of them lacks bind, it executes a Run with the
// customer that the model has chosen. A Run therefore records the protections under which it starts, as words of
// [journal.RunStarted.Requires], and each process that continues it compares them with its own.

// Protection is a word of [journal.RunStarted.Requires] for a setting without which a process would make calls that the
// setting prevents.
type Protection string

// protectionNames holds each Protection, and what a message calls it.
var protectionNames = map[Protection]string{
	requiresBind:    "bind",
	requiresByOther: "approvals.by_other",
	requiresPolicy:  "a Go policy",
}

// Describe returns the name of the setting for a message, such as "approvals.by_other".
func (p Protection) Describe() string { return protectionNames[p] }

// Protections is a list of [Protection] values.
type Protections []Protection

// ProtectionsIn returns the protections in a value of [journal.RunStarted.Requires].
func ProtectionsIn(requires string) (found Protections) {
	for word := range strings.FieldsSeq(requires) {
		if _, isProtection := protectionNames[Protection(word)]; isProtection {
			found = append(found, Protection(word))
		}
	}
	return found
}

// MissingFrom returns those of the protections that a process with the given rules lacks. Bindings count as missing only if
// the process has none at all.
func (p Protections) MissingFrom(rules Rules, hasPolicy bool) Protections {
	return slices.DeleteFunc(slices.Clone(p), func(protection Protection) bool {
		switch protection {
		case requiresBind:
			return !rules.Bindings().IsEmpty()
		case requiresByOther:
			return rules.ByOther()
		default:
			return hasPolicy
		}
	})
}

// AddTo adds the protections to a value of [journal.RunStarted.Requires] that does not have them.
func (p Protections) AddTo(requires string) string {
	for _, protection := range p {
		requires += " " + string(protection)
	}
	return strings.TrimSpace(requires)
}

// Warnings returns the warnings of a Run that continues without the protections.
func (p Protections) Warnings() (warnings []model.Warning) {
	for _, protection := range p {
		warnings = append(warnings, warning.ProtectionMissing.New(string(protection),
			"the conversation ran under %s, and a process that lacks it has continued it", protection.Describe()))
	}
	return warnings
}
