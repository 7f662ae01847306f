package clients_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

type object = map[string]any

// protocol is one way to see and resolve a wait.
type protocol struct {
	// show starts a Run that waits, and fills in what the client learns.
	show func(*exchange)
	// decide sends a decision, and returns the response.
	decide func(*exchange, choice) string
	// exempt holds the reasons why the protocol skips some cases. A key is "KIND", "KIND/ACTION" or "KIND/ACTION/VARIANT".
	exempt map[string]string
}

var agentProtocols = map[string]protocol{
	"HTTP API": {show: showHTTP, decide: decideHTTP},
	"AG-UI":    {show: showAGUI, decide: decideAGUI},
	"A2A":      {show: showA2A, decide: decideA2A},
	"OpenAI": {show: showOpenAI, decide: decideOpenAI, exempt: map[string]string{
		"approval": noDecisions, "question": noDecisions, "elicitation": noDecisions, "authorization": noDecisions,
		"client_tool/fail": "a tool message has no error flag",
	}},
	"AI SDK": {show: showAISDK, decide: decideAISDK, exempt: map[string]string{
		"authorization": "the wait is a text part, which has no reply",
	}},
	"MCP": {show: showMCP, decide: decideMCP, exempt: map[string]string{
		"client_tool":             "an MCP client cannot offer tools",
		"authorization":           "the call has returned, so there is no request to cancel",
		"approval/deny/oversized": "a declined elicitation has no reason",
	}},
}

const noDecisions = "the protocol has only tool results"

// choice is a user's decision.
type choice struct {
	action waitkind.Action
	// text is the reason, the answer or the result.
	text string
	// extra holds further fields of an approval.
	extra object
}

func (c choice) approval(reasonField string) object {
	fields := object{"approved": c.action == waitkind.Approve}
	if c.action == waitkind.Deny {
		fields[reasonField] = c.text
	}
	maps.Copy(fields, c.extra)
	return fields
}

// answer returns the responses to the input request of a wait.
func (c choice) answer(wait gjson.Result) object {
	content := object{"answer": c.text}
	if c.action == waitkind.Return || c.action == waitkind.Fail {
		content = object{"text": c.text, "failed": c.action == waitkind.Fail}
	}
	return object{wait.Get("input.requests.@keys.0").Str: object{"action": "accept", "content": content}}
}

// exchange is one client's view of one Run.
type exchange struct {
	*waitFixture

	token, input, thread string
	// run is the Run's ID, and id is the protocol's name for the wait.
	run, id string
	// wait is the wait's JSON form, and text is what a user reads.
	wait gjson.Result
	text string
	// part is the AI SDK's tool part.
	part object
}

// post returns a response's body. Without a body it sends GET. The events of a stream become a JSON array.
func (e *exchange) post(path string, body any, headers ...string) gjson.Result {
	e.t.Helper()
	data, _ := json.Marshal(body)
	method, accept := http.MethodPost, "application/json, text/event-stream"
	if body == nil {
		method, accept, data = http.MethodGet, "application/json", nil
	}
	request, err := http.NewRequestWithContext(harness.Timeout(e.t, time.Minute), method, e.url+path, strings.NewReader(string(data)))
	check(e.t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + e.token}, "Content-Type": {"application/json"}, "Accept": {accept}}
	for i := 0; i < len(headers); i += 2 {
		request.Header.Set(headers[i], headers[i+1])
	}
	request.Close = true
	got, err := http.DefaultClient.Do(request)
	check(e.t, err)
	defer got.Body.Close()
	data, err = io.ReadAll(got.Body)
	check(e.t, err)
	if run := got.Header.Get("Psych-Run"); run != "" {
		e.run = run
	}
	if got.Header.Get("Content-Type") != "text/event-stream" {
		return gjson.Result{Type: gjson.JSON, Raw: string(data)}
	}
	var events []string
	for line := range strings.Lines(string(data)) {
		if event, ok := strings.CutPrefix(line, "data: {"); ok {
			events = append(events, "{"+event)
		}
	}
	return gjson.Parse("[" + strings.Join(events, ",") + "]")
}

func (e *exchange) openAI(more ...object) gjson.Result {
	return e.post("/v1/chat/completions", object{
		"model": "waits", "messages": append([]object{{"role": "user", "content": e.input}}, more...),
		"tools": []object{{"type": "function", "function": object{"name": "locate"}}},
	}, "Psych-Thread", e.thread)
}

func showOpenAI(e *exchange) {
	got := e.openAI()
	e.wait, e.text, e.id = got.Get("psych.waits.0"), got.Get("choices.0.message.content").Str, got.Get("choices.0.message.tool_calls.0.id").Str
}

func decideOpenAI(e *exchange, c choice) string {
	return e.openAI(object{"role": "tool", "tool_call_id": e.id, "content": c.text}).Raw
}

// The HTTP API, A2A and MCP join a Run from a chat, because they cannot offer client tools.
func showHTTP(e *exchange) {
	e.openAI()
	e.wait = e.post("/v1/runs/"+e.run+"/records", nil).Get(`records.#(type=="suspended")`)
	e.text = e.wait.Raw // the API has only the fields
}

func decideHTTP(e *exchange, c choice) string {
	route, body := "answer", object{"answer": c.answer(e.wait)}
	switch c.action {
	case waitkind.Approve, waitkind.Deny:
		route, body = string(c.action), c.approval("why")
		delete(body, "approved")
	case waitkind.Decline:
		body = object{"decline": true}
	case waitkind.Cancel:
		route, body = "cancel", object{}
	default:
	}
	return e.post("/v1/runs/"+e.run+"/"+route, body).Raw
}

