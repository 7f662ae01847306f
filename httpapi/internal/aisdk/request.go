// Package aisdk adapts the UI message stream protocol of Vercel's AI SDK to package chat.
package aisdk

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// body is the JSON of a request from the AI SDK's DefaultChatTransport, with the fields that applications commonly add.
type body struct {
	ID       string    `json:"id"`
	Trigger  string    `json:"trigger"`
	Messages []message `json:"messages"`
	// MessageID is the message that the response replaces or continues.
	MessageID string `json:"messageId"`
	// Message replaces Messages in applications that send only the last message.
	Message    *message        `json:"message"`
	System     *string         `json:"system"`
	ToolChoice json.RawMessage `json:"toolChoice"`
	Tools      map[string]struct {
		Description string          `json:"description"`
		InputSchema json.RawMessage `json:"inputSchema"`
		Parameters  json.RawMessage `json:"parameters"`
	} `json:"tools"`
}

// accepted lists the top-level fields of a request that are not reported to the client as ignored: those that Parse
// uses, and those that would not affect the result anyway.
var accepted = []string{"id", "trigger", "messages", "message", "system", "tools", "messageId"}

type message struct {
	ID    string `json:"id"`
	Role  string `json:"role"`
	Parts []part `json:"parts"`
}

type part struct {
	Type       string          `json:"type"`
	Text       string          `json:"text"`
	URL        string          `json:"url"`
	MediaType  string          `json:"mediaType"`
	Filename   string          `json:"filename"`
	ToolCallID string          `json:"toolCallId"`
	State      string          `json:"state"`
	Output     json.RawMessage `json:"output"`
	ErrorText  string          `json:"errorText"`
	Input      json.RawMessage `json:"input"`
	Approval   json.RawMessage `json:"approval"`
}

// approval decodes the user's decision from a tool part. Unknown fields are an error, so the fields that the SDK merely
// copies from the approval request are listed with a nil destination, which skips them.
func (p part) approval() (a chat.Approval, err error) {
	a.Shown = p.Input
	err = agentrun.DecodeFields(p.Approval, agentrun.Fields{
		"approved":         &a.Approved,
		"reason":           &a.Reason,
		"decided_by":       &a.DecidedBy,
		"id":               nil,
		"descriptor":       nil,
		"requestReason":    nil,
		"isAutomatic":      nil,
		"signature":        nil,
		"inputSchemaInput": nil,
	})
	return a, err
}

// Files describes where a message has its files.
var Files = chat.FileLayout{
	Parts:    "parts",
	Contents: [][]string{{"url"}},
	Parse: func(parts json.RawMessage) (string, []chat.File, error) {
		var m message
		err := json.Unmarshal(parts, &m.Parts)
		text, files := m.content()
		return text, files, err
	},
}

// Parse parses a request body, and returns the encoder of its response.
func Parse(data chat.Body, events *chat.Events) (*chat.Request, chat.Encoder, error) {
	var b body
	if err := cmp.Or(chat.Decode(data.JSON, &b), b.check()); err != nil {
		return nil, nil, err
	}
	r := &chat.Request{Thread: b.ID, Regenerate: b.Trigger == "regenerate-message"}
	b.addContext(r)
	_ = rawjson.EachMember(data.JSON, func(name, value []byte) { // it has an id, so it is an object
		if !slices.Contains(accepted, string(name)) && !chat.IsEmpty(value) {
			r.Ignore(string(name))
		}
	})
	if b.Message != nil {
		b.Messages = append(b.Messages, *b.Message)
	}
	if i := slices.IndexFunc(b.Messages, func(m message) bool { return m.ID == b.MessageID && chat.IsRunID(m.run()) }); i >= 0 {
		b.Messages = b.Messages[:i+1]
	}
	e := newEncoder(events)
	for i, m := range b.Messages {
		text, files := m.content()
		switch m.Role {
		case "system":
			r.AddInstructions(text)
		case "user":
			r.AddUserMessage(m.ID, text, files)
		case "assistant":
			r.Messages = append(r.Messages, chat.Message{Role: model.RoleAssistant, Text: text, Run: m.run(), Results: m.countResults()})
			if i == len(b.Messages)-1 && chat.IsRunID(m.run()) {
				addLastResponse(r, e, m)
			} else {
				e.earlier[m.run()]++
				r.Earlier = append(r.Earlier, m.results()...)
			}
		default:
			return nil, nil, agentrun.Invalid("messages[%d]: the role %.40q is not supported", i, m.Role)
		}
	}
	data.Identify(r)
	return r, e, nil
}

