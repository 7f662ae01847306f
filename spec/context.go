package spec

import (
	"cmp"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/base/timezone"
)

// The values of [Spec.Context].
const (
	// ContextTime is the local date, weekday and time at which the message was sent.
	ContextTime = "time"
	// ContextUser is the principal of the Run's Scope.
	ContextUser = "user"
	// ContextMetadata is the Run's metadata, without the keys that start with "psych.".
	ContextMetadata = "metadata"
)

// HasContext reports whether [Spec.Context] lists a value, such as [ContextTime].
func (v Version) HasContext(value string) bool {
	return v.spec != nil && slices.Contains(v.spec.Context, value)
}

// TimeZone returns [Spec.TimeZone] without copying the Spec.
func (v Version) TimeZone() string { return cmp.Or(v.spec, &Spec{}).TimeZone }

// UsesTime reports whether the Spec or one of its sub-agents, at any depth, has [ContextTime].
func (v Version) UsesTime() bool {
	for _, agent := range v.agents {
		if agent.UsesTime() {
			return true
		}
	}
	return v.HasContext(ContextTime)
}

func (s Spec) validateContext(found *strictyaml.Problems) {
	switch {
	case s.InstructionsFile != "" && s.Instructions != "":
		found.Add("$.instructions_file", "a Spec has either instructions or instructions_file, not both")
	case s.InstructionsFile != "":
		found.Add("$.instructions_file", "instructions_file works only in the operator's Spec files; put the text under instructions")
	}
	for i, value := range s.Context {
		if value != ContextTime && value != ContextUser && value != ContextMetadata {
			found.Add(strictyaml.Index("$.context", i), "the context %.80q must be time, user or metadata", value)
		}
	}
	if _, err := timezone.Load(s.TimeZone); err != nil {
		found.Add("$.time_zone", "%v", err)
	}
}
