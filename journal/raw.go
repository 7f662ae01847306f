package journal

import "github.com/psych-systems/psych-go/internal/core/mcpresult"

// Rendered returns f with Result and Structured derived from Raw, if it has one. Records that
// are read from a store are already rendered; those of a live Run's handle may not be.
func (f ToolCallFinished) Rendered() ToolCallFinished {
	if len(f.Raw) == 0 || f.Result != "" {
		return f
	}
	if fields, err := mcpresult.Split(f.Raw); err == nil {
		result := fields.Render()
		f.Result, f.Structured = result.GetText(), result.GetStructured()
	}
	return f
}
