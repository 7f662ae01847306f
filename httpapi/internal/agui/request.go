// Package agui adapts the AG-UI 1.0 protocol to package chat.
package agui

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// input is the protocol's RunAgentInput.
type input struct {
	ThreadID        string            `json:"threadId"`
	RunID           string            `json:"runId"`
	ProtocolVersion string            `json:"protocolVersion"`
	State           json.RawMessage   `json:"state"`
	ForwardedProps  json.RawMessage   `json:"forwardedProps"`
	Metadata        json.RawMessage   `json:"metadata"`
	Messages        []json.RawMessage `json:"messages"`
	Resume          []json.RawMessage `json:"resume"`
	Tools           []struct {
		Name        string          `json:"name"`
		Description string          `json:"description"`
		Parameters  json.RawMessage `json:"parameters"`
	} `json:"tools"`
	Context []struct {
		Description string `json:"description"`
		Value       string `json:"value"`
	} `json:"context"`
}

type message struct {
	ID         string          `json:"id"`
	Role       string          `json:"role"`
	Content    json.RawMessage `json:"content,omitempty"`
	ToolCalls  []toolCall      `json:"toolCalls,omitempty"`
	ToolCallID string          `json:"toolCallId,omitempty"`
	Error      string          `json:"error,omitempty"`
}

type toolCall struct {
	ID       string   `json:"id"`
	Type     string   `json:"type"`
	Function function `json:"function"`
}

type function struct {
	Name      string `json:"name"`
	Arguments string `json:"arguments"`
}

type part struct {
	Type   string `json:"type"`
	Text   string `json:"text"`
	Source struct {
		Type     string `json:"type"`
		Value    string `json:"value"`
		MimeType string `json:"mimeType"`
	} `json:"source"`
	// Metadata may be any value. The protocol has no field for a file's name, and CopilotKit puts it here as "filename".
	Metadata json.RawMessage `json:"metadata"`
}

// maxRunID limits the client's run ID, in bytes.
const maxRunID = 256

// Files describes where a message has its files.
var Files = chat.FileLayout{
	Parts:    "content",
	Contents: [][]string{{"source", "value"}},
	Parse:    parseContent,
}

// Parse parses a request body, and returns the encoder of its response.
func Parse(body chat.Body, events *chat.Events) (*chat.Request, chat.Encoder, error) {
	var in input
	if err := chat.Decode(body.JSON, &in); err != nil {
		return nil, nil, err
	}
	if in.ThreadID == "" || in.RunID == "" || len(in.RunID) > maxRunID {
		return nil, nil, agentrun.Invalid("threadId and runId are required, and limited to %d bytes", maxRunID)
	}
	r := &chat.Request{Thread: in.ThreadID, Key: in.RunID, ResumesWaits: true}
	// The protocol leaves the meaning of forwardedProps to each server, and this one has no use for it.
	if !chat.IsEmpty(in.ForwardedProps) {
		r.Ignore("forwardedProps")
	}
	// A browser controls the body even behind a backend's relay, so only the header Psych-Metadata sets a Run's metadata.
	if !chat.IsEmpty(in.Metadata) {
		r.Ignore("metadata")
	}
	if in.Tools != nil {
		r.Tools = []journal.ClientTool{}
	}
	if in.Context != nil {
		r.Instructions = []string{}
	}
	for _, tool := range in.Tools {
		r.AddTool(tool.Name, tool.Description, tool.Parameters)
	}
	for i, raw := range in.Messages {
		if err := addMessage(r, raw); err != nil {
			return nil, nil, agentrun.Invalid("messages[%d]: %v", i, err)
		}
	}
	for _, item := range in.Context {
		r.AddInstructions(item.Description + ":\n" + item.Value)
	}
	if !chat.IsEmpty(in.State) {
		var state bytes.Buffer
		_ = json.Compact(&state, in.State) // it was decoded above
		r.AddInstructions("The application's state, which you can read but not change:\n" + state.String())
	}
	for i, entry := range in.Resume {
		if err := addResume(r, entry); err != nil {
			return nil, nil, agentrun.Invalid("resume[%d]: %v", i, err)
		}
	}
	body.Identify(r)
	e := newEncoder(in, events)
	if body.Abridged { // a snapshot of these messages would erase the client's own copies of their files
		e.transcript = &transcript{dropped: true}
	}
	return r, e, nil
}

