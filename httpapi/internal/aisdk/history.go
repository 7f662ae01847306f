package aisdk

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
)

// History renders stored messages as UIMessage values.
var History = chat.Format{
	Message: func(m chat.Message) any {
		parts := []chat.Object{}
		for _, file := range m.Files {
			parts = append(parts, chat.Object{
				"type":      "file",
				"url":       file.URL,
				"mediaType": file.MediaType,
				"filename":  file.Name,
			})
		}
		if m.Text != "" {
			parts = append(parts, chat.Object{"type": "text", "text": m.Text})
		}
		return chat.Object{"id": m.ID, "role": m.Role, "parts": parts}
	},
	Response: func() (chat.Encoder, func() []any) {
		events := &chat.Events{}
		return historyEncoder{newEncoder(events)}, func() []any { return assemble(events.Take()) }
	},
	Restore:    func(file chat.File) chat.File { return file },
	Interrupts: func([]chat.Wait) []chat.Object { return nil },
}

// historyEncoder encodes a stored Run for [assemble].
type historyEncoder struct{ *encoder }

// Result sends the outcome of a call. If the call was denied, the event also has the approver's decision, because the
// SDK rejects a denied call without one. A live client records that decision itself, but a client that loads the thread
// does not have it.
func (e historyEncoder) Result(result chat.Result) {
	if result.Denial == nil {
		e.encoder.Result(result)
		return
	}
	delete(e.unfinished, result.Call)
	e.events.Add(chat.Object{
		"type":       "tool-output-denied",
		"toolCallId": result.Call,
		"approvalId": result.Denial.Wait,
		"reason":     result.Denial.Reason,
	})
}

// End marks a stored message as incomplete if its text was cut off. A live stream indicates that with the event "abort",
// but a message that is loaded later has no such event, and needs metadata instead.
func (e historyEncoder) End(end chat.End) {
	if end.Incomplete {
		e.events.Add(chat.Object{"type": "message-metadata", "messageMetadata": chat.Object{"psych": chat.Object{"incomplete": true}}})
	}
	e.encoder.End(end)
}

// chunk is one decoded event of the UI message stream. The values that assemble copies without inspecting them are kept
// as raw JSON.
type chunk struct {
	Type, MessageID, Delta, ToolCallID, ToolName, ErrorText, ApprovalID, Reason, ID, URL, MediaType string

	Input, Output, Data, ProviderMetadata, ApprovalDescriptor json.RawMessage
	Dynamic                                                   bool

	MessageMetadata struct{ Psych chat.Object }
}

// assemble converts the event stream of one Run into the UIMessage that a client would build from it. A thread's
// history is rendered this way, through the same encoder as a live response, so that a reloaded chat looks the same as
// it did while streaming. The result has one message, or none if the stream has neither content nor an error.
func assemble(stream []byte) []any {
	var parts []chat.Object
	message := chat.Object{"role": "assistant"}
	metadata := chat.Object{}
	calls := map[string]chat.Object{}
	for event := range bytes.SplitSeq(stream, []byte("\n\n")) {
		var c chunk
		if json.Unmarshal(bytes.TrimPrefix(event, []byte("data: ")), &c) != nil {
			continue // the end of the stream
		}
		switch call := calls[c.ToolCallID]; {
		case c.Type == "start":
			message["id"] = c.MessageID
		case c.Type == "error":
			metadata["error"] = c.ErrorText
		case c.Type == "message-metadata":
			maps.Copy(metadata, c.MessageMetadata.Psych)
		case c.Type == "text-delta", c.Type == "reasoning-delta":
			parts[len(parts)-1]["text"] = c.Delta // a stored text is one delta
		case call != nil:
			c.update(call)
		default:
			if part := c.newPart(); part != nil {
				parts = append(parts, part)
				if c.ToolCallID != "" {
					calls[c.ToolCallID] = part
				}
			}
		}
	}
	message["parts"] = append([]chat.Object{}, parts...)
	if len(metadata) > 0 {
		message["metadata"] = chat.Object{"psych": metadata}
	}
	if len(metadata) == 0 && !slices.ContainsFunc(parts, hasContent) {
		return nil
	}
	return []any{message}
}

func hasContent(part chat.Object) bool { return part["type"] != "step-start" }

// newPart returns the new UIMessage part, such as a text, file or tool call, that the chunk adds to its message. It
// returns nil if the chunk adds none.
func (c chunk) newPart() (part chat.Object) {
	metadata := "providerMetadata"
	switch c.Type {
	case "start-step":
		part = chat.Object{"type": "step-start"}
	case "text-start":
		part = chat.Object{"type": "text", "text": "", "state": "done"}
	case "reasoning-start":
		part = chat.Object{"type": "reasoning", "id": c.ID, "text": "", "state": "done"}
	case "file":
		file := agentrun.File{Path: gjson.GetBytes(c.ProviderMetadata, "psych.path").Str}
		part = chat.Object{"type": "file", "url": c.URL, "mediaType": c.MediaType, "filename": file.Name()}
	case "data-output":
		part = chat.Object{"type": c.Type, "id": c.ID, "data": c.Data}
	case "tool-input-available":
		part = chat.Object{
			"type":       "tool-" + c.ToolName,
			"toolCallId": c.ToolCallID,
			"state":      "input-available",
			"input":      c.Input,
		}
		metadata = "callProviderMetadata"
		if c.Dynamic {
			part["type"] = "dynamic-tool"
			part["toolName"] = c.ToolName
			part["providerExecuted"] = true
		}
	default:
		return nil
	}
	if c.ProviderMetadata != nil {
		part[metadata] = c.ProviderMetadata
	}
	return part
}

func (c chunk) update(call chat.Object) {
	switch c.Type {
	case "tool-output-available":
		call["state"] = "output-available"
		call["output"] = c.Output
	case "tool-output-error":
		call["state"] = "output-error"
		call["errorText"] = c.ErrorText
	case "tool-output-denied":
		approval := chat.Object{"id": c.ApprovalID, "approved": false}
		if c.Reason != "" {
			approval["reason"] = c.Reason
		}
		call["state"] = "output-denied"
		call["approval"] = approval
	case "tool-approval-request":
		call["state"] = "approval-requested"
		call["approval"] = chat.Object{"id": c.ApprovalID, "requestReason": c.Reason, "descriptor": c.ApprovalDescriptor}
	}
}
