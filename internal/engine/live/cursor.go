package live

import (
	"strings"
	"unicode/utf8"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// The types of the events that are not records.
const (
	TextDelta      journal.Type = "text_delta"
	ReasoningDelta journal.Type = "reasoning_delta"
	TextReset      journal.Type = "text_reset"
	ToolProgress   journal.Type = "tool_progress"
)

// Event is one item of a Run's event stream: a journal record, a delta or reset of the model's text, or a tool's
// progress report. Type indicates which. It has the same fields as psych.Event.
type Event struct {
	Type      journal.Type
	Record    journal.Record
	Turn      int
	Text      string
	Progress  run.Progress
	Reasoning string
}

// cursor is one watcher's position in a Run. It turns records and snapshots into events.
type cursor struct {
	// after is the sequence number of the last record that the watcher received before it reconnected, or 0. The cursor
	// applies the records up to there without emitting events, to rebuild its state.
	after int64
	// seq is the sequence number of the last record that was applied. ownSeq is the same, but ignores user messages,
	// which another process may append while the model is streaming. Streamed text belongs to the position ownSeq.
	seq, ownSeq                     int64
	turn                            int
	responding, suspended, finished bool
	// text and reasoning are the parts of the model's current response that the watcher has received. report is the
	// newest progress report that the cursor has processed; older ones are skipped.
	text, reasoning string
	report          *messages.RunProgress
	// calls holds the IDs of the calls in flight.
	calls  map[string]bool
	events []Event
}

func newCursor(after int64) *cursor { return &cursor{after: after, calls: map[string]bool{}} }

// advance moves the cursor forward and returns the events to deliver. It applies records, which must follow c.seq. From
// the snapshot now, it adds any streamed text and progress reports that the watcher has not received. The result is
// valid until the next call.
func (c *cursor) advance(records []journal.Record, now snapshot) []Event {
	clear(c.events)
	c.events = c.events[:0]
	for _, record := range records {
		c.deliverReports(now.reports)
		c.apply(record)
	}
	c.deliverReports(now.reports)
	// Each record clears the snapshot's text, but a ContextCompacted may be followed by the record of the response that
	// the watcher already has. So a snapshot replaces that response only once the model has streamed another.
	if c.responding && now.seq == c.ownSeq && now.hasStreamed() {
		c.setResponse(wholeRunes(now.reasoning), wholeRunes(now.text))
	}
	return c.events
}

func (c *cursor) emit(event Event) {
	if c.seq >= c.after {
		event.Turn = c.turn
		c.events = append(c.events, event)
	}
}

func (c *cursor) apply(record journal.Record) {
	// Most records end the response that is streaming, but three types do not, and must leave its text alone:
	//
	//   - ModelCallDiscarded only holds the usage of earlier attempts. It is written after a response's text has been
	//     streamed, and before that response is recorded.
	//   - ContextCompacted can be written at the same point. If it means that the response was abandoned instead, the
	//     next snapshot or response resets the text.
	//   - MessageReceived, a user's message, can arrive at any time, and changes nothing until the next turn.
	usageOnly := record.Entry.Type() == journal.TypeModelCallDiscarded
	isMessage := record.Entry.Type() == journal.TypeMessageReceived
	if !usageOnly && !isMessage && record.Entry.Type() != journal.TypeContextCompacted {
		// If this is a ModelCallFinished, bring the delivered text into line with the recorded response. Any other
		// record means that the response was abandoned: response.Text is then "", which retracts the text.
		response, _ := record.Entry.(journal.ModelCallFinished)
		c.setResponse(response.Reasoning, response.Text)
		c.forgetResponse()
	}
	switch entry := record.Entry.(type) {
	case journal.TurnStarted:
		c.turn = entry.Turn
	case journal.ToolCallStarted:
		c.calls[entry.CallID] = true
	case journal.ToolCallFinished:
		delete(c.calls, entry.CallID)
		record.Entry = entry.Rendered() // give it the form that a record from the store has
	case journal.RunFinished:
		c.finished = true
	}
	c.emit(Event{Type: record.Entry.Type(), Record: record})
	c.seq = record.Seq
	if !isMessage {
		c.ownSeq = record.Seq
		c.responding = precedesResponse(record)
		if record.Entry.Type() != journal.TypeCallClaimed { // a claim does not end a suspension
			c.suspended = record.Entry.Type() == journal.TypeSuspended
		}
	}
	if c.seq == c.after && (c.responding || usageOnly) {
		c.forgetResponse()
		c.emit(Event{Type: TextReset}) // the earlier connection may have delivered text
	}
}

// setResponse brings the watcher's copy of the current response up to date. If reasoning and text both extend what was
// delivered, it emits the rest as deltas. Otherwise it emits a reset, followed by the whole of both.
func (c *cursor) setResponse(reasoning, text string) {
	if !strings.HasPrefix(reasoning, c.reasoning) || !strings.HasPrefix(text, c.text) {
		c.forgetResponse()
		c.emit(Event{Type: TextReset})
	}
	if delta := reasoning[len(c.reasoning):]; delta != "" {
		c.emit(Event{Type: ReasoningDelta, Reasoning: delta})
	}
	if delta := text[len(c.text):]; delta != "" {
		c.emit(Event{Type: TextDelta, Text: delta})
	}
	c.reasoning = reasoning
	c.text = text
}

func (c *cursor) forgetResponse() {
	c.reasoning = ""
	c.text = ""
}

func (c *cursor) deliverReports(reports []*messages.RunProgress) {
	for _, report := range reports {
		if report.GetSeq() > c.seq || !isNewer(report, c.report) {
			continue
		}
		c.report = report
		if c.calls[report.GetCallId()] {
			c.emit(Event{Type: ToolProgress, Progress: run.Progress{
				CallID:   report.GetCallId(),
				Tool:     report.GetTool(),
				Progress: report.GetProgress(),
				Total:    report.GetTotal(),
				Message:  report.GetMessage(),
			}})
		}
	}
}

// wholeRunes removes an incomplete UTF-8 character from the end of text. A chunk can end in the middle of a character,
// and JSON encoding would replace those bytes. They are delivered with the next delta instead.
func wholeRunes(text string) string {
	for i := max(len(text)-utf8.UTFMax+1, 0); i < len(text); i++ {
		if !utf8.FullRuneInString(text[i:]) {
			return text[:i]
		}
	}
	return text
}
