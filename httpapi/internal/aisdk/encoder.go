package aisdk

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/journal"
)

// inputTool is the name of a made-up client tool. The protocol has no way to ask the user a question, so a question is
// sent as a call of this tool, and the client's result for that call is the answer.
const inputTool = "request_input"

// encoder implements [chat.Encoder]. It sends a Run as one assistant message, which has the Run's ID. Each turn becomes
// a step, which is the AI SDK's name for a section of a message.
//
// The AI SDK's sendAutomaticallyWhen helpers send the next request by themselves as soon as every call in the message's
// last step has a result or a decision. That shapes the stream in two ways. Every wait must appear in the last step, or
// the user's decision would not be sent. And the message of a finished Run must not end with a step of finished calls,
// or the client would send a needless request.
type encoder struct {
	events *chat.Events

	// continued is the ID of the Run whose assistant message is last in the client's request, or "". The stream appends
	// to that message.
	//
	// hasLooseText is set if that message ends with a step that has only reasoning, text or files. The earlier stream may have
	// broken off in that text, so Start removes the step and the text is sent again.
	continued    string
	hasLooseText bool
	// continuedID is the ID of that message. earlier counts the client's other assistant messages by their Run.
	continuedID string
	earlier     map[string]int
	// announced holds the calls and approval requests that the client already has, according to its request. decided
	// holds the calls that the user has approved or denied, and denied only the latter.
	announced, decided, denied map[chat.ID]bool
	// stepCalls is the set of calls in the last step of the client's message. unfinished is true for each call, in any
	// step, for which the client has no result yet.
	stepCalls, unfinished map[chat.ID]bool

	// step is the number of the turn that the message's last step shows. stepOpen is set once this stream has started a
	// step, and stepEmpty while that step has no content.
	step                int
	stepOpen, stepEmpty bool
	// partType is "text" or "reasoning" while a part of that type is streaming, and otherwise "". partID is that part's
	// ID, and deltaPrefix is the JSON that precedes the text in each of its delta events.
	partType, partID, deltaPrefix string
}

func newEncoder(events *chat.Events) *encoder {
	return &encoder{
		events:     events,
		earlier:    map[string]int{},
		announced:  map[chat.ID]bool{},
		decided:    map[chat.ID]bool{},
		denied:     map[chat.ID]bool{},
		stepCalls:  map[chat.ID]bool{},
		unfinished: map[chat.ID]bool{},
	}
}

// NewReplay returns the encoder for a client that has none of the Run's output.
func NewReplay(events *chat.Events) chat.Encoder { return newEncoder(events) }

func (e *encoder) add(chunkType string) { e.events.AddText(`{"type":`, chunkType, "}") }

// partSeparator precedes the number in the ID of a Run's second or later message.
const partSeparator = "-p"

// messageID returns the ID of the message that the stream writes. If the user's message has steered a Run, the client already
// has a message with that Run's ID. The rest of the Run then needs a message with another ID, such as run_…-p2.
func (e *encoder) messageID(run string) string {
	switch {
	case e.continued == run:
		return e.continuedID
	case e.earlier[run] > 0:
		return run + partSeparator + strconv.Itoa(e.earlier[run]+1)
	default:
		return run
	}
}

func (e *encoder) Start(run string) {
	e.events.AddText(`{"type":"start","messageId":`, e.messageID(run), "}")
	if e.continued != run {
		*e = *newEncoder(e.events)
	} else if e.hasLooseText {
		e.add("reset-step")
		e.stepOpen = true
		e.stepEmpty = true
	}
}

func (*encoder) Detail() journal.Detail { return journal.DetailJSON }

func (*encoder) Live() bool { return true }

// enter starts a new step unless the current step already belongs to the given turn. Call it before adding content of
// that turn, because it also marks the step as not empty.
func (e *encoder) enter(turn int) {
	if e.step != turn {
		e.startStep()
	}
	e.step = turn
	e.stepEmpty = false
}

func (e *encoder) startStep() {
	if !e.stepEmpty {
		e.finishStep()
		e.add("start-step")
		clear(e.stepCalls)
		e.stepOpen = true
		e.stepEmpty = true
	}
}

func (e *encoder) finishStep() {
	e.endPart()
	if e.stepOpen {
		e.add("finish-step")
	}
}

func (e *encoder) Text(response chat.ID, delta string) {
	e.addDelta("text", response, delta)
}

func (e *encoder) Reasoning(response chat.ID, delta string) {
	e.addDelta("reasoning", response, delta)
}

// addDelta appends to the part that is streaming, or starts a new part if that has another type.
func (e *encoder) addDelta(partType string, response chat.ID, delta string) {
	e.enter(response.Turn)
	if e.partType != partType {
		e.endPart()
		e.partType = partType
		e.partID = response.String()
		e.deltaPrefix = `{"type":"` + partType + `-delta","id":"` + e.partID + `","delta":`
		e.events.AddText(`{"type":"`+partType+`-start","id":`, e.partID, "}")
	}
	e.events.AddText(e.deltaPrefix, delta, "}")
}

