package httpapi

import (
	"encoding/json"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/offer"
)

type toolList struct {
	Servers  []journal.OfferedServer `json:"servers"`
	Tools    []describedTool         `json:"tools"`
	Warnings []string                `json:"warnings,omitempty"`
	// PinChanges is set only for an operator.
	PinChanges []psych.PinChange `json:"pin_changes,omitempty"`
}

// describedTool has a description and a schema only if the caller may call the tool.
type describedTool struct {
	offer.Explained

	Description string          `json:"description,omitempty"`
	InputSchema json.RawMessage `json:"input_schema,omitempty"`
}

func describeTools(tools psych.Tools) toolList {
	list := toolList{Servers: tools.Servers, Warnings: tools.Warnings, Tools: make([]describedTool, len(tools.Tools))}
	for i, tool := range tools.Tools {
		definition := tools.Definitions[tool.Name]
		list.Tools[i] = describedTool{tool, definition.Description, definition.InputSchema}
	}
	return list
}
