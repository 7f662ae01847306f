package provider

import (
	"slices"

	"github.com/psych-systems/psych-go/model"
)

// LaterTool is a tool that a later request of the conversation may append to the offered ones. Adding a tool invalidates a
// provider's whole prompt cache, so a built-in client may declare it from the start. The zero value has no tool.
type LaterTool struct {
	Tool    model.Tool
	Offered []model.Tool
}

// For returns the tool for a request with the given tools. It returns false if they include that tool already. It also does
// so if they are not the offered ones, as when a program's port has replaced them.
func (l LaterTool) For(tools []model.Tool) (model.Tool, bool) {
	areOffered := slices.EqualFunc(tools, l.Offered, func(a, b model.Tool) bool { return a.Name == b.Name })
	isIncluded := slices.ContainsFunc(tools, func(tool model.Tool) bool { return tool.Name == l.Tool.Name })
	return l.Tool, l.Tool.Name != "" && areOffered && !isIncluded
}
