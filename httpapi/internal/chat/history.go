package chat

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Format holds the functions that render a stored thread in one protocol, so that a client can load it as if it had
// received it live.
type Format struct {
	// Message renders a message that is not the output of a Run. Its files have a URL.
	Message func(Message) any
	// Response returns a new encoder for the output of one Run, and a function to call after [Encoder.End], which
	// returns that output as the protocol's messages.
	Response func() (Encoder, func() []any)
	// Restore predicts what the protocol's parser will make of a file if the client sends the rendered message back
	// unchanged. That is needed to tell later whether the user has edited the message.
	Restore func(File) File
	// Interrupts renders the waits of a suspended Run for [History.Interrupts]. It returns nil in a protocol that puts
	// waits in the assistant's message instead.
	Interrupts func([]Wait) []Object
}

// History holds what a client needs besides the messages when it loads a thread: the conversation's ID, and any Run
// that is still running or waiting.
type History struct {
	// Conversation is the ID of the stored conversation. It is empty if the thread has no messages.
	Conversation string `json:"conversation,omitempty"`
	// Running is the Run whose response is in progress, if any. The messages do not include that response.
	Running    string   `json:"running,omitempty"`
	Interrupts []Object `json:"interrupts,omitzero"`
}

// History loads a thread for a client. It calls emit with each message, oldest first. If messages were edited or
// regenerated, it includes only the current branch, which the next message would continue. It holds one Run in memory
// at a time.
func (s Service) History(ctx context.Context, thread string, format Format, emit func(any) error) (History, error) {
	id, err := s.ConversationOf(ctx, thread)
	if err != nil {
		return History{}, err
	}
	if newest, err := s.Newest(ctx, id); newest == nil {
		return History{Interrupts: format.Interrupts(nil)}, err
	}
	return s.HistoryOf(ctx, id, format, emit)
}

// HistoryOf is like [Service.History] for the ID of an existing conversation. It does not check access, and does not
// use the service's Spec.
func (s Service) HistoryOf(ctx context.Context, id string, format Format, emit func(any) error) (History, error) {
	line, err := s.Runs().Line(ctx, id)
	if err != nil {
		return History{}, err
	}
	r := &replay{
		Service: s,
		History: History{Conversation: id, Interrupts: format.Interrupts(nil)},
		format:  format,
		emit:    emit,
		inline:  agentrun.MaxInline,
		reader:  readerSearch{runs: s.Runs(), line: line},
	}
	ctx = runlog.WithReadAhead(ctx, line)
	for i, run := range line {
		if err := r.addRun(ctx, run, i); err != nil && !errors.Is(err, runlog.ErrUnknownRun) { // it may have been deleted since
			return History{}, runstore.Failure(err)
		}
	}
	// addRun has refunded its memory, but the result still holds the waits, and the caller is about to encode them.
	if err := membudget.Charge(ctx, r.interruptBytes*membudget.Copies); err != nil {
		return History{}, runstore.Failure(err)
	}
	return r.History, nil
}

// replay is the state of one call of [Service.History].
type replay struct {
	Service
	History

	format Format
	emit   func(any) error
	// inline is the remaining budget, in bytes, for attachments that are included as data URLs. Attachments that exceed
	// it get a link.
	inline int
	// interruptBytes is the approximate size of [History.Interrupts].
	interruptBytes int64
	reader         readerSearch
}

// addRun emits the messages of the Run at a position of the conversation's line.
func (r *replay) addRun(ctx context.Context, run string, position int) error {
	defer membudget.Mark(ctx)()
	var first journal.Record
	summary, err := r.Runs().Retain(ctx, run, func(record journal.Record) {
		if record.Seq == 1 {
			first = record
		}
	})
	if err != nil {
		return err
	}
	hasUnread, err := r.reader.leavesUnread(ctx, summary, position)
	if err != nil {
		return err
	}
	encoder, response := r.format.Response()
	encoder.Start(run)
	t := newTranslator(run, Known{}, encoder)
	// The user's messages are emitted as they are read. But the encoder holds the responses and results until the Run's
	// last record, so their memory must stay charged after each page of records.
	var held int64
	err = r.Runs().FoldOwn(ctx, summary, first, func() int64 { return held }, func(record journal.Record) error {
		if err := r.addInput(ctx, record, hasUnread && record.Seq > summary.ReadTo()); err != nil {
			return err
		}
		t.apply(live.Event{Type: record.Entry.Type(), Record: record})
		switch record.Entry.(type) {
		case journal.ModelCallFinished, journal.ToolCallFinished:
			held += runlog.Size(record)
		}
		return nil
	})
	if err != nil {
		return err
	}
	switch waits := r.waitsOf(summary); {
	case summary.Finished != nil:
		t.end.Files = r.Files(ctx, summary, 0)
	case summary.Resting && len(waits) > 0:
		t.suspend(waits)
		r.Interrupts = r.format.Interrupts(waits)
		r.interruptBytes = End{Waits: waits}.size()
	default:
		r.Running = cmp.Or(r.Running, run)
		return nil
	}
	encoder.End(t.end)
	for _, message := range response() {
		if err := r.emit(message); err != nil {
			return err
		}
	}
	return nil
}