func (e *encoder) endPart() {
	if e.partType != "" {
		e.events.AddText(`{"type":"`+e.partType+`-end","id":`, e.partID, "}")
		e.partType = ""
	}
}

func (e *encoder) Retract(chat.ID) bool {
	e.add("reset-step")
	e.partType = ""
	return true
}

// Call announces a call that the server executes. It skips a call that the client must execute, which addWaits
// announces at the end of the stream.
func (e *encoder) Call(call chat.Call) {
	if !call.ForClient {
		e.enter(call.ID.Turn)
		e.addCall(call.ID, call.Name, input(call.Arguments), nil)
	}
}

// addCall adds a tool call to the current step. If awaited is nil, the server executes the call, and it is marked as
// dynamic because the client has no definition of that tool. Otherwise the client must supply the result, and awaited
// is the Run's wait for it.
func (e *encoder) addCall(id chat.ID, name string, input any, awaited *chat.Wait) {
	e.endPart()
	e.stepCalls[id] = true
	e.unfinished[id] = true
	e.stepEmpty = false
	chunk := chat.Object{"type": "tool-input-available", "toolCallId": id, "toolName": name, "input": input}
	if awaited == nil {
		chunk["providerExecuted"] = true
		chunk["dynamic"] = true
	} else {
		chunk["providerMetadata"] = chat.Object{"psych": awaited.Wait}
	}
	e.events.Add(chunk)
}

// input returns a call's arguments as JSON. Blank arguments become an empty object, and other invalid JSON is returned
// as a string.
func input(arguments string) any {
	switch {
	case strings.TrimSpace(arguments) == "":
		return chat.Object{}
	case json.Valid([]byte(arguments)):
		return json.RawMessage(arguments)
	default:
		return arguments
	}
}

func (e *encoder) Result(result chat.Result) {
	delete(e.unfinished, result.Call)
	id := `","toolCallId":"` + result.Call.String() + `"`
	switch {
	case !result.Failed:
		e.events.AddText(`{"type":"tool-output-available`+id+`,"output":`, result.Text, "}")
	case e.denied[result.Call]:
		e.events.AddText(`{"type":"tool-output-denied","toolCallId":`, result.Call.String(), "}")
	default:
		e.events.AddText(`{"type":"tool-output-error`+id+`,"errorText":`, result.Text, "}")
	}
}

// ReportProgress implements [chat.ProgressReporter]. A transient part reaches onData, and is not added to the message.
func (e *encoder) ReportProgress(progress chat.Progress) {
	e.events.Add(chat.Object{"type": "data-subagent", "id": progress.Run, "data": progress, "transient": true})
}

// Decided gives a result, such as "Approved by ann", to a placeholder call. addWaits and addApprovals send such calls
// to represent a question, or an approval that cannot be attached to a real call. Without a result, the client would
// show the placeholder as pending forever.
func (e *encoder) Decided(wait chat.ID, decision journal.Resumed) {
	if decision.Rule == stale.ByMessage {
		e.Result(chat.Result{Call: wait, Text: "Not decided: the agent continues with a new message", Failed: true})
		return
	}
	verb := "Denied"
	switch {
	case decision.Reason == journal.ReasonInput:
		verb = "Answered"
	case decision.Approved:
		verb = "Approved"
	}
	e.Result(chat.Result{Call: wait, Text: verb + " by " + decision.Who(), Failed: !decision.Approved})
}

// addWaits sends those waits of a suspended Run that the client does not have yet. If any approvals are pending, it
// sends only the approvals, and the other waits follow in a later response. The SDK's helper for tool results ignores
// pending approvals: if it got both, it would run the client tools and then send requests in a loop while the Run still
// waits for approval.
func (e *encoder) addWaits(waits []chat.Wait) {
	e.reportBlocking(waits)
	approvals := slices.DeleteFunc(slices.Clone(waits), func(wait chat.Wait) bool { return wait.Kind != waitkind.Approval })
	if len(approvals) > 0 {
		e.addApprovals(approvals)
		return
	}
	waits = slices.DeleteFunc(slices.Clone(waits), func(wait chat.Wait) bool { return e.announced[wait.ID] })
	if slices.ContainsFunc(waits, func(wait chat.Wait) bool { return wait.Kind == waitkind.Authorization }) {
		e.startStep()
	}
	for _, wait := range waits {
		switch {
		case wait.Kind == waitkind.Authorization:
			e.events.Add(chat.Object{"type": "text-start", "id": wait.ID, "providerMetadata": chat.Object{"psych": wait.Wait}})
			e.events.Add(chat.Object{"type": "text-delta", "id": wait.ID, "delta": describeLogin(wait)})
			e.events.Add(chat.Object{"type": "text-end", "id": wait.ID})
		case wait.ForClient():
			e.enter(wait.ID.Turn)
			e.addCall(wait.ID, wait.ClientCall().Name, input(string(wait.Arguments)), &wait)
		default:
			e.addCall(wait.ID, inputTool, chat.Object{"message": wait.Describe(), "schema": wait.AnswerSchema()}, &wait)
		}
	}
}

