package clients_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// quietPoll is how often a user looks at their Runs while they wait for them.
	quietPoll = 200 * time.Millisecond
	// quietWriteTimeout is how long a step waits for writes, which the agent may never make.
	quietWriteTimeout = 1500 * time.Millisecond
)

// quietUser takes one walk, in a thread named "t".
type quietUser struct {
	quietWalk

	world *quietWorld
	// written counts the user's messages, and accepted holds the text of those that the runtime has accepted.
	written  int
	accepted []string
	// rejections holds the response to each message that the runtime has rejected.
	rejections []string
	// hasQueued means that a message after the last one of chat has got a Run of its own. An edit would drop that message while it
	// is queued, so the runtime rejects the edit. rejectedEdits counts those.
	hasQueued     bool
	rejectedEdits int
	// chat holds the messages that the user's client shows, without those that steer or are queued. chatRun is the Run of the last.
	chat    []string
	chatRun string
	// disconnect closes the stream of the latest message, and streams tracks the readers of all streams.
	disconnect func()
	streams    sync.WaitGroup
	// logins holds the call IDs of the waits for which the user has logged in.
	logins []string
	broken []string
}

func newQuietUser(w *quietWorld, walk quietWalk) *quietUser {
	return &quietUser{quietWalk: walk, world: w, disconnect: func() {}}
}

func (u *quietUser) walk() quietResult {
	for _, step := range u.steps {
		if step.action == "send" {
			u.finishRuns()
		} else {
			u.awaitMoment(step)
		}
		u.take(step)
	}
	u.finishRuns()
	u.streams.Wait()
	return u.result()
}

func (u *quietUser) awaitMoment(step quietStep) {
	ctx, cancel := context.WithTimeout(u.world.t.Context(), quietWriteTimeout)
	defer cancel()
	for range step.writes {
		select {
		case <-u.world.arrivals[u.principal()]:
		case <-ctx.Done():
		}
	}
	time.Sleep(step.delay)
}

func (u *quietUser) take(step quietStep) {
	if step.action == "stop" {
		u.stop()
		return
	}
	for arrivals := u.world.arrivals[u.principal()]; len(arrivals) > 0; {
		<-arrivals
	}
	text := u.write(step)
	var got walkResponse
	switch step.action {
	case "send":
		got = u.send(text)
	case "interrupt":
		got = u.interrupt(text)
	case "edit":
		got = u.replaceLast(text)
	default:
		got = u.sendToConversation(object{"input": text, "mode": step.action})
	}
	if step.action == "edit" && u.hasQueued && got.Get("error.code").Str == "run_unfinished" {
		u.rejectedEdits++
		return
	}
	if got.status >= http.StatusBadRequest || got.Get("error.code").Exists() {
		u.rejections = append(u.rejections, fmt.Sprintf("%s %s got %d %s", step.action, text, got.status, got.Raw))
		return
	}
	u.accepted = append(u.accepted, text)
	switch step.action {
	case "send", "interrupt":
		u.chat = append(u.chat, text)
		u.chatRun = got.run
	case "edit":
		u.chat[len(u.chat)-1] = text
		u.chatRun = got.run
	}
	u.hasQueued = got.run != u.chatRun
}

// write returns the text of a step's message. An edit that asks for the same is a Regenerate, so it keeps the whole text.
func (u *quietUser) write(step quietStep) string {
	u.written++
	id := fmt.Sprint(u.principal(), "m", u.written)
	switch {
	case step.shape != quietSame:
		return fmt.Sprintf("%s %s %s", id, step.shape, id)
	case len(u.chat) == 0:
		return fmt.Sprintf("%s single %s", id, id)
	case step.action == "edit":
		return u.lastMessage()
	default:
		_, request, _ := strings.Cut(u.lastMessage(), " ")
		return id + " " + request
	}
}

func (u *quietUser) lastMessage() string { return u.chat[len(u.chat)-1] }

