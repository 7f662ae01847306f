package spec

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/internal/base/omit"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	// maxOverrides limits the overrides of a server, and maxOverrideArguments the arguments of one override.
	maxOverrides, maxOverrideArguments = 256, 128
	// maxOverrideText limits the description of a tool or an argument, in characters.
	maxOverrideText = 8192
)

// Override changes how a server's tools are described, and which values of their results are passed on.
type Override struct {
	// Description replaces the tool's description.
	Description string `yaml:"description"`
	// Arguments replaces the descriptions of the tool's top-level arguments, by name.
	Arguments map[string]string `yaml:"arguments"`
	// Omit lists JSONPath expressions, such as "$..ssn". The values that they select are removed from each result when
	// it arrives. A successful result's text is withheld if it is not JSON.
	Omit []string `yaml:"omit"`
}

// OverrideFor combines the overrides that match a tool, given by the server's own name for it. A key may also start with the
// server's prefix, as in a rule. All their expressions apply. For each description, the tool's exact name takes precedence,
// and then the longest prefix.
func (s Server) OverrideFor(tool string) (combined Override) {
	var patterns []string
	for pattern := range s.Overrides {
		if toolcall.MatchOverride(pattern, s.Name, tool) {
			patterns = append(patterns, pattern)
		}
	}
	precedence := func(pattern string) int {
		if !narrow.Match(pattern, tool) {
			pattern = strings.TrimPrefix(pattern, narrow.Prefix(s.Name))
		}
		if prefix, isPrefix := strings.CutSuffix(pattern, "*"); isPrefix {
			return len(prefix)
		}
		return len(pattern) + 1
	}
	slices.SortFunc(patterns, func(a, b string) int {
		// Of get and crm__get, the shorter one comes last, and so takes precedence.
		return cmp.Or(cmp.Compare(precedence(a), precedence(b)), cmp.Compare(len(b), len(a)))
	})
	for _, pattern := range patterns {
		override := s.Overrides[pattern]
		combined.Description = cmp.Or(override.Description, combined.Description)
		if combined.Arguments == nil && len(override.Arguments) > 0 {
			combined.Arguments = map[string]string{}
		}
		maps.Copy(combined.Arguments, override.Arguments)
		combined.Omit = append(combined.Omit, override.Omit...)
	}
	combined.Omit = sorted(combined.Omit)
	return combined
}

func (o Override) isEmpty() bool {
	return o.Description == "" && len(o.Arguments) == 0 && len(o.Omit) == 0
}

func copyOverrides(overrides map[string]Override) map[string]Override {
	if len(overrides) == 0 {
		return nil
	}
	copies := make(map[string]Override, len(overrides))
	for pattern, override := range overrides {
		copies[pattern] = Override{Description: override.Description, Arguments: maps.Clone(override.Arguments), Omit: sorted(override.Omit)}
	}
	return copies
}

func (s Server) putOverrides(o object) {
	overrides := object{}
	for pattern, override := range s.Overrides {
		form := object{}
		put(form, "description", override.Description, "")
		putList(form, "omit", override.Omit)
		arguments := object{}
		for name, description := range override.Arguments {
			arguments[name] = description
		}
		if len(arguments) > 0 {
			form["arguments"] = arguments
		}
		overrides[pattern] = form
	}
	if len(overrides) > 0 {
		o["overrides"] = overrides
	}
}

func (s Server) validateOverrides(path string, found *strictyaml.Problems) {
	path += ".overrides"
	if len(s.Overrides) > 0 && s.Transport == messages.TransportA2A {
		found.Add(path, "overrides do not apply to an A2A agent")
	}
	if len(s.Overrides) > maxOverrides {
		found.Add(path, "overrides has %d entries; the limit is %d", len(s.Overrides), maxOverrides)
		return
	}
	before := len(*found)
	var expressions []string
	for _, pattern := range slices.Sorted(maps.Keys(s.Overrides)) {
		if !narrow.ValidPattern(pattern) || !printable(pattern, "") {
			found.Add(path, "the pattern %.80q must be a tool name, or a prefix followed by \"*\"", pattern)
			continue
		}
		s.Overrides[pattern].validate(strictyaml.Join(path, pattern), found)
		expressions = append(expressions, s.Overrides[pattern].Omit...)
	}
	// One tool may match several patterns, so the limits apply to all of a server's expressions together.
	if _, err := omit.Compile(sorted(expressions)); err != nil && len(*found) == before {
		found.Add(path, "omit: %v", err)
	}
}

func (o Override) validate(path string, found *strictyaml.Problems) {
	if o.isEmpty() {
		found.Add(path, "an override needs description, arguments or omit")
	}
	if o.Description != "" && !isOverrideText(o.Description) {
		found.Add(path+".description", "description must have 1 to %d characters, and no control characters", maxOverrideText)
	}
	if len(o.Arguments) > maxOverrideArguments {
		found.Add(path+".arguments", "arguments has %d entries; the limit is %d", len(o.Arguments), maxOverrideArguments)
	}
	for _, name := range slices.Sorted(maps.Keys(o.Arguments)) {
		if name == "" || !printable(name, "") {
			found.Add(path+".arguments", "the name of an argument must not be empty or have control characters")
		} else if !isOverrideText(o.Arguments[name]) {
			found.Add(path+".arguments", "the description of %.80q must have 1 to %d characters, and no control characters", name, maxOverrideText)
		}
	}
	for i, expression := range o.Omit {
		if !utf8.ValidString(expression) {
			found.Add(strictyaml.Index(path+".omit", i), "omit: the expression is not valid UTF-8")
		} else if _, err := omit.Compile([]string{expression}); err != nil {
			found.Add(strictyaml.Index(path+".omit", i), "omit: %v", err)
		}
	}
}

func isOverrideText(text string) bool {
	return strings.TrimSpace(text) != "" && utf8.RuneCountInString(text) <= maxOverrideText && printable(text, "\t\r\n")
}
