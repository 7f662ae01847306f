package chat

import (
	"encoding/json"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Encoder writes a Run's progress in one protocol. It receives only what the client does not have yet.
type Encoder interface {
	// Start is called before any other output, with the ID of the Run.
	Start(run string)
	// Detail returns how much of each journal record must be read for this encoder. A protocol that does not show tool
	// calls needs only the outline.
	Detail() journal.Detail
	// Live reports whether the client gets text in deltas while the model writes it. Otherwise Text is called once for
	// each model response, after that has been recorded.
	Live() bool
	// Text sends delta to the client, as the next part of the text of a model response.
	Text(response ID, delta string)
	// Reasoning is like Text for the model's reasoning, but gets deltas even if Live is false.
	Reasoning(response ID, delta string)
	// Retract removes the text and reasoning of the current response, because a retried model request replaces them. It
	// reports false if the protocol cannot do that.
	Retract(response ID) bool
	// Call tells the client that the model has called a tool.
	Call(Call)
	// Result reports the outcome of a call that was announced.
	Result(Result)
	// Decided reports that a wait has been decided, possibly by another user. It is called only if the client was sent
	// that wait and has no result for it yet.
	Decided(wait ID, decision journal.Resumed)
	// End is called exactly once, last.
	End(End)
}

// ToolReporter is an [Encoder] whose protocol has no place for the calls that a Run makes, but can show a line of text
// about each.
type ToolReporter interface {
	// ReportTool is called when a call of the Run or of one of its sub-agents starts, if the Spec has show_tools.
	ReportTool(line string)
}

// Call is a tool call.
type Call struct {
	ID   ID
	Name string
	// Arguments is verbatim from the model, and may be invalid JSON.
	Arguments string
	// ForClient is set if the client must execute the call.
	ForClient bool
}

// Result is the outcome of a call.
type Result struct {
	Call   ID
	Text   string
	Failed bool
	// Denial is set if the call failed because an approver denied it.
	Denial *Denial
}

// Denial is an approver's decision against a call.
type Denial struct {
	Wait   ID
	Reason string
}

// End describes why the response to a chat request ends, and holds the Run's results so far. If it has neither Waits
// nor Error, the Run has completed.
type End struct {
	// Waits is set if the Run is suspended.
	Waits []Wait
	// Error is set if the Run failed or was cancelled, or if Unfinished is set.
	Error *journal.Error
	// Unfinished is set if the response has to end although the Run is still running, for example because the server is
	// shutting down.
	Unfinished bool
	Cancelled  bool
	// Incomplete is set if the cancellation has ended a response in the middle of its text.
	Incomplete bool
	// DroppedMessage is set if the request had a new user message, which was ignored because the Run was waiting.
	DroppedMessage bool
	// Output is the result of a Spec that has an output schema.
	Output journal.JSON
	// Files holds the files of a Run that has finished.
	Files []agentrun.File
	// Answers is the text of all model responses without tool calls that the client does not have yet, joined by blank
	// lines. Usually there is one, the final answer. There are several if a message arrived during the Run and the
	// model answered again.
	Answers string
	// Refused is set if the last model response was a refusal, and Truncated if it was cut short, as by the output
	// limit.
	Refused, Truncated bool
	// Usage totals the model responses that are new to the client.
	Usage model.Usage
	// WarningCodes holds the codes of the Run's warnings so far. A client gets no texts, which may quote a server or the Spec.
	WarningCodes []string
}

// Warnings returns the members that describe the Run's warnings in a protocol's "psych" object: their codes, and the
// messages that the client should show to its user.
func (e End) Warnings() Object {
	members := Object{}
	if len(e.WarningCodes) > 0 {
		members["warning_codes"] = e.WarningCodes
	}
	if notices := warning.Notices(e.WarningCodes); notices != nil {
		members["notices"] = notices
	}
	return members
}

// Tokens returns the counts of input tokens, including cached ones, and of output tokens.
func (e End) Tokens() (input, output int64) {
	if e.Usage.Output != nil {
		output = *e.Usage.Output
	}
	return e.Usage.Tokens() - output, output
}

// Object is a JSON object.
type Object = map[string]any

// Events collects server-sent events until they are written.
type Events struct{ buffer []byte }

// Add adds an event whose data is value as JSON.
func (e *Events) Add(value any) {
	data, err := json.Marshal(value)
	if err != nil {
		panic(err) // encoders pass only strings, numbers and validated JSON
	}
	e.buffer = append(append(append(e.buffer, "data: "...), data...), "\n\n"...)
}

// AddText adds an event whose data is prefix, text as a JSON string, and suffix. It is faster than [Events.Add].
func (e *Events) AddText(prefix, text, suffix string) {
	e.buffer = append(append(e.buffer, "data: "...), prefix...)
	e.buffer = append(append(rawjson.AppendQuoted(e.buffer, text), suffix...), "\n\n"...)
}

// AddDone adds the marker that ends a stream of the OpenAI and AI SDK protocols.
func (e *Events) AddDone() { e.buffer = append(e.buffer, "data: [DONE]\n\n"...) }

// Take removes and returns the events. The result is valid until the next event is added.
func (e *Events) Take() []byte {
	const maxReused = 16 << 10
	taken := e.buffer
	e.buffer = e.buffer[:0]
	if cap(taken) > maxReused {
		e.buffer = nil
	}
	return visible.JSON(taken)
}