func (u *quietUser) send(text string) walkResponse {
	switch u.via {
	case "api":
		return u.do("POST /v1/runs", object{"spec": "agent", "thread": "t", "input": text})
	case "a2a":
		message := object{"messageId": messageID(text), "contextId": "t", "role": "ROLE_USER", "parts": []object{{"text": text}}}
		got := u.callA2A("SendMessage", object{"message": message, "configuration": object{"returnImmediately": true}})
		got.run = got.Get("result.task.id").Str
		return got
	case "openai", "threadless":
		return u.complete(u.chat, text)
	default:
		return u.postChat(u.loadChat(), messageID(text), text, "submit-message")
	}
}

func (u *quietUser) interrupt(text string) walkResponse {
	switch u.via {
	case "api":
		return u.sendToConversation(object{"input": text, "mode": "interrupt"})
	case "a2a", "threadless": // a new message would leave the earlier Run working
		u.stop()
	}
	return u.send(text)
}

// replaceLast edits the chat's last message, or regenerates its response. A2A has neither, so its user turns to the HTTP API.
func (u *quietUser) replaceLast(text string) walkResponse {
	switch u.via {
	case "api", "a2a":
		return u.sendToConversation(object{"input": text, "replaces": u.chatRun})
	case "openai", "threadless":
		u.stop() // these clients offer neither while a response streams
		return u.complete(u.chat[:len(u.chat)-1], text)
	}
	messages := u.loadChat()
	at := slices.IndexFunc(messages, func(message gjson.Result) bool {
		return message.Get("role").Str == "user" && strings.Contains(message.Raw, u.lastMessage())
	})
	if at < 0 { // the message has answered a question
		return u.send(text)
	}
	trigger := "submit-message"
	if text == u.lastMessage() {
		trigger = "regenerate-message"
		if u.via == "ag-ui" { // the same request would follow a Run that has not finished
			u.stop()
		}
	}
	return u.postChat(messages[:at], messages[at].Get("id").Str, text, trigger)
}

func (u *quietUser) stop() {
	switch u.via {
	case "api":
		u.do("POST /v1/runs/"+u.chatRun+"/cancel", object{})
	case "a2a":
		u.callA2A("CancelTask", object{"id": u.chatRun})
	case "ag-ui":
		u.do("POST /v1/specs/agent/threads/t/cancel", object{})
	default:
		u.disconnect()
		time.Sleep(20 * time.Millisecond) // the runtime learns of a disconnect only a moment later
	}
}

func (u *quietUser) sendToConversation(message object) walkResponse {
	return u.do(messagesRoute(u.do("GET /v1/runs/"+u.chatRun, nil).Result), message)
}