// describeLogin returns the text for a wait for a login. The response ends with it, so the client does not see the Run
// continue. In this protocol, regenerating always starts another Run.
func describeLogin(wait chat.Wait) string {
	if wait.Link() == "" {
		return wait.Describe()
	}
	return wait.Describe() + "\n" + chat.AfterLogin(false)
}

// reportBlocking repeats the waits that the client already has, if an approved call now waits for them. A second approval
// request would discard a decision that the user is making at that moment. So each is sent as a transient part, which
// reaches onData and does not change the message.
func (e *encoder) reportBlocking(waits []chat.Wait) {
	for _, wait := range waits {
		if e.announced[wait.ID] && len(wait.Blocks) > 0 {
			e.events.Add(chat.Object{"type": "data-wait", "id": wait.ID, "data": wait.Wait, "transient": true})
		}
	}
}

// addApprovals sends approval requests. The protocol attaches each one to a tool call, and the client sends the
// decisions only when every call of the last step has a result or a decision. So addApprovals uses the real calls only
// if that step has no other call without one. Otherwise, as when the call is a sub-agent's, it starts a new step with a
// placeholder call for each approval.
func (e *encoder) addApprovals(waits []chat.Wait) {
	others := maps.Clone(e.stepCalls)
	maps.DeleteFunc(others, func(id chat.ID, _ bool) bool { return !e.unfinished[id] })
	separate := false
	for _, wait := range waits {
		separate = separate || (!e.announced[wait.ID] && !others[wait.Call])
		delete(others, wait.Call)
		delete(others, wait.ID)
	}
	waits = slices.DeleteFunc(waits, func(wait chat.Wait) bool { return e.announced[wait.ID] })
	maps.DeleteFunc(others, func(id chat.ID, _ bool) bool { return e.decided[id] })
	separate = separate || len(others) > 0
	if separate && len(waits) > 0 {
		e.startStep()
	}
	for _, wait := range waits {
		if separate {
			wait.Call = wait.ID
			e.addCall(wait.Call, wait.Name, input(string(wait.Arguments)), nil)
		}
		e.events.Add(chat.Object{
			"type":               "tool-approval-request",
			"approvalId":         wait.ID,
			"toolCallId":         wait.Call,
			"reason":             wait.Describe(),
			"approvalDescriptor": wait.Wait,
		})
	}
}

// settle completes the message of a Run that has finished. It fails each call that has no result, which the client
// would show as pending forever. If the last step has calls, it adds an empty step, so that the client does not send
// another request automatically.
func (e *encoder) settle() {
	for id, unfinished := range e.unfinished {
		if unfinished {
			e.Result(chat.Result{Call: id, Text: "the run has finished", Failed: true})
		}
	}
	if len(e.stepCalls) > 0 {
		e.startStep()
	}
}

func (e *encoder) End(end chat.End) {
	e.endPart()
	if len(end.Waits) > 0 {
		e.addWaits(end.Waits)
	} else if !end.Unfinished {
		e.settle()
	}
	e.addFiles(end.Files)
	if end.Output != "" && end.Error == nil { // a client takes this part for a success; a failed Run's output is in its text
		e.events.Add(chat.Object{"type": "data-output", "id": "output", "data": json.RawMessage(end.Output)})
	}
	e.finishStep()
	if len(end.WarningCodes) > 0 {
		e.events.Add(chat.Object{"type": "message-metadata", "messageMetadata": chat.Object{"psych": end.Warnings()}})
	}
	switch {
	case end.Cancelled:
		e.events.AddText(`{"type":"abort","reason":`, end.Error.Message, "}")
	case end.Error != nil:
		e.events.AddText(`{"type":"error","errorText":`, end.Error.Message, "}")
	default:
		e.events.AddText(`{"type":"finish","finishReason":`, finishReason(end), "}")
	}
	e.events.AddDone()
}

func finishReason(end chat.End) string {
	switch {
	case len(end.Waits) > 0:
		return "tool-calls"
	case end.Refused:
		return "content-filter"
	case end.Truncated:
		return "length"
	default:
		return "stop"
	}
}

// addFiles adds a file part for each file. The file's own URL needs a bearer token, which a browser does not send for a
// link or an image. So the part has a data URL instead whenever the file's content is available.
//
// Before version 7.0.32, the SDK rejects a whole stream if a chunk has an unknown field, and a request does not reveal the
// version. So a chunk has no "filename", which the SDK reads only from 7.1.16. The name is in the metadata's path.
func (e *encoder) addFiles(files []agentrun.File) {
	for _, file := range files {
		url := file.URL
		if len(file.Data) == file.Size {
			url = "data:" + agentrun.InertType(file.MediaType) + ";base64," + base64.StdEncoding.EncodeToString(file.Data)
		}
		file.Data = nil
		e.events.Add(chat.Object{
			"type":             "file",
			"url":              url,
			"mediaType":        file.MediaType,
			"providerMetadata": chat.Object{"psych": file},
		})
	}
}
