package admission

import (
	"slices"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// memoryMode returns the value of [journal.RunStarted.Memory]. It is empty if no Spec in the tree has memory, so that
// the record keeps its older format.
func (r *Request) memoryMode() string {
	if r.Call != nil || r.memory != journal.MemoryOff && !r.Delegate.NoUser {
		return ""
	}
	if slices.ContainsFunc(r.Version.Tree(), func(version spec.Version) bool { return version.Spec().Memory != nil }) {
		return journal.MemoryOff
	}
	return ""
}