func (u *quietUser) callA2A(method string, params object) walkResponse {
	return u.do("POST /a2a/agent", object{"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
}

// complete sends a message in the OpenAI protocol, after the user's earlier ones.
func (u *quietUser) complete(earlier []string, text string) walkResponse {
	var messages []object
	for _, content := range earlier {
		messages = append(messages, object{"role": "user", "content": content}, object{"role": "assistant", "content": "Done."})
	}
	messages = append(messages, object{"role": "user", "content": text})
	return u.do(completions, object{"model": "agent", "stream": true, "messages": messages})
}

func (u *quietUser) loadChat() []gjson.Result {
	return u.do("GET /v1/specs/agent/"+u.via+"/t/messages", nil).Get("messages").Array()
}

// postChat sends a message in AG-UI or the AI SDK's protocol, after those that the page has loaded.
func (u *quietUser) postChat(earlier []gjson.Result, id, text, trigger string) walkResponse {
	var messages []any
	for _, message := range earlier {
		messages = append(messages, json.RawMessage(message.Raw))
	}
	route := "POST /v1/specs/agent/" + u.via
	if u.via == "ag-ui" {
		messages = append(messages, object{"id": id, "role": "user", "content": text})
		return u.do(route, object{"threadId": "t", "runId": fmt.Sprint("r", u.written), "messages": messages})
	}
	messages = append(messages, object{"id": id, "role": "user", "parts": []object{{"type": "text", "text": text}}})
	return u.do(route, object{"id": "t", "trigger": trigger, "messages": messages})
}

// runs lists the user's Runs, including those of sub-agents.
func (u *quietUser) runs() []gjson.Result {
	return u.do("GET /v1/runs?limit=200&principal="+u.principal(), nil).Get("runs").Array()
}

// finishRuns does whatever the user's Runs wait for, until all have finished.
func (u *quietUser) finishRuns() {
	var unfinished []gjson.Result
	for deadline := time.Now().Add(testenv.HangTimeout); time.Now().Before(deadline); {
		time.Sleep(quietPoll)
		unfinished = slices.DeleteFunc(u.runs(), func(run gjson.Result) bool { return journal.Status(run.Get("status").Str).Ended() })
		if len(unfinished) == 0 {
			return
		}
		for _, run := range unfinished {
			if run.Get("status").Str == string(journal.StatusSuspended) && run.Get("kind").Str == "agent" {
				u.resolveWait(u.do("GET /v1/runs/"+run.Get("run_id").Str, nil))
			}
		}
	}
	u.report("these Runs do not finish: %v", unfinished)
}

// resolveWait approves a Run's first wait, answers it or logs in for it.
func (u *quietUser) resolveWait(run walkResponse) {
	u.checkNoMessageIsStuck(run)
	wait := run.Get("waits.0")
	callID := wait.Get("call_id").Str
	switch wait.Get("kind").Str {
	case "approval":
		u.do("POST /v1/runs/"+run.run+"/approve", object{"call_id": callID, "seen": run.Get("seq").Int()})
	case "question":
		answer := json.RawMessage(`{"question":{"action":"accept","content":{"answer":"Yes."}}}`)
		u.do("POST /v1/runs/"+run.run+"/answer", object{"call_id": callID, "answer": answer})
	case "authorization":
		if !slices.Contains(u.logins, callID) { // the Run continues only a moment after the login
			u.logins = append(u.logins, callID)
			u.logIn()
		}
	}
}

func (u *quietUser) logIn() {
	const route = "POST /v1/specs/agent/servers/wiki/"
	started := u.do(route+"authorize", object{})
	page := started.Get("page").Str
	if page == "" { // the user has just logged in for another Run
		return
	}
	query, err := consentAt(u.world.t.Context(), u.world.client.Transport, page)
	if err != nil {
		u.world.t.Errorf("cannot log in: %v", err)
		return
	}
	u.do(route+"authorized", object{"proof": started.Get("proof").Str, "query": query})
}

// do sends a request, whose body may be nil. If the response is a stream, the client keeps reading it in the background.
func (u *quietUser) do(route string, body object) walkResponse {
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body)
	}
	ctx, cancel := context.WithCancel(u.world.t.Context())
	method, path, _ := strings.Cut(route, " ")
	request, _ := http.NewRequestWithContext(ctx, method, u.world.url+path, bytes.NewReader(encoded))
	request.Header.Set("Authorization", "Bearer "+u.token())
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("A2A-Version", "1.0")
	if u.via == "openai" {
		request.Header.Set("Psych-Thread", "t")
	}
	response, err := u.world.client.Do(request)
	if err != nil {
		cancel()
		u.world.t.Errorf("%s: %v", route, err)
		return walkResponse{}
	}
	read := func() []byte {
		defer cancel()
		defer response.Body.Close()
		content, _ := io.ReadAll(response.Body) // the user may disconnect
		return content
	}
	got := walkResponse{status: response.StatusCode, run: response.Header.Get("Psych-Run")}
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		u.disconnect = cancel
		u.streams.Go(func() { read() })
		return got
	}
	got.Result = gjson.Result{Type: gjson.JSON, Raw: string(read())} // the AI SDK's errors are plain text
	if got.run == "" {
		got.run = got.Get("run_id").Str
	}
	if got.status >= http.StatusInternalServerError {
		u.report("%s returned %d %s", route, got.status, got.Raw)
	}
	return got
}