func addMessage(r *chat.Request, raw json.RawMessage) error {
	var m message
	if err := chat.Decode(raw, &m); err != nil {
		return err
	}
	if m.Role == "activity" || m.Role == "reasoning" {
		return nil
	}
	text, files, err := parseContent(m.Content)
	if err != nil {
		return err
	}
	switch m.Role {
	case "system", "developer":
		r.AddInstructions(text)
	case "user":
		r.AddUserMessage(m.ID, text, files)
	case "assistant":
		id, ours := chat.ParseID(m.ID)
		r.Messages = append(r.Messages, chat.Message{Role: model.RoleAssistant, Text: text, Run: id.Run})
		if ours {
			r.Known.AddText(id, text)
		}
		for _, call := range m.ToolCalls {
			if id, ok := chat.ParseID(call.ID); ok {
				r.Known.Add(id, false)
			}
		}
	case "tool":
		r.CountResult()
		// A tool message is a reply only if its ID names a wait. For a call that the server executes, the client has
		// the real result only if the message has the ID that this server gave it. Some clients make up a result for a
		// call that was interrupted, and must still be sent the real one.
		if id, ok := chat.ParseID(m.ToolCallID); ok && id.Wait > 0 {
			r.Known.Add(id, true)
			r.Replies = append(r.Replies, chat.Reply{Wait: id, Result: cmp.Or(m.Error, text), Cancelled: m.Error != ""})
		} else if ok && m.ID == resultID(id) {
			r.Known.Add(id, true)
		}
	default:
		return agentrun.Invalid("the role %.40q is not supported", m.Role)
	}
	return nil
}

func parseContent(content json.RawMessage) (text string, files []chat.File, err error) {
	texts, parts, err := chat.DecodeContent[part](content)
	for _, p := range parts {
		name := rawjson.Text(p.Metadata, "filename")
		switch {
		case p.Type == "text":
			texts = append(texts, p.Text)
		case p.Source.Type == "data":
			files = append(files, chat.File{Name: name, MediaType: p.Source.MimeType, Base64: p.Source.Value})
		case p.Source.Type == "url":
			files = append(files, chat.File{Name: name, MediaType: p.Source.MimeType, URL: p.Source.Value})
		default:
			return "", nil, agentrun.Invalid("content of type %.40q needs a source of type data", p.Type)
		}
	}
	return strings.Join(texts, "\n\n"), files, err
}

func addResume(r *chat.Request, entry json.RawMessage) error {
	var interrupt, status string
	var payload json.RawMessage
	if err := agentrun.DecodeFields(entry, agentrun.Fields{"interruptId": &interrupt, "status": &status, "payload": &payload, "metadata": nil}); err != nil {
		return err
	}
	id, ok := chat.ParseID(interrupt)
	switch {
	case !ok || id.Wait == 0:
		return agentrun.Invalid("interruptId is not that of an interrupt from this server")
	case status != "resolved" && status != "cancelled":
		return agentrun.Invalid("status must be resolved or cancelled")
	}
	r.Replies = append(r.Replies, chat.Reply{
		Wait:      id,
		Cancelled: status == "cancelled",
		Answer:    payload,
		Approval: func() (a chat.Approval, err error) {
			err = agentrun.DecodeFields(payload, agentrun.Fields{
				"approved":   &a.Approved,
				"reason":     &a.Reason,
				"editedArgs": &a.Arguments,
				"decided_by": &a.DecidedBy,
			})
			return a, err
		},
	})
	if r.Known.Run == "" || r.Known.Implied { // the client sent the reply without the Run's messages
		r.Known.Add(id, false)
		r.Known.Implied = true
	}
	return nil
}