func (b *body) check() error {
	switch {
	case b.ID == "":
		return agentrun.Invalid("id is missing; set it to the chat's ID")
	case b.Trigger != "" && b.Trigger != "submit-message" && b.Trigger != "regenerate-message":
		return agentrun.Invalid("trigger must be submit-message or regenerate-message")
	case !chat.IsEmpty(b.ToolChoice) && string(b.ToolChoice) != `"auto"` && string(b.ToolChoice) != `"none"`:
		return agentrun.Invalid("toolChoice is not supported with this value, because the Spec determines how the model responds; remove the field")
	default:
		return nil
	}
}

// addContext copies the body's system message and client tools to r. If toolChoice is "none", it reports the tools as
// ignored instead.
func (b *body) addContext(r *chat.Request) {
	if b.System != nil {
		r.Instructions = []string{}
		r.AddInstructions(*b.System)
	}
	if b.Tools != nil {
		r.Tools = []journal.ClientTool{}
	}
	if string(b.ToolChoice) == `"none"` && len(b.Tools) > 0 { // the client does not expect a call
		r.Ignore("tools")
		return
	}
	for _, name := range slices.Sorted(maps.Keys(b.Tools)) {
		tool := b.Tools[name]
		if tool.InputSchema == nil {
			tool.InputSchema = tool.Parameters
		}
		r.AddTool(name, tool.Description, tool.InputSchema)
	}
}

func (m message) content() (string, []chat.File) {
	var texts []string
	var files []chat.File
	for _, p := range m.Parts {
		switch p.Type {
		case "text":
			texts = append(texts, p.Text)
		case "file":
			files = append(files, chat.File{Name: p.Filename, MediaType: p.MediaType, URL: p.URL})
		}
	}
	return strings.Join(texts, "\n\n"), files
}

// run returns the Run of an assistant message. That is its ID, without the suffix that [encoder.messageID] may have added.
func (m message) run() string {
	run, _, _ := strings.Cut(m.ID, partSeparator)
	return run
}

// addLastResponse records in r and e which calls and results of the assistant message m the client already has. It also
// adds the user's decisions and tool outputs in m to r.Replies. m must be the request's last message, which the
// response will continue.
func addLastResponse(r *chat.Request, e *encoder, m message) {
	r.Known = chat.Known{Run: m.run()}
	e.continued = m.run()
	e.continuedID = m.ID
	for _, p := range m.Parts {
		id, isCall := chat.ParseID(p.ToolCallID)
		switch {
		case p.Type == "step-start":
			e.hasLooseText = false
			clear(e.stepCalls)
		case p.Type == "reasoning", p.Type == "text", p.Type == "file":
			e.hasLooseText = true
		case isCall && id.Run == m.run():
			e.hasLooseText = false
			addCall(r, e, id, p)
		}
	}
	e.step = r.Known.Turn
}

func addCall(r *chat.Request, e *encoder, id chat.ID, p part) {
	finished := strings.HasPrefix(p.State, "output-")
	r.Known.Add(id, finished)
	e.announced[id] = true
	e.stepCalls[id] = true
	e.unfinished[id] = !finished
	if wait, ok := chat.ParseID(rawjson.Text(p.Approval, "id")); ok && wait.Run == id.Run {
		e.announced[wait] = true
		if approved := rawjson.Member(p.Approval, "approved"); !rawjson.Absent(approved) {
			e.decided[id] = true
			e.denied[id] = string(approved) == "false"
			r.Replies = append(r.Replies, chat.Reply{Wait: wait, Approval: p.approval})
		}
		return
	}
	if reply, ok := p.result(); ok {
		r.Replies = append(r.Replies, reply)
	}
}

// results returns the client tool outputs and the answers to questions that the client has added to an assistant
// message. It does not return approvals.
func (m message) results() (replies []chat.Reply) {
	for _, p := range m.Parts {
		if reply, ok := p.result(); ok {
			replies = append(replies, reply)
		}
	}
	return replies
}

// countResults returns the number of the message's tool calls that have a result.
func (m message) countResults() (count int) {
	for _, p := range m.Parts {
		if p.ToolCallID != "" && strings.HasPrefix(p.State, "output-") {
			count++
		}
	}
	return count
}

// result returns the output of a client tool or the answer to a question, if the part has one.
func (p part) result() (chat.Reply, bool) {
	id, _ := chat.ParseID(p.ToolCallID)
	switch {
	case id.Wait == 0 || !rawjson.Absent(p.Approval):
		return chat.Reply{}, false
	case p.State == "output-error":
		return chat.Reply{Wait: id, Result: p.ErrorText, Cancelled: true}, true
	default:
		text, isText := rawjson.String(p.Output)
		if !isText {
			text = string(p.Output)
		}
		return chat.Reply{Wait: id, Result: text, Answer: p.Output}, p.State == "output-available"
	}
}
