package clients_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/httpapi"
)

// outcome returns the HTTP status and the JSON-RPC error code of a response, as in "200 -32001".
func (r response) outcome() string { return fmt.Sprint(r.status, " ", r.Get("error.code").Int()) }

func TestA2A_AuthorizationMatrix(t *testing.T) {
	f := newProtocolFixture(t)
	task := f.a2a(0, "ann", "support").send(say("write"), a2a.TaskStateInputRequired)
	const ok, hidden, noPush, forbidden = "200 0", "200 -32001", "200 -32003", "403 -31403"
	const approve = `{"message":{"messageId":"m","taskId":"TASK","role":"ROLE_USER","parts":[{"text":"approve"}]}}`
	const refer = `{"message":{"messageId":"r","referenceTaskIds":["TASK"],"role":"ROLE_USER","parts":[{"text":"hi"}]}}`
	for _, row := range []struct{ method, params, owner, others string }{
		{"GetExtendedAgentCard", `{}`, ok, ok},
		{"ListTasks", `{"contextId":"TASK"}`, ok, ok},
		{"GetTask", `{"id":"TASK"}`, ok, hidden},
		{"SubscribeToTask", `{"id":"TASK"}`, ok, hidden},
		{"tasks/get", `{"id":"TASK"}`, ok, hidden},
		{"tasks/resubscribe", `{"id":"TASK"}`, ok, hidden},
		{"message/stream", `{"message":{"messageId":"m","taskId":"TASK","role":"user","parts":[{"kind":"text","text":"approve"}]}}`, forbidden, hidden},
		{"SendMessage", approve, forbidden, hidden},
		{"SendStreamingMessage", approve, forbidden, hidden},
		{"SendMessage", refer, "200 -32602", hidden},
		{"CreateTaskPushNotificationConfig", `{"taskId":"TASK","url":"https://example.com"}`, noPush, noPush},
		{"GetTaskPushNotificationConfig", `{"taskId":"TASK","id":"1"}`, noPush, noPush},
		{"ListTaskPushNotificationConfigs", `{"taskId":"TASK"}`, noPush, noPush},
		{"DeleteTaskPushNotificationConfig", `{"taskId":"TASK","id":"1"}`, noPush, noPush},
		{"CancelTask", `{"id":"TASK"}`, ok, hidden},
	} {
		params := strings.ReplaceAll(row.params, "TASK", string(task.ID))
		for _, caller := range []struct{ token, spec, want string }{
			{"", "support", "401 -31401"}, {"unknown", "support", "401 -31401"}, {"ann", "missing", "404 -32600"},
			{"bob", "support", row.others}, {"backend", "support", row.others}, {"globex", "support", row.others}, {"approver", "other", row.others},
		} {
			got := f.rpc(caller.token, "/a2a/"+caller.spec, row.method, params)
			equal(t, fmt.Sprintf("%s as %q on %s", row.method, caller.token, caller.spec), got.outcome(), caller.want)
			equal(t, "tasks shown", got.Get("result.tasks.#").Int(), 0)
			equal(t, "has a challenge", got.header.Get("WWW-Authenticate") != "", got.status == http.StatusUnauthorized)
		}
		equal(t, row.method+" for a principal without the delegate role", f.rpc("bob", "/a2a/support", row.method, params, "Psych-Principal", "ann").outcome(), forbidden)
		equal(t, "status before "+row.method, f.runs()[0].Status, "suspended")
		equal(t, row.method+" as the owner", f.rpc("ann", "/a2a/support", row.method, params).outcome(), row.owner)
	}
	equal(t, "writes", f.ledger.Writes.Load(), 0)

	f.rpc("ann", "/mcp/support", "tools/call", `{"name":"crm__read"}`)
	equal(t, "a gateway call as a task", f.rpc("ann", "/a2a/support", "GetTask", `{"id":"`+f.runs()[0].RunID+`"}`).outcome(), hidden)
}

func TestA2A_RevocationEndsStreamButNotTask(t *testing.T) {
	f := newProtocolFixture(t)
	for event, err := range f.a2a(0, "ann", "support").SendStreamingMessage(t.Context(), say("hold")) {
		_, revoked := f.revoked.Load("ann")
		if _, isText := event.(*a2a.TaskArtifactUpdateEvent); revoked && err == nil {
			t.Errorf("received %+v after the revocation", event)
		} else if isText {
			f.revoked.Store("ann", true)
		}
	}
	f.releaseModel()
	f.awaitNewest("completed")
}

