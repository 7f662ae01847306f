package agui

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/journal"
)

const protocolVersion = "1.0"

// approvalSchema describes the payload that resolves an approval.
var approvalSchema = json.RawMessage(`{"type":"object","required":["approved"],"additionalProperties":false,"properties":{` +
	`"approved":{"type":"boolean"},"reason":{"type":"string"},"editedArgs":{"type":"object"},"decided_by":{"type":"string"}}}`)

// encoder implements [chat.Encoder]. Each model response is one assistant message, and its reasoning is a message before
// that.
type encoder struct {
	events        *chat.Events
	thread, runID string
	// declaresVersion is set if the client sent a protocol version.
	declaresVersion bool
	transcript      *transcript
	// open is the response whose text is streaming, or zero. deltaPrefix is the start of its events.
	open        chat.ID
	deltaPrefix string
	// reasoning is the response whose reasoning is streaming, or zero. If it is set, open is not.
	reasoning chat.ID
}

func newEncoder(in input, events *chat.Events) *encoder {
	return &encoder{
		events:          events,
		thread:          in.ThreadID,
		runID:           in.RunID,
		declaresVersion: in.ProtocolVersion != "",
		transcript:      newTranscript(in.Messages),
	}
}

// resultID returns the ID of the message that holds a call's result.
func resultID(call chat.ID) string { return call.String() + "-result" }

// reasoningID returns the ID of the message that holds a response's reasoning.
func reasoningID(response chat.ID) string { return response.String() + "-reasoning" }

func (e *encoder) Start(run string) {
	event := chat.Object{
		"type":     "RUN_STARTED",
		"threadId": e.thread,
		"runId":    e.runID,
		"metadata": chat.Object{"psych": chat.Object{"run_id": run}},
	}
	if e.declaresVersion {
		event["protocolVersion"] = protocolVersion
	}
	e.events.Add(event)
}

func (*encoder) Detail() journal.Detail { return journal.DetailJSON }

// Live reports whether text is sent as it streams. It is false once the transcript has been dropped for its size. If
// the model's response were retried, streamed text could then not be retracted, so each response is sent only when it
// is complete.
func (e *encoder) Live() bool { return !e.transcript.dropped }

func (e *encoder) Text(response chat.ID, delta string) {
	if e.open != response {
		e.endMessage()
		e.open = response
		e.deltaPrefix = `{"type":"TEXT_MESSAGE_CONTENT","messageId":"` + response.String() + `","delta":`
		e.events.AddText(`{"type":"TEXT_MESSAGE_START","role":"assistant","messageId":`, response.String(), "}")
	}
	e.events.AddText(e.deltaPrefix, delta, "}")
	e.transcript.addText(response.String(), roleAssistant, delta)
}

func (e *encoder) Reasoning(response chat.ID, delta string) {
	id := reasoningID(response)
	if e.reasoning != response {
		if e.transcript.hasEarlier(id) { // an earlier stream broke off in this reasoning, which now starts again
			e.Retract(response)
		}
		e.endMessage()
		e.reasoning = response
		e.deltaPrefix = `{"type":"REASONING_MESSAGE_CONTENT","messageId":"` + id + `","delta":`
		e.events.AddText(`{"type":"REASONING_START","messageId":`, id, "}")
		e.events.AddText(`{"type":"REASONING_MESSAGE_START","role":"reasoning","messageId":`, id, "}")
	}
	e.events.AddText(e.deltaPrefix, delta, "}")
	e.transcript.addText(id, roleReasoning, delta)
}

// endMessage ends the text or reasoning that is streaming.
func (e *encoder) endMessage() {
	if e.reasoning != (chat.ID{}) {
		e.events.AddText(`{"type":"REASONING_MESSAGE_END","messageId":`, reasoningID(e.reasoning), "}")
		e.events.AddText(`{"type":"REASONING_END","messageId":`, reasoningID(e.reasoning), "}")
		e.reasoning = chat.ID{}
	}
	if e.open != (chat.ID{}) {
		e.events.AddText(`{"type":"TEXT_MESSAGE_END","messageId":`, e.open.String(), "}")
		e.open = chat.ID{}
	}
}

// Retract removes a response from the client. The protocol has no event that deletes a message, so Retract sends
// a snapshot of all the other messages, which replaces the client's list. It returns false if the transcript has been
// dropped.
func (e *encoder) Retract(response chat.ID) bool {
	if e.transcript.dropped {
		return false
	}
	e.endMessage()
	e.transcript.remove(response)
	e.events.Add(chat.Object{"type": "MESSAGES_SNAPSHOT", "messages": e.transcript.messages()})
	return true
}

