package chat

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const (
	// maxValues limits the array elements and object members of a body. Without it, a large body of empty
	// messages would decode to many times its size.
	maxValues = 200_000
	// maxText limits the text of the user's new message, in bytes.
	maxText = 1 << 20
	// maxName limits a thread ID, and a file's name and media type, in bytes.
	maxName  = 256
	maxFiles = 100
)

// Request is a client's request in a form that is independent of its protocol.
type Request struct {
	// Thread is the client's name for the conversation; empty if it has none.
	Thread string
	// Messages holds the user and assistant messages, oldest first.
	Messages []Message
	// Positional is set if the protocol has no message IDs. A user message is then identified within its thread by a
	// digest of its own content and that of all user messages before it.
	Positional bool
	// FullHistory is set if a client without message IDs resends its whole history with every request. The first user
	// message then selects one of several conversations within the thread. That is needed because such clients also
	// send side requests under the same thread ID, for example to generate a title, and those must not become part of
	// the chat. The conversations still count as branches of each other for the calls that they have made.
	FullHistory bool
	// ResumesWaits is set if the protocol has its own way to continue a response after any wait, even after a login. Its
	// users need not send a message to get the answer.
	ResumesWaits bool
	// Key identifies the request, and is the same when the client retries it. It may be empty.
	Key string
	// IsJob is set if Key is the caller's Idempotency-Key. Such a caller is usually a program, which does not repeat its
	// request under another key, and may only poll for the result.
	IsJob bool
	// BodyDigest identifies the whole body of a request that an SDK may retry without a Key, and is otherwise empty.
	// IsRetry is set if the SDK has marked the request as such a retry; see [alignment.checkRetry].
	BodyDigest string
	IsRetry    bool
	// Regenerate requests a new response to the last user message.
	Regenerate bool
	// Instructions holds the system messages. If the request returns tool results to a Run, Instructions and Tools each
	// replace the Run's value, unless they are nil. For example, "tools": [] removes the tools, and a body without that
	// field keeps them.
	Instructions []string
	Tools        []journal.ClientTool
	// Metadata is that of the Run which the request starts, if any. A Run that the request continues keeps its own.
	Metadata map[string]string
	// hasMetadataHeader means that the request has the header Psych-Metadata, even an empty one.
	hasMetadataHeader bool
	// Replies holds the client's responses to waits. Those that were applied earlier are ignored.
	Replies []Reply
	// Earlier holds the replies that come before the last user message, and so belong to an earlier Run. Replies holds
	// only those after it.
	Earlier []Reply
	// Known describes how much of the response to the last user message the client already has. It is derived from the
	// assistant messages that follow that user message in the request.
	Known Known
	// Ignored holds the sorted names of the fields that have no effect; see [Request.Ignore].
	Ignored []string
	// abridged is [Body.Abridged].
	abridged bool
}

// Message is a message of the user or the assistant.
type Message struct {
	ID    string
	Role  model.Role
	Text  string
	Files []File
	// Results counts the tool results that belong to the message.
	Results int
	// Run is the ID of the Run that produced an assistant message, as far as the client's copy shows it, for example in
	// the message's ID. It may be empty.
	Run string
	// Unread is set by [Service.History] for a user's message that no model has read.
	Unread bool
	// context is the number of bytes at the start of Text that are left out of the message's digest, because the client
	// changes them between requests; see [Request.markContext].
	context int
	// original is nil unless [ReadBody] has omitted the contents of Files.
	original *original
}

// File is an attachment. It is decoded only if its message starts a Run.
type File struct {
	Name, MediaType string
	// URL or Base64 holds the content. URL must be a data URL, or a link from [Service.History].
	URL, Base64 string
}

// Known is the part of a Run's output that the client has already received.
type Known struct {
	Run string
	// Turn is the latest turn from which the client has received any output. The client is assumed to have all output
	// of earlier turns.
	Turn int
	// Partial is set if the client has no calls of Turn, only the text in Text. Its stream may have broken off, so that
	// text may be incomplete.
	Partial bool
	Text    string
	// Announced holds the calls and waits that the client has, and Finished those for which it has a result.
	Announced, Finished map[ID]bool
	// Implied is set if the request has a reply to one of the Run's waits, but not the Run's messages. Run and Turn
	// then come from the wait's ID. The client is assumed to have every call of Turn, although Announced does not list
	// them. The exception is a queued call that had neither started nor been held when the Run suspended.
	Implied bool
	// NoticeSeq is the Run's last record if the client has the [Notice] of its current waits, and otherwise 0.
	NoticeSeq int64
}