func TestA2A_RejectsBadRequests(t *testing.T) {
	f := newProtocolFixture(t)
	const text = `"messageId":"1","role":"ROLE_USER","parts":[{"text":"hi"}]`
	for _, row := range []struct{ method, params, want string }{
		{"Nothing", `{}`, "-32601 there is no method"},
		{"tasks/nothing", `{}`, `-32601 there is no method "tasks/nothing" in A2A 0.3`},
		{"tasks/get", `{"id":"x"}`, "-32001 there is no task"},
		{"tasks/pushNotificationConfig/get", `{"id":"x"}`, "-32003 push"},
		{"message/stream", `{"configuration":{"pushNotificationConfig":{"url":"https://example.com"}}}`, "-32602 message is missing"},
		{"message/send", `{"message":{"messageId":"1","role":"agent","parts":[{"kind":"text","text":"hi"}]}}`, "-32602 message.role"},
		{"message/send", `{"message":{"messageId":"1","role":"user","parts":[{"text":"hi"}]}}`, "-32602 params cannot be read"},
		{"message/send", `{"message":{"messageId":"1","role":"user","parts":[{"kind":"file","file":{"bytes":"no base64"}}]}}`, "-32602 params cannot be read"},
		{"message/send", `{"message":{"messageId":"1","role":"user","parts":[{"kind":"file","file":{"uri":"https://example.com/a"}}]}}`, "-32005 message.parts[0]"},
		{"GetTask", `null`, "-32602 the task ID is missing"},
		{"GetTask", `{"id":3}`, "-32602 params cannot be read"},
		{"GetTask", `{"id":"x","historyLength":-1}`, "-32602 historyLength"},
		{"GetTask", `{"id":"x","tenant":"globex"}`, "-32602 tenant"},
		{"ListTasks", `{"pageSize":101}`, "-32602 pageSize"},
		{"ListTasks", `{"pageToken":"!"}`, "-32602 pageToken"},
		{"ListTasks", `{"status":"done"}`, "-32602 status"},
		{"SendStreamingMessage", `{}`, "-32602 message is missing"},
		{"SendMessage", `{"message":{"role":"ROLE_USER","parts":[{"text":"hi"}]}}`, "-32602 message.messageId"},
		{"SendMessage", `{"message":{"messageId":"1","role":"ROLE_AGENT","parts":[{"text":"hi"}]}}`, "-32602 message.role"},
		{"SendMessage", `{"message":{"messageId":"1","role":"ROLE_USER","parts":[null]}}`, "-32602 message.parts"},
		{"SendMessage", `{"message":{"messageId":"1","role":"ROLE_USER","parts":[{"text":" "}]}}`, "-32602 the message needs a text"},
		{"SendMessage", `{"message":{"messageId":"1","role":"ROLE_USER","parts":[{"url":"https://example.com/a"}]}}`, "-32005 message.parts[0]"},
		{"SendMessage", `{"message":{` + text + `,"contextId":"a\u0000"}}`, "-32602 contextId"},
		{"SendMessage", `{"message":{` + text + `},"metadata":{"a":"` + strings.Repeat("a", 1<<20) + `"}}`, "-32602 params is too large"},
		{"SendMessage", `{"message":{` + text + `},"configuration":{"acceptedOutputModes":["image/png"]}}`, "-32005 the agent responds with text/plain"},
		{"SendMessage", `{"message":{` + text + `},"configuration":{"taskPushNotificationConfig":{"url":"https://example.com"}}}`, "-32003 push"},
	} {
		got := f.rpc("ann", "/a2a/support", row.method, row.params)
		contains(t, fmt.Sprint(got.Get("id"), " ", got.outcome(), " ", got.Get("error.message")), "7 200 "+row.want)
	}
	equal(t, "version 2.0", f.rpc("ann", "/a2a/support", "ListTasks", `{}`, "A2A-Version", "2.0").outcome(), "200 -32009")
	equal(t, "a method of 1.0 in 0.3", f.rpc("ann", "/a2a/support", "ListTasks", `{}`, "A2A-Version", "0.3.0").outcome(), "200 -32601")
	equal(t, "a method of 0.3 in 1.0", f.rpc("ann", "/a2a/support", "tasks/get", `{}`, "A2A-Version", "1.0").outcome(), "200 -32601")
	equal(t, "a form", f.rpc("ann", "/a2a/support", "ListTasks", `{}`, "Content-Type", "text/plain").outcome(), "415 -32005")
	for body, want := range map[string]string{`{`: "200 -32700", ``: "200 -32700", `[]`: "200 -32600", `{"jsonrpc":"2.0","method":"ListTasks"}`: "200 -32600"} {
		equal(t, "body "+body, f.send("ann", http.MethodPost, f.nodes[0].url+"/a2a/support", body).outcome(), want)
	}
	equal(t, "runs", len(f.runs()), 0)
}

