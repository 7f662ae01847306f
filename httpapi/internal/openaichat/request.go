// Package openaichat adapts the OpenAI chat completions protocol to package chat. A model is a Spec.
package openaichat

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Request is a parsed request for a chat completion.
type Request struct {
	chat.Request

	Model                string
	Stream, IncludeUsage bool
	// EndsWithResponse is set if the last message is the assistant's.
	EndsWithResponse bool
	// settings holds the fields of the body, such as temperature, that would change how the model responds.
	// [Request.Check] compares them with the Spec.
	settings []setting
	// toolError is set if the body has a tool whose type is not "function". Check returns it only if the Spec accepts
	// client tools, because otherwise all tools are ignored anyway.
	toolError error
}

type body struct {
	Model         string            `json:"model"`
	Messages      []message         `json:"messages"`
	Metadata      map[string]string `json:"metadata"`
	Stream        bool              `json:"stream"`
	StreamOptions struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`
	Tools []struct {
		Type     string `json:"type"`
		Function struct {
			Name        string          `json:"name"`
			Description string          `json:"description"`
			Parameters  json.RawMessage `json:"parameters"`
		} `json:"function"`
	} `json:"tools"`
}

// accepted lists the top-level fields of a request that need no comparison with the Spec: those that Parse uses, and
// those that do not affect the result. Any other field is a [setting].
var accepted = []string{
	"model", "messages", "metadata", "stream", "stream_options", "tools",
	"user", "safety_identifier", "store", "service_tier", "prediction", "prompt_cache_key", "prompt_cache_options", "prompt_cache_retention",
}

type message struct {
	Role       string          `json:"role"`
	Content    json.RawMessage `json:"content"`
	ToolCallID string          `json:"tool_call_id"`
	ToolCalls  []struct {
		ID string `json:"id"`
	} `json:"tool_calls"`
}

type part struct {
	Type     string `json:"type"`
	Text     string `json:"text"`
	ImageURL struct {
		URL string `json:"url"`
	} `json:"image_url"`
	File struct {
		Name string `json:"filename"`
		Data string `json:"file_data"`
	} `json:"file"`
}

// Files describes where a message has its files.
var Files = chat.FileLayout{
	Parts:    "content",
	Contents: [][]string{{"image_url", "url"}, {"file", "file_data"}},
	Parse:    func(parts json.RawMessage) (string, []chat.File, error) { return parseContent("user", parts) },
}

// Parse parses a request body. The caller must also call [Request.Check].
func Parse(data chat.Body) (*Request, error) {
	var b body
	if err := chat.Decode(data.JSON, &b); err != nil {
		return nil, err
	}
	if b.Model == "" {
		return nil, agentrun.Invalid("model is missing; set it to the name of a Spec, as listed by GET /v1/models")
	}
	r := &Request{Model: b.Model, Stream: b.Stream, IncludeUsage: b.StreamOptions.IncludeUsage}
	r.Positional = true
	r.Metadata = b.Metadata
	if b.Tools != nil {
		r.Tools = []journal.ClientTool{}
	}
	for i, tool := range b.Tools {
		if tool.Type != "function" && r.toolError == nil {
			r.toolError = agentrun.Invalid("tools[%d]: only the type function is supported", i)
		}
		r.AddTool(tool.Function.Name, tool.Function.Description, tool.Function.Parameters)
	}
	for i, message := range b.Messages {
		if err := r.add(message); err != nil {
			return nil, agentrun.Invalid("messages[%d]: %v", i, err)
		}
		r.EndsWithResponse = message.Role == "assistant"
	}
	data.Identify(&r.Request)
	return r, rawjson.EachMember(data.JSON, func(name, value []byte) {
		if !slices.Contains(accepted, string(name)) && !chat.IsEmpty(value) {
			r.settings = append(r.settings, setting{string(name), value})
		}
	})
}

func (r *Request) add(m message) error {
	text, files, err := parseContent(m.Role, m.Content)
	if err != nil {
		return err
	}
	switch m.Role {
	case "system", "developer":
		r.AddInstructions(text)
	case "user":
		r.AddUserMessage("", text, files)
	case "assistant":
		r.Messages = append(r.Messages, chat.Message{Role: model.RoleAssistant, Text: text})
		for _, call := range m.ToolCalls {
			if id, ok := chat.ParseID(call.ID); ok {
				r.Known.Add(id, false)
				r.Messages[len(r.Messages)-1].Run = id.Run
			}
		}
	case "tool":
		r.CountResult()
		id, ok := chat.ParseID(m.ToolCallID)
		// This result is for a call that this server did not make, as in a history from another provider. Add an empty
		// assistant message in its place. Its text is then not imported, and a request that ends with it is rejected
		// instead of being taken to end with the user message before it.
		if !ok {
			r.Messages = append(r.Messages, chat.Message{Role: model.RoleAssistant})
			return nil
		}
		r.Known.Add(id, true)
		r.Replies = append(r.Replies, chat.Reply{Wait: id, Result: text})
	default:
		return agentrun.Invalid("the role %.40q is not supported", m.Role)
	}
	return nil
}

func parseContent(role string, content json.RawMessage) (text string, files []chat.File, err error) {
	texts, parts, err := chat.DecodeContent[part](content)
	for _, p := range parts {
		switch {
		case p.Type == "text":
			texts = append(texts, p.Text)
		case p.Type == "refusal":
		case role == "assistant" && (p.Type == "reasoning" || p.Type == "thinking"): // the client sent the reasoning back
		case p.Type == "image_url":
			files = append(files, chat.File{URL: p.ImageURL.URL})
		case p.Type == "file" && strings.HasPrefix(p.File.Data, "data:"):
			files = append(files, chat.File{Name: p.File.Name, URL: p.File.Data})
		case p.Type == "file":
			files = append(files, chat.File{Name: p.File.Name, Base64: p.File.Data})
		default:
			return "", nil, agentrun.Invalid("content of type %.40q is not supported", p.Type)
		}
	}
	return strings.Join(texts, "\n\n"), files, err
}
