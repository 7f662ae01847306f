package models_test

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// simulatedCall is the part of a Run's journal that concerns one tool call.
type simulatedCall struct {
	arguments
	// server is the part of the public name before "__", or "", and tool is the rest.
	server, tool            string
	requestedAt, finishedAt time.Time
	outcomes                []journal.ToolCallFinished
	// parent is the call whose program made this call, or nil.
	parent *simulatedCall
	// stopped means that a message or a limit ended the call's Run.
	stopped bool
	// stale means that a message or a denial has kept the call from being sent.
	stale bool
}

// describe sets a call's tool and arguments from the name and JSON with which it was made.
func (c *simulatedCall) describe(name, raw string) {
	if parsed := gjson.Parse(raw); name == narrow.CallTool {
		name, raw = parsed.Get("server").Str+"__"+parsed.Get("tool").Str, parsed.Get("arguments").Raw
	}
	if c.tool = name; strings.Contains(name, "__") {
		c.server, c.tool, _ = strings.Cut(name, "__")
	}
	c.arguments = argumentsOf([]byte(raw))
}

// argumentsOf also reads the caller and ID in a task or a question.
func argumentsOf(raw []byte) (args arguments) {
	var text struct{ Task, Question string }
	_, _ = json.Unmarshal(raw, &args), json.Unmarshal(raw, &text)
	if task := text.Task + text.Question; task != "" {
		return taskArguments(task)
	}
	return args
}

func taskArguments(task string) (args arguments) {
	if match := taskPattern.FindStringSubmatch(task); match != nil {
		args.Caller, args.ID = match[1], match[2]
	}
	return args
}

// callsOf groups a Run's records by call. An outcome without a request has an empty tool.
func callsOf(records []journal.Record) (all []*simulatedCall) {
	latest := map[string]*simulatedCall{}
	add := func(id string, at time.Time) *simulatedCall {
		latest[id] = &simulatedCall{requestedAt: at}
		all = append(all, latest[id])
		return latest[id]
	}
	// A program's call has no request. It first appears when it starts, waits or is refused.
	find := func(record journal.Record, id, parentID, name string, raw []byte) *simulatedCall {
		c := latest[id]
		if c == nil {
			c = add(id, record.At)
		}
		if parent := latest[parentID]; parent != nil && c.ID == "" {
			c.parent, c.requestedAt = parent, parent.requestedAt
			c.describe(name, string(raw))
		}
		return c
	}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ModelCallFinished:
			for _, requested := range entry.ToolCalls {
				add(requested.CallID, record.At).describe(requested.Name, requested.Arguments)
			}
		case journal.ToolCallStarted:
			find(record, entry.CallID, entry.ParentCallID, entry.Name, entry.Arguments)
		case journal.Suspended:
			if entry.ParentCallID != "" && entry.Origin.RunID == "" {
				find(record, entry.CallID, entry.ParentCallID, entry.Name, entry.Arguments)
			}
		case journal.ToolCallFinished:
			c := find(record, entry.CallID, entry.ParentCallID, entry.Name, entry.Arguments)
			c.outcomes, c.finishedAt = append(c.outcomes, entry), record.At
		}
	}
	return all
}
