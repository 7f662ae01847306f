package a2abridge

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

const (
	stateSubmitted     = "TASK_STATE_SUBMITTED"
	stateWorking       = "TASK_STATE_WORKING"
	stateCompleted     = "TASK_STATE_COMPLETED"
	stateFailed        = "TASK_STATE_FAILED"
	stateRejected      = "TASK_STATE_REJECTED"
	stateCanceled      = "TASK_STATE_CANCELED"
	stateInputRequired = "TASK_STATE_INPUT_REQUIRED"
	stateAuthRequired  = "TASK_STATE_AUTH_REQUIRED"

	// pollIntervalMS is the first delay between polls. A2A has no field for it.
	pollIntervalMS = 500
)

// CallResult translates the response to [Endpoint.Start], which must be valid JSON, into the result of tools/call.
// If withContext is set, a successful result ends with the note that names its context.
func CallResult(response []byte, withContext bool) ([]byte, error) {
	task := Task(rawjson.Member(response, "task"))
	message := rawjson.Member(response, "message")
	switch {
	case rawjson.FirstByte(task) == '{':
		if result := task.result(withContext); result != nil {
			return result, nil
		}
		return encode(object{
			"resultType":     "task",
			"taskId":         rawjson.Text(task, "id"),
			"pollIntervalMs": pollIntervalMS,
			"statusMessage":  task.statusText(),
		}), nil
	case rawjson.FirstByte(message) == '{':
		var c content
		c.add(rawjson.Member(message, "parts"), "\n")
		if withContext {
			c.addContext(rawjson.Text(message, "contextId"))
		}
		return c.result(false), nil
	default:
		return nil, errors.New("responded with neither a task nor a message")
	}
}

// Task is an A2A task, as valid JSON.
type Task []byte

func (t Task) state() string { return rawjson.Text(t, "status", "state") }

func (t Task) statusText() string { return plainText(rawjson.Member(t, "status", "message", "parts")) }

// Status translates the task into the result of tasks/get. A task that has a [Question] counts as working.
// withContext is as in [CallResult].
func (t Task) Status(withContext bool) []byte {
	if result := t.result(withContext); result != nil {
		return completed(result)
	}
	status := t.state()
	switch status {
	case stateSubmitted, stateWorking, stateInputRequired, stateAuthRequired:
		status = "working"
	default:
		status = "A2A " + status // no MCP status has this form, so the task is reported as lost
	}
	return encode(object{"status": status, "pollIntervalMs": pollIntervalMS, "statusMessage": t.statusText()})
}

func completed(result []byte) []byte {
	return append(append([]byte(`{"status":"completed","result":`), result...), '}')
}

// result returns the tool result of a finished task, or nil.
func (t Task) result(withContext bool) []byte {
	var c content
	switch t.state() {
	case stateCompleted:
	case stateFailed:
		c.addText("The agent's task failed; it may have taken partial effect.")
	case stateRejected:
		c.addText("The agent rejected the task.")
	case stateCanceled:
		c.addText("The agent's task was cancelled; it may have taken partial effect.")
	default:
		return nil
	}
	// An agent that streams sends an artifact's text in many parts, which may split words.
	each(rawjson.Member(t, "artifacts"), func(artifact []byte) { c.add(rawjson.Member(artifact, "parts"), "") })
	closing := rawjson.Member(t, "status", "message", "parts")
	if c.empty() && rawjson.Absent(closing) {
		each(rawjson.Member(t, "history"), func(message []byte) {
			closing = nil
			if rawjson.Text(message, "role") == "ROLE_AGENT" {
				closing = rawjson.Member(message, "parts")
			}
		})
	}
	c.add(closing, "\n")
	if withContext && t.state() == stateCompleted {
		c.addContext(rawjson.Text(t, "contextId"))
	}
	return c.result(t.state() != stateCompleted)
}

// Question is what an interrupted task needs from the user: an answer, or an authorization that the user gives to the
// agent directly.
type Question struct {
	// Key identifies the question within its task.
	Key string
	// Authorization means that the agent may continue without a message once the user has acted.
	Authorization bool
	task          Task
}

// Question returns the task's open question.
func (t Task) Question() (Question, bool) {
	state := t.state()
	if state != stateInputRequired && state != stateAuthRequired {
		return Question{}, false
	}
	instance := cmp.Or(rawjson.Text(t, "status", "message", "messageId"), rawjson.Text(t, "status", "timestamp"))
	sum := sha256.Sum256([]byte(state + "\x00" + instance + "\x00" + t.statusText()))
	return Question{Key: fmt.Sprintf("question-%x", sum[:6]), Authorization: state == stateAuthRequired, task: t}, true
}

func (q Question) message() string {
	if q.Authorization {
		return strings.TrimSpace("The agent needs an authorization. Confirm once you have given it. " + q.task.statusText())
	}
	return cmp.Or(q.task.statusText(), "The agent needs more information to continue.")
}

// Ask returns the result of tasks/get that puts the question to the user. The form for an authorization has no field,
// because an answer is recorded and must not hold a secret.
func (q Question) Ask() []byte {
	schema := object{"type": "object", "properties": object{}}
	if !q.Authorization {
		schema["properties"] = object{"answer": object{"type": "string", "title": "Answer"}}
		schema["required"] = []string{"answer"}
	}
	return encode(object{"status": "input_required", "inputRequests": object{q.Key: object{
		"method": elicitation.Method,
		"params": object{"mode": "form", "message": q.message(), "requestedSchema": schema},
	}}})
}

// Unanswered returns the result of tasks/get for a task that was cancelled because its question gets no answer. why
// is a clause such as "the user declined".
func (q Question) Unanswered(why string) []byte {
	need := "asked"
	if q.Authorization {
		need = "needed an authorization"
	}
	var c content
	c.addText(fmt.Sprintf("The task was cancelled because %s; it may have taken partial effect. The agent %s: %s", why, need, q.task.statusText()))
	return completed(c.result(true))
}

// Response finds the user's response to the question among MCP input responses.
func (q Question) Response(responses []byte) (given, accepted bool) {
	response := rawjson.Member(responses, q.Key)
	return response != nil, rawjson.Text(response, "action") == "accept"
}

// Received reports whether the task's history shows that the call's answer has arrived. A task may keep its state for
// a while after that.
func (q Question) Received(callKey string) (found bool) {
	id := messageID(callKey, q.Key)
	each(rawjson.Member(q.task, "history"), func(message []byte) { found = found || rawjson.Text(message, "messageId") == id })
	return found
}

// Answer returns the request that sends the user's accepted response to the agent.
func (e Endpoint) Answer(q Question, callKey string, responses []byte) Request {
	message := object{"messageId": messageID(callKey, q.Key), "taskId": rawjson.Text(q.task, "id")}
	if id := rawjson.Text(q.task, "contextId"); id != "" {
		message["contextId"] = id
	}
	if q.Authorization {
		return e.send(message, "The user reports that the authorization is complete.")
	}
	return e.send(message, rawjson.Text(responses, q.Key, "content", "answer"))
}
