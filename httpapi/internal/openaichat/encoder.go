package openaichat

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
)

// Encoder implements [chat.Encoder]. The protocol has no place for the calls that the Run makes itself, so the
// client sees only text, reasoning and the calls that it must execute.
type Encoder struct {
	// Events receives the chunks of a streamed completion. If it is nil, call [Encoder.Completion] at the end.
	Events       *chat.Events
	Model        string
	IncludeUsage bool
	// Structured is set if the Spec has an output schema. The content is then the validated output alone.
	Structured bool
	// Appended is set if the client already shows text to which this stream's text is appended. The next response then
	// starts with a blank line. The encoder also sets it after its own first text.
	Appended bool
	// MayRegenerate is the result of [chat.Request.MayRegenerate].
	MayRegenerate bool

	run     string
	created int64
	// deltaPrefix is the start of each chunk that holds text, and reasoningPrefix that of one with reasoning_content.
	deltaPrefix, reasoningPrefix string
	// reasoning collects the reasoning_content of a completion that is not streamed. section is the response whose
	// reasoning came last, or zero after the line of a tool call, and sectionStart is its offset in reasoning.
	reasoning    []byte
	section      chat.ID
	sectionStart int
	// separator goes before the next section of reasoning_content. It is empty before the first.
	separator string
	// response is the latest model response of which text was streamed. If text is not streamed, text holds that of the
	// latest response instead, and End sends it.
	response   chat.ID
	text       string
	completion chat.Object
	// forbidsRetry is set if the client must not repeat the request by itself after an error.
	forbidsRetry bool
}

// Start implements [chat.Encoder].
func (e *Encoder) Start(run string) {
	e.run = run
	e.created = time.Now().Unix()
	if e.Events != nil {
		head, _ := json.Marshal(e.head()) // it has only strings and numbers
		e.deltaPrefix = string(head[:len(head)-1]) + `,"choices":[{"index":0,"finish_reason":null,"delta":{`
		e.Events.AddText(e.deltaPrefix+`"role":"assistant","content":`, "", "}}]}")
		e.reasoningPrefix = e.deltaPrefix + `"reasoning_content":`
		e.deltaPrefix += `"content":`
	}
}

func (e *Encoder) head() chat.Object {
	kind := "chat.completion"
	if e.Events != nil {
		kind += ".chunk"
	}
	return chat.Object{"id": "chatcmpl-" + e.run, "object": kind, "created": e.created, "model": e.Model}
}

// Detail implements [chat.Encoder].
func (*Encoder) Detail() journal.Detail { return journal.DetailOutline }

// Live implements [chat.Encoder].
func (e *Encoder) Live() bool { return e.Events != nil && !e.Structured }

// Text implements [chat.Encoder].
func (e *Encoder) Text(response chat.ID, delta string) {
	if !e.Live() {
		e.text = delta
		return
	}
	if e.response != response && e.Appended {
		delta = "\n\n" + delta
	}
	e.response = response
	e.Appended = true
	e.Events.AddText(e.deltaPrefix, delta, "}}]}")
}

// Reasoning implements [chat.Encoder].
func (e *Encoder) Reasoning(response chat.ID, delta string) {
	if e.section != response {
		e.section = response
		e.sectionStart = len(e.reasoning)
		delta = e.separator + delta
	}
	e.addReasoning(delta)
	e.separator = "\n\n"
}

// ReportTool implements [chat.ToolReporter].
func (e *Encoder) ReportTool(line string) {
	e.section = chat.ID{}
	e.addReasoning(e.separator + line + "\n")
	e.separator = "\n"
}

// ReportOutage implements [chat.OutageReporter]. The content is the agent's answer, so the line goes to
// reasoning_content. Open WebUI collapses that, but shows a chunk's "event" as a status above the response.
func (e *Encoder) ReportOutage(outage chat.Outage) {
	if e.Events == nil {
		return
	}
	e.addStatus(chat.Object{"description": outage.Message, "done": outage.Over, "hidden": outage.Over})
	if !outage.Over {
		e.ReportTool(outage.Message)
	}
}

// reportNotice shows the user a message about a warning in the same places as an outage. Its status remains visible.
func (e *Encoder) reportNotice(notice string) {
	if e.Events != nil {
		e.addStatus(chat.Object{"description": notice, "done": true, "hidden": false})
	}
	e.ReportTool(notice)
}

