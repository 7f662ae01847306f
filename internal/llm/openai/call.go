package openai

import (
	"encoding/json"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
)

// callDelta is one streamed fragment of a tool call.
type callDelta struct {
	Index    lenientString `json:"index"`
	ID       lenientString `json:"id"`
	Function struct {
		Name      lenientString `json:"name"`
		Arguments lenientString `json:"arguments"`
	} `json:"function"`
	Extra json.RawMessage `json:"extra_content"`
}

// call accumulates the deltas of one tool call.
type call struct {
	index, id, name string
	arguments       client.StreamedArguments
	// nesting tracks the arguments' brackets, so that each delta does not require parsing them again.
	nesting rawjson.Nesting
	// extra is the call's extra_content, which holds Gemini's thought signature.
	extra json.RawMessage
}

// calls holds the tool calls of one response.
type calls struct {
	// started lists the calls in order of their first delta.
	started []*call
	// byIndex and byID map an index or ID to the latest call that has it.
	byIndex, byID map[string]*call
}

// add appends a delta to the call that it belongs to, or starts a new call. A delta without an ID, a name or arguments never
// starts one.
func (c *calls) add(d callDelta, meter *client.Meter) {
	name := string(d.Function.Name)
	arguments := string(d.Function.Arguments)
	if name == "" && arguments == "" && d.ID == "" {
		if target := c.find(d); target != nil {
			updateExtra(&target.extra, d.Extra, meter)
		}
		return
	}
	target := c.find(d)
	if target == nil || target.endsBefore(d) {
		target = &call{index: string(d.Index)}
		meter.AddItem(len(target.index))
		c.started = append(c.started, target)
		if target.index != "" {
			remember(&c.byIndex, target.index, target)
		}
	}
	if target.id == "" && d.ID != "" {
		target.id = string(d.ID)
		meter.Grow(len(target.id))
		remember(&c.byID, target.id, target)
	}
	// Servers send a name once, repeat it in every delta, or split it across deltas, as in "look" and "up". So a name that
	// differs from the one so far is appended, but only until the arguments start.
	if name != target.name && target.arguments.Joined() == "" {
		target.name += name
		meter.AddOutput(len(name))
		meter.Grow(len(target.name)) // the whole name, which was just copied
	}
	meter.Grow(len(arguments))
	meter.AddOutput(len(arguments))
	target.arguments.Add(arguments)
	target.nesting.Add([]byte(arguments))
	updateExtra(&target.extra, d.Extra, meter)
}

func remember(calls *map[string]*call, key string, seen *call) {
	if *calls == nil {
		*calls = make(map[string]*call)
	}
	(*calls)[key] = seen
}

// find returns the call that a delta probably continues, or nil. OpenAI identifies a call by its index, but other servers
// send only an ID, or neither. So find uses the index if there is one, then a known ID, and otherwise the last call. A delta
// with an unknown ID and a name continues no call.
func (c *calls) find(d callDelta) *call {
	if d.Index != "" {
		return c.byIndex[string(d.Index)]
	}
	if call := c.byID[string(d.ID)]; call != nil {
		return call
	}
	namesNew := d.ID != "" && d.Function.Name != ""
	if namesNew || len(c.started) == 0 {
		return nil
	}
	return c.started[len(c.started)-1]
}

// endsBefore reports whether the delta d starts a new call instead of continuing c, the call that [calls.find] returned
// for d. Some endpoints give every call index 0, and some omit the index, the ID or both, so only the content can tell
// two calls apart. For example, if c is lookup with the complete arguments {"id":7}, a delta that names lookup and has
// more arguments is a second call.
func (c *call) endsBefore(d callDelta) bool {
	name := string(d.Function.Name)
	id := string(d.ID)
	switch {
	case id != "" && c.id != "" && id != c.id:
		// Some servers give each delta of one call a new ID, so a new ID alone does not end an incomplete call.
		return name != "" || c.isComplete()
	case name == "" || c.name == "":
		return false
	case c.isComplete():
		return name != c.name || strings.TrimSpace(string(d.Function.Arguments)) != ""
	default:
		// The arguments are incomplete. If the delta has an index or an ID, a different name is the next fragment of
		// c's name. Only a delta with neither starts a new call.
		return name != c.name && d.Index == "" && id == ""
	}
}

// isComplete reports whether the arguments so far are a complete JSON object.
func (c *call) isComplete() bool {
	return c.nesting.Closed() && client.IsWholeObject(c.arguments.Joined())
}