func (e *encoder) Call(call chat.Call) {
	e.endMessage()
	if strings.TrimSpace(call.Arguments) == "" {
		call.Arguments = "{}"
	}
	e.events.Add(chat.Object{
		"type":            "TOOL_CALL_START",
		"toolCallId":      call.ID,
		"toolCallName":    call.Name,
		"parentMessageId": call.ID.Response(),
	})
	e.events.AddText(`{"type":"TOOL_CALL_ARGS","toolCallId":"`+call.ID.String()+`","delta":`, call.Arguments, "}")
	e.events.AddText(`{"type":"TOOL_CALL_END","toolCallId":`, call.ID.String(), "}")
	e.transcript.addCall(call)
}

func (e *encoder) Result(result chat.Result) {
	e.endMessage()
	e.events.Add(chat.Object{
		"type":       "TOOL_CALL_RESULT",
		"messageId":  resultID(result.Call),
		"toolCallId": result.Call,
		"role":       "tool",
		"content":    result.Text,
	})
	e.transcript.addResult(result)
}

// ReportProgress implements [chat.ProgressReporter]. A client replaces the activity message that has the same ID, and does
// not send it back.
func (e *encoder) ReportProgress(progress chat.Progress) {
	e.events.Add(chat.Object{
		"type":         "ACTIVITY_SNAPSHOT",
		"messageId":    progress.Run + "-progress",
		"activityType": "psych.subagent",
		"content":      progress,
	})
}

func (*encoder) Decided(chat.ID, journal.Resumed) {}

func (e *encoder) End(end chat.End) {
	e.endMessage()
	for _, file := range end.Files { // an assistant message can have only text
		e.events.Add(chat.Object{"type": "CUSTOM", "name": "psych.file", "value": file})
	}
	if end.Error != nil && !end.Cancelled {
		e.addLast(chat.Object{"type": "RUN_ERROR", "message": end.Error.Message, "code": end.Error.Kind}, end)
		return
	}
	event := chat.Object{"type": "RUN_FINISHED", "threadId": e.thread, "runId": e.runID, "outcome": outcome(end)}
	if end.Output != "" && end.Output != "null" {
		event["result"] = json.RawMessage(end.Output)
	}
	if input, output := end.Tokens(); input+output > 0 {
		event["usage"] = []chat.Object{{"inputTokens": input, "outputTokens": output, "totalTokens": input + output}}
	}
	e.addLast(event, end)
}

// addLast adds the event that ends a response, with the Run's waits and warnings in its metadata.
func (e *encoder) addLast(event chat.Object, end chat.End) {
	details := end.Warnings()
	if len(end.Waits) > 0 {
		details["waits"] = chat.Details(end.Waits)
	}
	if len(details) > 0 {
		event["metadata"] = chat.Object{"psych": details}
	}
	e.events.Add(event)
}

// outcome returns the outcome field of the RUN_FINISHED event. A Run that waits for a user ends with "interrupt". One
// that waits only for client tools ends with "success" and lists the pending calls, as the protocol requires.
func outcome(end chat.End) chat.Object {
	var interrupts []chat.Object
	var pending []chat.ID
	for _, wait := range end.Waits {
		if wait.ForClient() {
			pending = append(pending, wait.ID)
		} else {
			interrupts = append(interrupts, interrupt(wait))
		}
	}
	switch {
	case end.Cancelled:
		return chat.Object{"type": "cancelled"}
	case len(interrupts) > 0:
		return chat.Object{"type": "interrupt", "interrupts": interrupts}
	case len(pending) > 0:
		return chat.Object{"type": "success", "pendingToolCallIds": pending}
	default:
		return chat.Object{"type": "success"}
	}
}

func interrupt(wait chat.Wait) chat.Object {
	result := chat.Object{"id": wait.ID, "message": wait.Describe(), "metadata": chat.Object{"psych": wait.Wait}}
	hasCall := wait.Call != chat.ID{}
	switch {
	case wait.Kind == waitkind.Authorization:
		result["reason"] = "psych:authorization"
	case wait.Reason == journal.ReasonInput:
		result["reason"] = "input_required"
		result["responseSchema"] = wait.AnswerSchema()
	case hasCall:
		result["reason"] = "tool_call"
		result["responseSchema"] = approvalSchema
	default:
		result["reason"] = "confirmation"
		result["responseSchema"] = approvalSchema
	}
	if hasCall {
		result["toolCallId"] = wait.Call
	}
	if !wait.ExpiresAt.IsZero() {
		result["expiresAt"] = wait.ExpiresAt.UTC().Format(time.RFC3339)
	}
	return result
}