func (e *Encoder) addStatus(status chat.Object) {
	chunk := e.head()
	chunk["choices"] = []chat.Object{{"index": 0, "finish_reason": nil, "delta": chat.Object{}}}
	chunk["event"] = chat.Object{"type": "status", "data": status}
	e.Events.Add(chunk)
}

func (e *Encoder) addReasoning(text string) {
	if e.Events == nil {
		e.reasoning = append(e.reasoning, text...)
		return
	}
	e.Events.AddText(e.reasoningPrefix, text, "}}]}")
}

// Retract implements [chat.Encoder]. A stream cannot remove anything. A completion that is not streamed gets only the
// text of complete responses, so only reasoning has to be removed from it.
func (e *Encoder) Retract(response chat.ID) bool {
	if e.Events != nil {
		return false
	}
	if e.section == response {
		e.reasoning = e.reasoning[:e.sectionStart]
		e.section = chat.ID{}
	}
	return true
}

// Call implements [chat.Encoder].
func (*Encoder) Call(chat.Call) {}

// Result implements [chat.Encoder].
func (*Encoder) Result(chat.Result) {}

// Decided implements [chat.Encoder].
func (*Encoder) Decided(chat.ID, journal.Resumed) {}

// End implements [chat.Encoder].
func (e *Encoder) End(end chat.End) {
	if end.Error != nil {
		if e.Events != nil {
			e.addError(end)
		}
		return
	}
	for _, notice := range warning.Notices(end.WarningCodes) {
		e.reportNotice(notice)
	}
	calls := clientCalls(end.Waits)
	content := e.lastContent(end, len(calls) > 0)
	message := chat.Object{"role": "assistant", "content": content, "refusal": nil}
	if reasoning := strings.TrimSpace(string(e.reasoning)); reasoning != "" {
		message["reasoning_content"] = reasoning
	}
	last := e.head()
	if len(calls) > 0 {
		message["tool_calls"] = calls
	}
	if len(end.Waits)+len(end.Files)+len(end.WarningCodes) > 0 {
		last["psych"] = e.details(end)
	}
	input, output := end.Tokens()
	usage := chat.Object{"prompt_tokens": input, "completion_tokens": output, "total_tokens": input + output}
	choice := chat.Object{"index": 0, "finish_reason": finishReason(end, len(calls) > 0), "logprobs": nil}
	last["choices"] = []chat.Object{choice}
	if e.Events == nil {
		choice["message"] = message
		last["usage"] = usage
		e.completion = last
		return
	}
	if content != "" {
		if e.Appended {
			content = "\n\n" + content
		}
		e.Events.AddText(e.deltaPrefix, content, "}}]}")
	}
	for i, call := range calls {
		call["index"] = i
		chunk := e.head()
		chunk["choices"] = []chat.Object{{"index": 0, "finish_reason": nil, "delta": chat.Object{"tool_calls": calls[i : i+1]}}}
		e.Events.Add(chunk)
	}
	choice["delta"] = chat.Object{}
	e.Events.Add(last)
	if e.IncludeUsage {
		chunk := e.head()
		chunk["choices"] = []chat.Object{}
		chunk["usage"] = usage
		e.Events.Add(chunk)
	}
	e.Events.AddDone()
}

// lastContent returns the part of the content that has not been streamed. hasCalls is set if the client must execute calls.
func (e *Encoder) lastContent(end chat.End, hasCalls bool) string {
	content := cmp.Or(string(end.Output), e.text)
	if len(end.Waits) == 0 && e.Events == nil && !e.Structured && !end.Refused {
		content = cmp.Or(end.Answers, content)
	}
	if end.DroppedMessage && end.Output == "" { // a structured output must stay valid JSON
		content = chat.Join(content, chat.DroppedMessage)
	}
	if len(end.Waits) > 0 && !hasCalls {
		content = chat.Join(content, chat.Notice(e.run, end.Waits, e.MayRegenerate))
	}
	return content
}