func (e *exchange) agUI(resume []object, more ...object) gjson.Result {
	return e.post("/v1/specs/waits/ag-ui", object{
		"threadId": e.thread, "runId": "r", "resume": resume, "tools": []object{{"name": "locate"}},
		"messages": append([]object{{"id": "m", "role": "user", "content": e.input}}, more...),
	})
}

func showAGUI(e *exchange) {
	end := e.agUI(nil).Get(`#(type=="RUN_FINISHED")`)
	e.wait, e.text = end.Get("metadata.psych.waits.0"), end.Get("outcome.interrupts.0.message").Str
	e.id = end.Get("outcome.interrupts.0.id").Str + end.Get("outcome.pendingToolCallIds.0").Str
}

func decideAGUI(e *exchange, c choice) string {
	entry := object{"interruptId": e.id, "status": "resolved"}
	switch c.action {
	case waitkind.Return:
		return e.agUI(nil, object{"id": "x", "role": "tool", "toolCallId": e.id, "content": c.text}).Raw
	case waitkind.Fail:
		return e.agUI(nil, object{"id": "x", "role": "tool", "toolCallId": e.id, "error": c.text}).Raw
	case waitkind.Approve, waitkind.Deny:
		entry["payload"] = c.approval("reason")
	case waitkind.Answer:
		entry["payload"] = object{"answer": c.text}
	default:
		entry["status"] = "cancelled"
	}
	return e.agUI([]object{entry}).Raw
}

func (e *exchange) aiSDK(more ...object) gjson.Result {
	return e.post("/v1/specs/waits/ai-sdk", object{
		"id": e.thread, "tools": object{"locate": object{}},
		"messages": append([]object{{"id": "m", "role": "user", "parts": []object{{"type": "text", "text": e.input}}}}, more...),
	})
}

func showAISDK(e *exchange) {
	events := e.aiSDK()
	call := events.Get(`@reverse|#(type=="tool-input-available")`)
	e.part = object{"type": "dynamic-tool", "toolCallId": call.Get("toolCallId").Str, "input": call.Get("input").Value()}
	e.wait = events.Get("#(providerMetadata).providerMetadata.psych")
	e.text = call.Get("input.message").Str + events.Get(`#(type=="text-delta").delta`).Str
	if request := events.Get(`#(type=="tool-approval-request")`); request.Exists() {
		e.wait, e.text, e.id = request.Get("approvalDescriptor"), request.Get("reason").Str, request.Get("approvalId").Str
	}
}

func decideAISDK(e *exchange, c choice) string {
	part := maps.Clone(e.part)
	switch c.action {
	case waitkind.Approve, waitkind.Deny:
		approval := c.approval("reason")
		maps.Copy(approval, object{"id": e.id, "descriptor": e.wait.Value(), "requestReason": e.text})
		part["state"], part["approval"] = "approval-responded", approval
	case waitkind.Answer, waitkind.Return:
		part["state"], part["output"] = "output-available", c.text
	default:
		part["state"], part["errorText"] = "output-error", c.text
	}
	return e.aiSDK(object{"id": e.run, "role": "assistant", "parts": []object{part}}).Raw
}

func (e *exchange) a2a(method string, params object) gjson.Result {
	return e.post("/a2a/waits", object{"jsonrpc": "2.0", "id": 1, "method": method, "params": params}, "A2A-Version", "1.0")
}

func showA2A(e *exchange) {
	e.openAI()
	parts := e.a2a("GetTask", object{"id": e.run}).Get("result.status.message.parts")
	e.wait, e.text = parts.Get("1.data.waits.0"), parts.Get("0.text").Str
}

func decideA2A(e *exchange, c choice) string {
	data := object{"answer": c.answer(e.wait)}
	switch c.action {
	case waitkind.Cancel:
		return e.a2a("CancelTask", object{"id": e.run}).Raw
	case waitkind.Approve, waitkind.Deny:
		data = c.approval("why")
	case waitkind.Decline:
		data = object{"decline": true}
	default:
	}
	id := fmt.Sprint(e.requests.Add(1))
	return e.a2a("SendMessage", object{"message": object{"messageId": id, "taskId": e.run, "role": "ROLE_USER", "parts": []object{{"data": data}}}}).Raw
}

func (e *exchange) mcp(capabilities, params object) gjson.Result {
	const prefix = "io.modelcontextprotocol/"
	if params["arguments"] == nil {
		params["arguments"] = object{"run_id": e.run, "input": ""}
	}
	maps.Copy(params, object{"name": "waits", "_meta": object{
		prefix + "protocolVersion": protocolNewest, prefix + "clientCapabilities": capabilities, prefix + "clientInfo": object{"name": "test", "version": "1"},
	}})
	got := e.post("/mcp/waits/agent", object{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params},
		"Mcp-Protocol-Version", protocolNewest, "Mcp-Method", "tools/call", "Mcp-Name", "waits")
	if got.IsArray() {
		return got.Get("@reverse|0")
	}
	return got
}

func showMCP(e *exchange) {
	e.openAI()
	result := e.mcp(object{}, object{}).Get("result")
	e.wait, e.text = result.Get("_meta.psych/waits.0"), result.Get("content.0.text").Str
}

func decideMCP(e *exchange, c choice) string {
	forms := object{"elicitation": object{"form": object{}}}
	prompt := e.mcp(forms, object{})
	if !prompt.Get("result.requestState").Exists() {
		return prompt.Raw
	}
	response := object{"action": "decline"}
	switch c.action {
	case waitkind.Approve:
		response = object{"action": "accept", "content": c.extra}
	case waitkind.Answer:
		response = object{"action": "accept", "content": object{"answer": c.text}}
	default:
	}
	return e.mcp(forms, object{
		"requestState": prompt.Get("result.requestState").Str, "inputResponses": object{prompt.Get("result.inputRequests.@keys.0").Str: response},
	}).Raw
}
