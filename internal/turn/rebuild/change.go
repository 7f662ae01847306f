package rebuild

import (
	"bytes"
	"reflect"
)

// Change describes how a request differs from that of the previous turn.
type Change struct {
	// KeptMessages counts the leading messages that are unchanged. The messages after them are new or rewritten.
	KeptMessages int `json:"kept_messages"`
	// RemovedMessages counts the other messages of the previous turn. A compaction replaces them.
	RemovedMessages int `json:"removed_messages"`
	// PreviousInstructions and PreviousModel are set only if they differ.
	PreviousInstructions *string `json:"previous_instructions,omitempty"`
	PreviousModel        string  `json:"previous_model,omitempty"`
	// ChangedTools names the tools with a different description or schema.
	AddedTools   []string `json:"added_tools,omitempty"`
	RemovedTools []string `json:"removed_tools,omitempty"`
	ChangedTools []string `json:"changed_tools,omitempty"`
}

func compare(previous, current *Turn) *Change {
	c := &Change{}
	for c.KeptMessages < min(len(previous.Messages), len(current.Messages)) &&
		reflect.DeepEqual(previous.Messages[c.KeptMessages], current.Messages[c.KeptMessages]) {
		c.KeptMessages++
	}
	c.RemovedMessages = len(previous.Messages) - c.KeptMessages
	if previous.Instructions != current.Instructions {
		c.PreviousInstructions = &previous.Instructions
	}
	if previous.Model != current.Model || previous.Endpoint != current.Endpoint {
		c.PreviousModel = previous.Model
	}
	before := map[string]Tool{}
	for _, tool := range previous.Tools {
		before[tool.Name] = tool
	}
	for _, tool := range current.Tools {
		if old, found := before[tool.Name]; !found {
			c.AddedTools = append(c.AddedTools, tool.Name)
		} else if old.Description != tool.Description || !bytes.Equal(old.InputSchema, tool.InputSchema) {
			c.ChangedTools = append(c.ChangedTools, tool.Name)
		}
		delete(before, tool.Name)
	}
	for _, tool := range previous.Tools {
		if _, removed := before[tool.Name]; removed {
			c.RemovedTools = append(c.RemovedTools, tool.Name)
		}
	}
	return c
}
