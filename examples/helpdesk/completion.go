package main

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"
)

// request is the part of a Chat Completions request that the scripted model reads.
type request struct {
	Messages []message  `json:"messages"`
	Tools    []toolCall `json:"tools"`
}

type message struct {
	Role      string     `json:"role"`
	Content   string     `json:"content"`
	ToolCalls []toolCall `json:"tool_calls,omitempty"`
	CallID    string     `json:"tool_call_id,omitempty"`
}

// toolCall is a call, or the definition of a tool, which has its name in the same field.
type toolCall struct {
	ID       string `json:"id"`
	Type     string `json:"type"`
	Function struct {
		Name      string `json:"name"`
		Arguments string `json:"arguments"`
	} `json:"function"`
}

// serveCompletion implements as much of OpenAI's Chat Completions API as the runtime needs.
func serveCompletion(w http.ResponseWriter, r *http.Request) {
	var in request
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 8<<20)).Decode(&in); err != nil {
		http.Error(w, "the scripted model reads only text messages: "+err.Error(), http.StatusBadRequest)
		return
	}
	response := respond(read(in))
	reason := "stop"
	if len(response.ToolCalls) > 0 {
		reason = "tool_calls"
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"choices": []any{map[string]any{"message": response, "finish_reason": reason}}})
}

func say(text string) message { return message{Role: "assistant", Content: text} }

func call(tool string, arguments any) message {
	encoded, _ := json.Marshal(arguments) // they are strings and numbers
	call := toolCall{ID: "call_" + rand.Text(), Type: "function"}
	call.Function.Name = tool
	call.Function.Arguments = string(encoded)
	return message{Role: "assistant", ToolCalls: []toolCall{call}}
}

// conversation is all that the scripted model knows. It has no clock and no access to the tickets or to any file.
type conversation struct {
	system string
	tools  []string
	// input is the user's latest message. Its context gives today and user, which are otherwise zero.
	input string
	today time.Time
	user  string
	// memory is the text of /memory/MEMORY.md.
	memory string
	// skills holds the instructions of the loaded skills, by name.
	skills map[string]string
	// results holds the result of each tool that was called since the user's latest message.
	results map[string]string
}

var (
	contextElement = regexp.MustCompile(`(?s)^(.*)\n\n<context[^>]*>\n([^\n]*)\n</context>`)
	memoryElement  = regexp.MustCompile(`(?s)^<memory[^>]*>\n(.*)\n</memory>`)
	skillElement   = regexp.MustCompile(`(?s)^<skill_content name="([^"]*)">(.*)</skill_content>`)
)

func read(in request) *conversation {
	c := &conversation{skills: map[string]string{}, results: map[string]string{}}
	for _, tool := range in.Tools {
		c.tools = append(c.tools, tool.Function.Name)
	}
	calls := map[string]toolCall{}
	for _, message := range in.Messages {
		switch message.Role {
		case "system":
			c.system = message.Content
		case "user":
			c.readUserMessage(message.Content)
		case "assistant":
			for _, made := range message.ToolCalls {
				calls[made.ID] = made
			}
		case "tool":
			c.readResult(calls[message.CallID], message.Content)
		}
	}
	return c
}

func (c *conversation) readUserMessage(text string) {
	if found := memoryElement.FindStringSubmatch(text); found != nil {
		c.memory = found[1]
		return
	}
	var context struct{ Date, User string }
	if found := contextElement.FindStringSubmatch(text); found != nil && json.Unmarshal([]byte(found[2]), &context) == nil {
		text = found[1]
	}
	c.input = text
	c.user = context.User
	c.today, _ = time.Parse(time.DateOnly, context.Date)
	clear(c.results)
}

func (c *conversation) readResult(made toolCall, result string) {
	// Chat Completions has no flag for errors, so a failed call's result starts with this line. The script quotes only the reason.
	result = strings.TrimPrefix(result, "Error:\n")
	c.results[made.Function.Name] = result
	if found := skillElement.FindStringSubmatch(result); found != nil {
		c.skills[found[1]] = found[2]
	}
	// The runtime does not show a conversation the memory that it wrote itself.
	var written file
	if json.Unmarshal([]byte(made.Function.Arguments), &written) == nil && written.Path == memoryPath && saved(result) {
		c.memory = written.Content
	}
}

func (c *conversation) has(tool string) bool { return slices.Contains(c.tools, tool) }

// mustLoad reports whether the system prompt lists a skill that the model has not tried to load.
func (c *conversation) mustLoad(skill string) bool {
	return strings.Contains(c.system, "\n- "+skill+": ") && c.skills[skill] == "" && c.results["load_skill"] == ""
}

// saved reports whether a result of write_file confirms the write.
func saved(result string) bool { return strings.HasPrefix(result, "Wrote ") }
