package modelcall

import (
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/llm/provider"
)

// system returns the system prompt, with caller as the instructions of the Run's caller. Past requests are rebuilt with it,
// so the order of its sections must not change.
func (s Step) system(caller string) string {
	sections := []string{s.Spec.Instructions, caller, s.Servers, outputInstructions(s.Spec.OutputSchema)}
	sections = slices.DeleteFunc(sections, func(section string) bool { return section == "" })
	return strings.Join(sections, "\n\n")
}

// splitSystem tells a built-in client which part of the system prompt is the caller's.
func (s Step) splitSystem() provider.SplitSystem {
	if strings.TrimSpace(s.Instructions) == "" {
		return provider.SplitSystem{}
	}
	parts := provider.SystemParts{Stable: s.system(""), Caller: s.Instructions}
	return provider.SplitSystem{Whole: s.system(s.Instructions), Parts: parts}
}