// InvitesRetry implements [chat.RetryGuard]. The AI SDK ignores everything but the type of an error inside a stream, and
// retries a server_error or a rate_limit_error. Without a stream, it and LangChain retry such a status. If the Run has
// failed, the server recognizes that retry and rejects it, so the first response can keep its status.
func (e *Encoder) InvitesRetry(end chat.End) bool {
	if end.Error == nil || (e.Events == nil && !end.Unfinished) {
		return false
	}
	status := e.Status(end)
	return status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
}

// ForbidRetry implements [chat.RetryGuard].
func (e *Encoder) ForbidRetry() { e.forbidsRetry = true }

// Status returns the HTTP status for a response that ends with an error. In a stream, it selects only the error's type.
func (e *Encoder) Status(end chat.End) int {
	switch {
	case e.forbidsRetry:
		return http.StatusBadRequest
	case end.Cancelled:
		return http.StatusConflict
	default:
		return cmp.Or(kindStatuses[end.Error.Kind], http.StatusBadGateway)
	}
}

// addError ends a stream with an error.
func (e *Encoder) addError(end chat.End) {
	problem := *end.Error
	if !e.Live() {
		problem = Problem(end)
	}
	e.Events.Add(Error(e.Status(end), problem, end.WarningCodes...))
}

// details returns the member "psych" of the last chunk, which holds what the protocol has no place for.
func (e *Encoder) details(end chat.End) chat.Object {
	details := chat.Object{"run_id": e.run, "status": journal.StateCompleted}
	if len(end.Waits) > 0 {
		details["status"] = journal.StatusSuspended
		details["waits"] = chat.Details(end.Waits)
	} else if len(end.Files) > 0 {
		details["files"] = end.Files
	}
	maps.Copy(details, end.Warnings())
	return details
}

// Completion returns the body of a response that is not streamed and has no error.
func (e *Encoder) Completion() any { return e.completion }

func clientCalls(waits []chat.Wait) (calls []chat.Object) {
	for _, wait := range waits {
		if wait.ForClient() {
			call := wait.ClientCall()
			calls = append(calls, chat.Object{
				"id":       call.ID,
				"type":     "function",
				"function": chat.Object{"name": call.Name, "arguments": call.Arguments},
			})
		}
	}
	return calls
}

func finishReason(end chat.End, hasCalls bool) string {
	switch {
	case hasCalls:
		return "tool_calls"
	case end.Refused:
		return "content_filter"
	case end.Truncated:
		return "length"
	default:
		return "stop"
	}
}

var kindStatuses = map[failure.Kind]int{
	failure.KindBusy:             http.StatusServiceUnavailable,
	failure.KindBudgetExceeded:   http.StatusTooManyRequests,
	failure.KindDeadlineExceeded: http.StatusGatewayTimeout,
	failure.KindAccessDenied:     http.StatusForbidden,
}

// Problem returns the error for a response whose text is not streamed. The client lacks the report that a model wrote at
// a limit, or the answer that crossed a limit of tokens or cost, so that follows the message.
func Problem(end chat.End) journal.Error {
	problem := *end.Error
	if problem.Kind == failure.KindTurnLimit || problem.Kind == failure.KindBudgetExceeded || problem.Kind == failure.KindDeadlineExceeded {
		problem.Message = chat.Join(problem.Message, cmp.Or(string(end.Output), end.Answers))
	}
	return problem
}

// Error returns the protocol's form of an error. Its code is the error's kind. warningCodes are those of the Run that
// failed. They are inside the error object, because OpenAI's SDKs give their caller only that.
func Error(status int, problem journal.Error, warningCodes ...string) any {
	class := "invalid_request_error"
	switch {
	case status == http.StatusUnauthorized:
		class = "authentication_error"
	case status == http.StatusForbidden:
		class = "permission_error"
	case status == http.StatusTooManyRequests:
		class = "rate_limit_error"
	case status >= http.StatusInternalServerError:
		class = "server_error"
	}
	body := chat.Object{
		"message": problem.Message,
		"type":    class,
		"code":    problem.Kind,
		"param":   nil,
	}
	if len(warningCodes) > 0 {
		body["psych"] = chat.End{WarningCodes: warningCodes}.Warnings()
	}
	return chat.Object{"error": body}
}

// Model describes a Spec as a model.
func Model(name, description string) any {
	model := chat.Object{"id": name, "object": "model", "created": 0, "owned_by": "psych"}
	if description != "" {
		model["description"] = description
	}
	return model
}
