package agui

import (
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// maxTranscript limits the size of a transcript, in bytes. A transcript stays in memory for as long as its response
// streams, and is not charged to the memory budget.
const maxTranscript = 512 << 10

// The roles of the messages that a response streams.
const (
	roleAssistant = "assistant"
	roleReasoning = "reasoning"
)

// transcript is a copy of the messages that the client has: those of its request, plus those that the response has
// streamed. [encoder.Retract] needs it, because the only way to remove text from the client is to send it a complete
// new list of messages.
type transcript struct {
	entries []*entry
	// limit is usually maxTranscript.
	size, limit int
	// dropped is set once the messages have exceeded the limit. entries is then nil.
	dropped bool
}

// entry is one message of a transcript. A message that is unchanged from the request is kept in raw. For one that the
// stream has created or extended, raw is nil, added holds the message and text holds its content.
type entry struct {
	raw   json.RawMessage
	added message
	text  []byte
}

func newTranscript(messages []json.RawMessage) *transcript {
	const overhead = 200 // the approximate size of an entry
	t := &transcript{limit: maxTranscript}
	for _, raw := range messages {
		if !t.grow(len(raw) + overhead) {
			break
		}
		t.entries = append(t.entries, &entry{raw: raw})
	}
	return t
}

// grow adds bytes to the transcript's size. If that exceeds the limit, it drops all entries. It returns false if the
// transcript has been dropped, now or earlier.
func (t *transcript) grow(bytes int) bool {
	t.size += bytes
	if t.size > t.limit {
		t.entries = nil
		t.dropped = true
	}
	return !t.dropped
}

func (e *entry) id() string {
	if e.raw == nil {
		return e.added.ID
	}
	return rawjson.Text(e.raw, "id")
}

// hasEarlier reports whether the client has the message with the given ID from an earlier stream.
func (t *transcript) hasEarlier(id string) bool {
	return slices.ContainsFunc(t.entries, func(e *entry) bool { return e.raw != nil && e.id() == id })
}

// message returns the message with the given ID, which it creates with the given role if necessary.
func (t *transcript) message(id, role string) *entry {
	for _, e := range slices.Backward(t.entries) {
		if e.id() != id {
			continue
		}
		if e.raw != nil { // the client has a part of the response from an earlier stream
			_ = json.Unmarshal(e.raw, &e.added) // Parse has decoded it before
			e.raw = nil
			e.text = []byte(rawjson.Text(e.added.Content))
		}
		return e
	}
	t.entries = append(t.entries, &entry{added: message{ID: id, Role: role}})
	return t.entries[len(t.entries)-1]
}

// addText appends a delta to a response's message. Unlike the other methods, it never drops the transcript, because a
// response that has started to stream must stay retractable. The size can therefore exceed the limit, but only by the
// model's maximum output.
func (t *transcript) addText(id, role, delta string) {
	t.size += len(delta)
	if !t.dropped {
		e := t.message(id, role)
		e.text = append(e.text, delta...)
	}
}

func (t *transcript) addCall(call chat.Call) {
	if t.grow(len(call.Arguments)) {
		e := t.message(call.ID.Response().String(), roleAssistant)
		e.added.ToolCalls = append(e.added.ToolCalls, toolCall{call.ID.String(), "function", function{call.Name, call.Arguments}})
	}
}

func (t *transcript) addResult(result chat.Result) {
	if t.grow(len(result.Text)) {
		t.entries = append(t.entries, &entry{added: message{ID: resultID(result.Call), Role: "tool", ToolCallID: result.Call.String()}, text: []byte(result.Text)})
	}
}

// remove deletes a response's message, and empties that of its reasoning. A client keeps its own reasoning messages if a
// snapshot has none, so deleting the only one would have no effect.
func (t *transcript) remove(response chat.ID) {
	for _, e := range t.entries {
		if e.id() == reasoningID(response) {
			*e = entry{added: message{ID: reasoningID(response), Role: roleReasoning}}
		}
	}
	id := response.String()
	t.entries = slices.DeleteFunc(t.entries, func(e *entry) bool { return e.id() == id })
}

func (t *transcript) messages() []any {
	messages := make([]any, len(t.entries))
	for i, e := range t.entries {
		messages[i] = e.raw
		if e.raw == nil {
			m := e.added
			if len(e.text) > 0 || m.Role != roleAssistant {
				m.Content = rawjson.AppendQuoted(nil, string(e.text))
			}
			messages[i] = m
		}
	}
	return messages
}
