package clients_test

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

const loginNotice = "needs the user's OAuth consent"

// chatSender sends a.input as the first message of a chat, and returns the response.
type chatSender func(a *assistant, thread string, headers ...string) string

var chatSenders = map[string]chatSender{
	"OpenAI": func(a *assistant, thread string, headers ...string) string {
		return a.complete(append(headers, "Psych-Thread", thread)...)
	},
	"OpenAI with the full history": func(a *assistant, thread string, headers ...string) string {
		return a.complete(append(headers, "Psych-Thread", thread, "Psych-History", "full")...)
	},
	"AG-UI": func(a *assistant, thread string, headers ...string) string {
		message := object{"id": "m", "role": "user", "content": a.input}
		body := object{"threadId": thread, "runId": fmt.Sprint(a.requests.Add(1)), "messages": []object{message}}
		return a.post("/v1/specs/waits/ag-ui", body, headers...).Raw
	},
	"AI SDK": func(a *assistant, thread string, headers ...string) string {
		message := object{"id": "m", "role": "user", "parts": []object{{"type": "text", "text": a.input}}}
		return a.post("/v1/specs/waits/ai-sdk", object{"id": thread, "messages": []object{message}}, headers...).Raw
	},
}

func (a *assistant) complete(headers ...string) string {
	body := object{"model": "waits", "messages": []object{{"role": "user", "content": a.input}}}
	return a.post("/v1/chat/completions", body, headers...).Raw
}

// newWikiReader returns an assistant that cannot start without a login to the wiki, and whose input makes one call there.
func newWikiReader(t *testing.T) *assistant {
	a := newAssistant(t, "wiki").requireServers().start()
	a.input = harness.Steps("wiki__find {}")
	return a
}

func forEachChat(t *testing.T, test func(*testing.T, *assistant, chatSender)) {
	t.Parallel()
	for name, send := range chatSenders {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newWikiReader(t), send)
		})
	}
}

// expectResumed checks that a login has resumed exactly the wanted Runs, and that they complete.
func (a *assistant) expectResumed(resumed []string, want ...string) {
	a.t.Helper()
	if !slices.Equal(slices.Sorted(slices.Values(resumed)), slices.Sorted(slices.Values(want))) {
		a.t.Fatalf("the login has resumed %v, want %v", resumed, want)
	}
	for _, a.run = range want {
		contains(a.t, a.answer(), "found in wiki")
	}
}

// Without a thread, each Regenerate starts another Run.
func TestChatLogin_AfterTwoRegeneratesCallsOnce(t *testing.T) {
	t.Parallel()
	a := newWikiReader(t)
	for range 3 {
		contains(t, a.complete(), loginNotice)
	}
	a.start() // another node receives the login
	a.expectResumed(a.logInFor([]string{a.run}), a.run)
	equal(t, "the calls", a.wikiCalls(), 1)
}

func TestChatLogin_ResumesAnotherChatWhenTheUserReturns(t *testing.T) {
	forEachChat(t, func(t *testing.T, a *assistant, send chatSender) {
		contains(t, send(a, "left"), loginNotice)
		left := a.run
		contains(t, send(a, "linked"), loginNotice)
		a.expectResumed(a.logInFor([]string{a.run}), a.run)
		equal(t, "the page of a second login", a.post(wikiRoute+"/authorize", object{"connect_for": []string{}}).Get("page").Raw, `""`)
		equal(t, "the calls", a.wikiCalls(), 1)

		contains(t, send(a, "left"), "found in wiki")
		equal(t, "the Run that responds", a.run, left)
		equal(t, "the calls after the user has returned", a.wikiCalls(), 2)
	})
}

func TestChatLogin_AppliesAfterARevokedGrant(t *testing.T) {
	forEachChat(t, func(t *testing.T, a *assistant, send chatSender) {
		a.logIn("wiki")
		a.issuers["wiki"].RevokeGrants()
		a.issuers["wiki"].RevokeTokens()
		_, err := a.runtime.Reconnect(t.Context(), harness.Acme, a.servers["wiki"].URL())
		check(t, err)
		a.start() // it has no list of the wiki's tools
		contains(t, send(a, "left"), loginNotice)
		contains(t, send(a, "linked"), loginNotice)
		a.expectResumed(a.logInFor([]string{a.run}), a.run)
	})
}