// Add records that the client has a call or wait, and whether it has the result.
func (k *Known) Add(id ID, finished bool) {
	k.advance(id)
	k.Announced[id] = true
	if finished {
		k.Finished[id] = true
	}
	if id.Turn == k.Turn {
		k.Partial = false
		k.Text = ""
	}
}

// AddText records that the client has some or all of a response's text. Call it before adding the response's calls.
func (k *Known) AddText(id ID, text string) {
	if k.advance(id) {
		k.Partial = true
		k.Text = text
	}
}

// advance raises k.Turn to id.Turn if that is later, and reports whether it did. If id belongs to a Run other than
// k.Run, advance first resets k to describe that Run.
func (k *Known) advance(id ID) bool {
	if k.Run != id.Run || k.Announced == nil {
		*k = Known{Run: id.Run, Announced: map[ID]bool{}, Finished: map[ID]bool{}}
	}
	later := id.Turn > k.Turn
	k.Turn = max(k.Turn, id.Turn)
	return later
}

// AddUserMessage appends a user message to r.Messages. The output and the replies that were parsed so far then belong
// to an earlier Run, so it resets r.Known and moves r.Replies to r.Earlier.
func (r *Request) AddUserMessage(id, text string, files []File) {
	r.Messages = append(r.Messages, Message{ID: id, Role: model.RoleUser, Text: text, Files: files})
	r.Known = Known{}
	r.Earlier = append(r.Earlier, r.Replies...)
	r.Replies = nil
}

// CountResult records that a tool result follows the latest message.
func (r *Request) CountResult() {
	if len(r.Messages) > 0 {
		r.Messages[len(r.Messages)-1].Results++
	}
}

// markContext excludes the start of each message, up to and including the last occurrence of end, from the digest that
// identifies the message; see [agentrun.TypedFrom]. The model still reads the whole text.
//
// Some clients put changing context in front of a user's message. For example, Open WebUI sends "<context>…</context>
// Refund it." with different passages each time, and in later requests only "Refund it." With end set to "</context>",
// these count as the same message.
func (r *Request) markContext(end string) {
	for i, m := range r.Messages {
		r.Messages[i].context = agentrun.TypedFrom(m.Text, end)
	}
}

// AddInstructions appends a system message, unless it is blank.
func (r *Request) AddInstructions(text string) {
	if strings.TrimSpace(text) != "" {
		r.Instructions = append(r.Instructions, text)
	}
}

// AddTool appends a tool that runs in the client.
func (r *Request) AddTool(name, description string, schema json.RawMessage) {
	if IsEmpty(schema) {
		schema = json.RawMessage(`{"type":"object"}`)
	}
	r.Tools = append(r.Tools, journal.ClientTool{Name: name, Description: description, InputSchema: schema})
}

// Decode decodes a request body, ignoring unknown fields.
func Decode(body []byte, into any) error {
	if len(body) > maxValues && countCommas(body) > maxValues {
		return agentrun.Invalid("the body has more than %d JSON values; send fewer messages", maxValues)
	}
	err := json.Unmarshal(body, into)
	if mismatch, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && mismatch.Field != "" {
		return agentrun.Invalid("%s must not be a JSON %s", mismatch.Field, mismatch.Value)
	}
	if err != nil {
		return agentrun.Invalid("the body cannot be read: %v", err)
	}
	return nil
}

// countCommas counts the commas of a JSON text that are outside its strings.
func countCommas(text []byte) (commas int) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ',' && !quoted:
			commas++
		}
	}
	return commas
}

// IsEmpty reports whether a JSON value is absent, null, or an empty string, array or object.
func IsEmpty(value []byte) bool {
	if rawjson.Absent(value) || string(value) == `""` {
		return true
	}
	isContainer := value[0] == '{' || value[0] == '['
	return isContainer && strings.TrimSpace(string(value[1:len(value)-1])) == ""
}

// Join returns text and next separated by a blank line. If one is empty, it returns the other.
func Join(text, next string) string {
	if text == "" || next == "" {
		return text + next
	}
	return text + "\n\n" + next
}

// DecodeContent decodes a message's content, which is a string or an array of parts of the type P.
func DecodeContent[P any](raw json.RawMessage) (texts []string, parts []P, err error) {
	if text, ok := rawjson.String(raw); ok || rawjson.Absent(raw) {
		return []string{text}, nil, nil
	}
	if json.Unmarshal(raw, &parts) != nil {
		return nil, nil, agentrun.Invalid("content must be a string or an array of parts")
	}
	return nil, parts, nil
}