func TestA2A_CardRevealsNothingAndIgnoresOtherRequests(t *testing.T) {
	f := newProtocolFixture(t)
	card := func(token, spec string, headers ...string) response {
		return f.send(token, http.MethodGet, f.nodes[0].url+"/a2a/"+spec+"/.well-known/agent-card.json", "", headers...)
	}
	equal(t, "public card of a missing Spec", card("", "missing").Raw, strings.ReplaceAll(card("", "typed").Raw, "typed", "missing"))
	equal(t, "missing Spec", card("ann", "missing").status, http.StatusNotFound)
	equal(t, "invalid token", card("unknown", "typed").status, http.StatusUnauthorized)

	equal(t, "caching", card("", "typed", "Host", "evil.example").header.Get("Cache-Control"), "no-store")
	got := card("ann", "typed", "X-Forwarded-Host", "evil.example", "Forwarded", "host=evil.example")
	equal(t, "URL", got.Get("supportedInterfaces.0.url").Str, f.nodes[0].url+"/a2a/typed")
	equal(t, "output modes", got.Get("defaultOutputModes").Raw, `["application/json"]`)
	equal(t, "URL for A2A 0.3", got.Get("url").Str, f.nodes[0].url+"/a2a/typed")
	equal(t, "fields of 0.3 for a client of 1.0", card("ann", "typed", "A2A-Version", "1.0").Get("url").Exists(), false)
	equal(t, "shows the instructions", strings.Contains(got.Raw, "private"), false)

	for want, options := range map[string]httpapi.Options{
		`"https://agents.example/base/a2a/s"`: {PublicURL: "https://agents.example/base"}, `"https://proxy.example/a2a/s"`: {Proxied: true},
	} {
		recorder := httptest.NewRecorder()
		httpapi.New(options).ServeHTTP(recorder, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://proxy.example/a2a/s", nil))
		contains(t, recorder.Body.String(), want)
	}
}

func TestA2A_AcceptsFinalSlash(t *testing.T) {
	f := newProtocolFixture(t)
	equal(t, "call", f.rpc("ann", "/a2a/support/", "ListTasks", `{}`).outcome(), "200 0")
	equal(t, "call without a token", f.rpc("", "/a2a/support/", "ListTasks", `{}`).outcome(), "401 -31401")
	equal(t, "card", f.send("", http.MethodGet, f.nodes[0].url+"/a2a/support/", "").Get("url").Str, f.nodes[0].url+"/a2a/support")
}

func TestA2A_AcceptsFieldNamesOfProtocolBuffers(t *testing.T) {
	f := newProtocolFixture(t)
	task := f.a2a(0, "ann", "support").send(say("write"), a2a.TaskStateInputRequired)
	got := f.rpc("ann", "/a2a/support", "SendMessage", fmt.Sprintf(`{"configuration":{"history_length":0},"message":{"message_id":"m","task_id":%q,
		"role":"ROLE_USER","parts":[{"media_type":"application/json","data":{"call_id":"c1_0","approved":false}}]}}`, task.ID))
	equal(t, "task", got.Get("result.task.id").Str, string(task.ID))
	equal(t, "state", got.Get("result.task.status.state").Str, a2a.TaskStateCompleted.String())
	equal(t, "history", got.Get("result.task.history.#").Int(), 0)
}

func TestDescription_IsShownToCallersWithToken(t *testing.T) {
	f := newProtocolFixture(t)
	for path, field := range map[string]string{
		"/a2a/other": "description", "/a2a/other/.well-known/agent-card.json": "skills.0.description", "/v1/models/other": "description",
		"/v1/models": `data.#(id=="other").description`, "/v1/specs": `specs.#(name=="other").description`,
	} {
		equal(t, path, f.send("ann", http.MethodGet, f.nodes[0].url+path, "").Get(field).Str, "Tracks orders.")
		equal(t, path+" without a token", strings.Contains(f.send("", http.MethodGet, f.nodes[0].url+path, "").Raw, "Tracks"), false)
	}
	equal(t, "MCP tool", f.rpc("ann", "/mcp/other/agent", "tools/list", `{}`).Get("result.tools.0.description").Str, "Tracks orders.")
}