// The user has logged in on the page Servers, which names no Run.
func TestChatLogin_ForNoRunContinuesFromTheChat(t *testing.T) {
	t.Parallel()
	for name, comeBack := range map[string]func(*assistant){
		"the notice's link": func(a *assistant) { a.post(wikiRoute+"/authorize", object{"connect_for": []string{a.run}}) },
		"AG-UI's resume":    func(a *assistant) { a.agUI([]object{{"interruptId": a.id, "status": "resolved"}}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newWikiReader(t)
			a.thread = "t"
			showAGUI(a.exchange)
			a.expectResumed(a.logInFor([]string{}))
			comeBack(a)
			harness.WaitUntil(t, "the Run calls the wiki", func() bool { return a.wikiCalls() == 1 })
			contains(t, a.answer(), "found in wiki")
		})
	}
}

// The notice advises the user to send another message after the login.
func TestChatLogin_ForNoRunLetsTheNextMessageTakeOver(t *testing.T) {
	t.Parallel()
	for _, thread := range []string{"", "t"} {
		a := newWikiReader(t)
		a.thread = thread
		showOpenAI(a.exchange)
		first := a.run
		a.expectResumed(a.logInFor([]string{}))
		contains(t, a.openAI(object{"role": "assistant", "content": a.text}, object{"role": "user", "content": "Done"}).Raw, "You wrote: Done")
		isRequest := func(message model.Message) bool { return message.Text == a.input }
		equal(t, "the model reads the first request", slices.ContainsFunc(a.request.Load().Messages, isRequest), true)
		a.run = first
		a.rest(journal.StateAborted)
	}
}

func TestChatLogin_WithoutConnectForResumesEveryChat(t *testing.T) {
	forEachChat(t, func(t *testing.T, a *assistant, send chatSender) {
		contains(t, send(a, "first"), loginNotice)
		first := a.run
		contains(t, send(a, "second"), loginNotice)
		a.expectResumed(a.logInFor(nil), first, a.run)
	})
}

func TestChatLogin_ResumesAJobWithAKey(t *testing.T) {
	forEachChat(t, func(t *testing.T, a *assistant, send chatSender) {
		contains(t, a.complete("Idempotency-Key", "without a thread"), loginNotice)
		first := a.run
		contains(t, send(a, "t", "Idempotency-Key", "in a thread"), loginNotice)
		a.expectResumed(a.logInFor([]string{}), first, a.run)
	})
}

// A request without a key joins the job's Run, as when its user opens the thread in a chat UI.
func TestChatLogin_ResumesAJobThatAChatHasJoined(t *testing.T) {
	forEachChat(t, func(t *testing.T, a *assistant, send chatSender) {
		contains(t, send(a, "t", "Idempotency-Key", "job"), loginNotice)
		job := a.run
		contains(t, send(a, "t"), loginNotice)
		equal(t, "the Run that responds", a.run, job)
		a.expectResumed(a.logInFor([]string{}), job)
	})
}

func TestChatLogin_ResumesARunThatHasHadATurn(t *testing.T) {
	forEachChat(t, func(t *testing.T, a *assistant, send chatSender) {
		a.thinking = func() {
			a.thinking = nil
			a.issuers["wiki"].RevokeGrants()
			a.issuers["wiki"].RevokeTokens()
		}
		contains(t, send(a, "t"), loginNotice)
		a.logInFor([]string{})
		contains(t, send(a, "t"), loginNotice)
		a.expectResumed(a.logInFor([]string{}), a.run)
	})
}

