package clients_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
)

// decideOverHTTP makes a decision as the colleague boss.
func (f *protocolFixture) decideOverHTTP(run, action, body string) response {
	f.t.Helper()
	got := f.send("boss", http.MethodPost, f.nodes[0].url+"/v1/runs/"+run+"/"+action, body)
	if got.status >= 300 {
		f.t.Fatal(got.Raw)
	}
	return got
}

func TestA2A_LateDecisionDoesNotReachNextCall(t *testing.T) {
	approval := a2a.NewDataPart(map[string]any{"approved": true})
	for name, test := range map[string]struct {
		input string
		part  *a2a.Part
	}{
		"text":       {"write twice", a2a.NewTextPart("approve")},
		"data":       {"write twice", approval},
		"other call": {"write and drop", a2a.NewTextPart("approve")},
	} {
		t.Run(name, func(t *testing.T) {
			f := newProtocolFixture(t)
			first, second := f.a2a(0, "approver", "support"), f.a2a(1, "approver", "support")
			task := first.send(say(test.input), a2a.TaskStateInputRequired)
			f.decideOverHTTP(string(task.ID), "deny", `{"call_id":"c1_0","wait":true}`)
			_, err := first.ListTasks(t.Context(), &a2a.ListTasksRequest{}) // a listing is not a prompt
			check(t, err)

			late := message(task.TaskInfo(), test.part)
			for _, client := range []a2aClient{second, first} { // the retry must not decide what the refusal has shown
				refused := client.send(late, a2a.TaskStateInputRequired)
				contains(t, statusText(refused), agentrun.NotShown, "requires approval")
				equal(t, "the mark", refused.Status.Message.Metadata["psych/refused"], any(true))
			}
			equal(t, "calls", f.ledger.Ran(), [3]int32{})
			first.send(message(task.TaskInfo(), test.part), a2a.TaskStateCompleted)
			ran := f.ledger.Ran()
			equal(t, "calls after a new reply", ran[1]+ran[2], 1)
		})
	}
}

func TestA2A_StreamedWaitTakesPlainReply(t *testing.T) {
	f := newProtocolFixture(t)
	client := f.a2a(1, "approver", "support")
	task := client.send(say("write twice"), a2a.TaskStateInputRequired)
	_, _, err := client.stream(client.SendStreamingMessage(t.Context(), protocolReply(task, "approve")), nil)
	check(t, err)
	client.send(protocolReply(task, "approve"), a2a.TaskStateCompleted)
	equal(t, "writes", f.ledger.Writes.Load(), 2)
}

func TestA2A_LateDecisionDoesNotSteer(t *testing.T) {
	f := newProtocolFixture(t)
	client := f.a2a(0, "approver", "support")
	task := client.send(say("write"), a2a.TaskStateInputRequired)
	steering := fmt.Sprintf("%s/v1/conversations/%s/messages", f.nodes[0].url, task.ID)
	f.send("ann", http.MethodPost, steering, `{"input":"hold","mode":"steer"}`)
	f.decideOverHTTP(string(task.ID), "deny", `{}`)
	_, err := client.SendMessage(t.Context(), protocolReply(task, "approve"))
	wantError(t, err, a2a.ErrUnsupportedOperation)
	contains(t, fmt.Sprint(err), "boss has made it")
	f.releaseModel()
}

const answerRed = `"answer":{"question":{"action":"accept","content":{"answer":"red"}}}`

func TestMCP_LateInputDoesNotReachNextQuestion(t *testing.T) {
	f := newProtocolFixture(t)
	call := func(arguments string) response {
		return f.rpc("ann", "/mcp/support/agent", "tools/call", `{"name":"support","arguments":`+arguments+`}`)
	}
	run := call(`{"input":"ask twice"}`).Get("result._meta.psych/run").Str
	f.decideOverHTTP(run, "answer", `{"call_id":"c1_0","wait":true,`+answerRed+`}`)
	contains(t, call(fmt.Sprintf(`{"run_id":%q,"input":"late"}`, run)).Raw, agentrun.NotShown, "Which colour?")
	contains(t, call(fmt.Sprintf(`{"run_id":%q,"input":"blue"}`, run)).Raw, "Result: red, blue")
}

func TestNotice_LateAnswerDoesNotReachQuestionWithSameText(t *testing.T) {
	f := newProtocolFixture(t)
	messages := []object{{"role": "user", "content": "ask again"}}
	send := func() response {
		body, err := json.Marshal(object{"model": "support", "messages": messages})
		check(t, err)
		return f.send("ann", http.MethodPost, f.nodes[0].url+"/v1/chat/completions", string(body))
	}
	answer := func(to response, text string) response {
		messages = append(messages, object{"role": "assistant", "content": to.Get("choices.0.message.content").Str}, object{"role": "user", "content": text})
		return send()
	}
	asked := send()
	f.decideOverHTTP(asked.Get("psych.run_id").Str, "answer", `{"wait":true,`+answerRed+`}`)
	asked = answer(asked, "late")
	contains(t, asked.Get("choices.0.message.content").Str, "Which colour?")
	contains(t, answer(asked, "blue").Raw, "Result: red, blue")
}

func TestDecision_StreamStartsAtTheDecision(t *testing.T) {
	f := newProtocolFixture(t)
	run := f.send("ann", http.MethodPost, f.nodes[0].url+"/v1/runs", `{"spec":"support","input":"write twice","wait":true}`).Get("run_id").Str
	for _, body := range []string{`{"stream":true,"call_id":"c1_0"}`, `{"stream":true,"seen":1000}`} {
		waiting := f.send("ann", http.MethodGet, f.nodes[0].url+"/v1/runs/"+f.awaitNewest("suspended"), "")
		first := f.decideOverHTTP(run, "approve", body)
		if first.Get("type").Str != "resumed" || first.Get("call_id").Str != waiting.Get("waits.0.call_id").Str {
			t.Errorf("the stream starts with %s", first.Raw)
		}
	}
}