// addInput emits the user messages in a record: a Run's input, preceded by any imported messages, or a message that
// arrived during the Run. It ignores other records.
func (r *replay) addInput(ctx context.Context, record journal.Record, unread bool) error {
	id := fmt.Sprintf("%s-m%d", record.RunID, record.Seq)
	switch entry := record.Entry.(type) {
	case journal.MessageReceived:
		return r.addUserMessage(ctx, record.RunID, Message{ID: id, Text: entry.Input, Unread: unread}, entry.Attachments, nil)
	case journal.RunStarted:
		if entry.Retries != "" { // the Run that it retries has the message
			return nil
		}
		if entry.Imported > 0 {
			if err := r.addImported(ctx, record.RunID, entry.Imported); err != nil {
				return err
			}
		}
		return r.addUserMessage(ctx, record.RunID, Message{ID: id, Text: entry.Input, Unread: unread}, entry.Attachments, entry.Metadata)
	default:
		return nil
	}
}

func (r *replay) addImported(ctx context.Context, run string, count int) error {
	messages, err := r.Runs().Imported(ctx, run, count)
	if err != nil {
		return err
	}
	for i, imported := range messages {
		if err := r.emit(r.format.Message(Message{ID: fmt.Sprintf("%s-i%d", run, i+1), Role: imported.Role, Text: imported.Text})); err != nil {
			return err
		}
	}
	return nil
}

func (r *replay) addUserMessage(ctx context.Context, run string, m Message, attachments []model.Part, labels map[string]string) error {
	m.Role = model.RoleUser
	if m.Text == agentrun.FilesOnly && len(attachments) > 0 {
		m.Text = ""
	}
	returned := Message{Text: m.Text}
	for _, part := range attachments {
		if part.Digest == "" {
			continue
		}
		file := File{Name: part.Name, MediaType: part.MediaType, URL: r.Origin + "/v1/runs/" + run + "/parts/" + part.Digest}
		// Prefer a data URL to the link. A browser sends no bearer token when it loads an image.
		if r.inline > 0 {
			if data, err := r.Runs().AttachmentData(ctx, run, part); err == nil && len(data) <= r.inline {
				r.inline -= len(data)
				file.URL = "data:" + agentrun.InertType(part.MediaType) + ";base64," + base64.StdEncoding.EncodeToString(data)
			}
		}
		m.Files = append(m.Files, file)
		returned.Files = append(returned.Files, r.format.Restore(file))
	}
	if labels[labelMessage] != "" {
		m.ID = strings.Join([]string{restoredPrefix, labels[labelMessage], labels[labelContent], returned.digest()}, "-")
	}
	return r.emit(r.format.Message(m))
}

// storedAs parses the ID that [Service.History] gives a message which no chat client has sent. kind is 'm' for RUN-mSEQ, 'i'
// for the imported message RUN-iN, and 0 for any other ID.
func (m Message) storedAs() (kind byte, number int) {
	run, position, _ := strings.Cut(m.ID, "-")
	if !IsRunID(run) || position == "" {
		return 0, 0
	}
	number, err := strconv.Atoi(position[1:])
	if err != nil {
		return 0, 0
	}
	return position[0], number
}

// restoredPrefix starts the ID of a user message from [Service.History].
const restoredPrefix = "psych"

// restoredID returns the three digests in the ID of a message that [Service.History] has served, or nil for any other
// ID.
//
// A Run stores only digests of the client's original message ID and content, so History cannot return the original ID.
// Yet when the client sends the message back, it must map to the same Run. So History gives it the ID
// psych-MESSAGE-CONTENT-SERVED. MESSAGE and CONTENT are the Run's values of labelMessage and labelContent. SERVED is
// the digest of the content as History served it: if the content no longer matches that, the user has edited it.
func (m Message) restoredID() []string {
	if parts := strings.SplitN(m.ID, "-", 4); len(parts) == 4 && parts[0] == restoredPrefix && isDigest(parts[1]) && isDigest(parts[2]) {
		return parts[1:]
	}
	return nil
}

// label returns the digest that identifies the message in a Run's metadata, under the key labelMessage. Normally that
// is the digest of the message's ID. For a message from [Service.History], it is the original digest, which the ID
// contains; see [Message.restoredID].
func (m Message) label() string {
	if parts := m.restoredID(); parts != nil {
		return parts[0]
	}
	return digest(m.ID)
}

// contentLabel returns the digest of the message's text and files that is stored in a Run's metadata, under the key
// labelContent. For an unedited message from [Service.History], it is the original digest.
func (m Message) contentLabel() string {
	if parts := m.restoredID(); parts != nil && parts[2] == m.wholeDigest() {
		return parts[1]
	}
	return m.digest()
}

func isDigest(text string) bool {
	return len(text) == 32 && strings.Trim(text, "0123456789abcdef") == ""
}

// RunOf checks a Run ID that a client has supplied. It returns run if that Run belongs to the caller's thread, and
// otherwise "".
func (s Service) RunOf(ctx context.Context, thread, run string) (string, error) {
	if !IsRunID(run) {
		return "", nil
	}
	a, err := s.align(ctx, &Request{Thread: thread})
	if err != nil {
		return "", err
	}
	found, err := a.find(ctx, run)
	if found == nil {
		return "", err
	}
	return run, nil
}