// The wiki's tools are known, so each chat's Run finds out only in its first turn that it needs a login.
func TestChatLogin_ContinuesOnlyItsChatAfterATurn(t *testing.T) {
	t.Parallel()
	find := harness.Steps("wiki__find {}")
	senders := maps.Clone(chatSenders)
	senders["the HTTP API with the label"] = func(a *assistant, _ string, _ ...string) string {
		body := object{"spec": "waits", "input": a.input, "metadata": object{"psych.chat": "mine"}, "wait": true}
		a.run = a.post("/v1/runs", body).Get("run_id").Str
		return ""
	}
	for agent, input := range map[string]string{"an agent": find, "a sub-agent": harness.Steps(helperCall(find))} {
		for name, send := range senders {
			t.Run(agent+", "+name, func(t *testing.T) {
				t.Parallel()
				a := newAssistant(t)
				a.add("wiki", mcptest.Protection{Scopes: map[string][]string{mcptest.CallOf("find"): {"more"}}, Challenge: startWithReading})
				a.requireServers().withHelper().start().logIn("wiki")
				a.input = input
				job := a.send(find).run
				a.rest(psych.StateSuspended)
				send(a, "left")
				a.run = cmp.Or(a.rest(psych.StateSuspended).Waits[0].Origin.RunID, a.run) // the Run that makes the call
				left := a.run
				records := a.recordCount()
				send(a, "linked")
				a.rest(psych.StateSuspended)
				a.logInFor([]string{a.run}, a.run, job)
				contains(t, a.answer(), "found in wiki")
				a.run = job
				contains(t, a.answer(), "found in wiki")
				a.run = left
				equal(t, "the records of the other chat", a.recordCount(), records)
			})
		}
	}
}

// The chat's first response ends with the approval, and only its second with the login.
func TestChatLogin_ContinuesOnlyItsChatAfterAnApproval(t *testing.T) {
	t.Parallel()
	a := newAssistant(t)
	a.add("wiki", mcptest.Protection{Scopes: map[string][]string{mcptest.CallOf("find"): {"more"}}, Challenge: startWithReading})
	a.options.Approvals = approval.Rules{Always: []string{"wiki__find"}}
	a.requireServers().start().logIn("wiki")
	a.token = "approver"
	a.input = harness.Steps("wiki__find {}")
	approveIn := func(thread string) {
		a.thread = thread
		showAISDK(a.exchange)
		contains(t, decideAISDK(a.exchange, choice{action: waitkind.Approve}), loginNotice)
	}
	approveIn("left")
	left := a.run
	records := a.recordCount()
	approveIn("linked")
	a.logInFor([]string{a.run})
	contains(t, a.answer(), "found in wiki")
	a.run = left
	equal(t, "the records of the other chat", a.recordCount(), records)
}

func startWithReading(status int, challenge map[string]string) {
	if status == http.StatusUnauthorized {
		challenge["scope"] = "read"
	}
}

func TestChatLogin_ResumesAStepUp(t *testing.T) {
	t.Parallel()
	for _, request := range []string{mcptest.CallOf("find"), "tools/list"} {
		for name, send := range chatSenders {
			t.Run(request+", "+name, func(t *testing.T) {
				t.Parallel()
				a := newAssistant(t)
				a.add("wiki", mcptest.Protection{Scopes: map[string][]string{request: {"more"}}, Challenge: startWithReading})
				a.requireServers().start().logIn("wiki")
				a.input = harness.Steps("wiki__find {}")
				contains(t, send(a, "t"), loginNotice)
				a.logInFor([]string{})
				contains(t, a.answer(), "found in wiki")
			})
		}
	}
}

func TestChatLogin_ResumesTheRunsOfA2AAndTheHTTPAPI(t *testing.T) {
	t.Parallel()
	a := newWikiReader(t)
	message := object{"messageId": "m", "role": "ROLE_USER", "parts": []object{{"text": a.input}}}
	task := a.a2a("SendMessage", object{"message": message}).Get("result.task")
	equal(t, "the task's state", task.Get("status.state").Str, "TASK_STATE_AUTH_REQUIRED")
	a.run = a.post("/v1/runs", object{"spec": "waits", "thread": "t", "input": a.input}).Get("run_id").Str
	a.rest(psych.StateSuspended)
	contains(t, a.post("/v1/specs/waits/ai-sdk/t/stream", nil).Raw, loginNotice) // a page only watches the Run
	a.expectResumed(a.logInFor([]string{}), task.Get("id").Str, a.run)
}
