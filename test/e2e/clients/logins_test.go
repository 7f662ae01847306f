package clients_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// requireServers makes the Runs wait for the login to each server, without a way to decline it.
func (a *assistant) requireServers() *assistant {
	for i := range a.definition.MCPServers {
		a.definition.MCPServers[i].OnDemand = false
		a.definition.MCPServers[i].Description = ""
	}
	return a
}

// forbidFind makes the wiki demand another scope for its next calls.
func (a *assistant) forbidFind(times int) {
	a.servers["wiki"].On(mcptest.CallOf("find"), mcptest.Forbidden(`Bearer error="insufficient_scope", scope="more"`).Times(times))
}

// chatInThread sends a.input as Open WebUI does, and returns the response's text. A second call is its Regenerate.
func (a *assistant) chatInThread() string {
	body := object{"model": "waits", "messages": []object{{"role": "user", "content": a.input}}}
	return a.post("/v1/chat/completions", body, "Psych-Thread", "t", "Psych-History", "full").Get("choices.0.message.content").Str
}

func (a *assistant) recordCount() int {
	records, err := a.options.Store.Read(a.t.Context(), a.run, 0)
	check(a.t, err)
	return len(records)
}

// openLogin consents on the wiki's login page. The result passes the callback to the current node.
func (a *assistant) openLogin() (finish func(connectFor any)) {
	started := a.post(wikiRoute+"/authorize", object{"connect_for": []string{}})
	query, err := consentAt(a.t.Context(), http.DefaultTransport, started.Get("page").Str)
	check(a.t, err)
	return func(connectFor any) {
		got := a.post(wikiRoute+"/authorized", object{"proof": started.Get("proof").Str, "query": query, "connect_for": connectFor})
		contains(a.t, got.Raw, "resumed")
	}
}

// forAgentAndHelper runs a test with a script as the input, and again with a sub-agent that follows the script.
func forAgentAndHelper(t *testing.T, script string, test func(*testing.T, *assistant)) {
	for name, input := range map[string]string{"an agent": script, "a sub-agent": harness.Steps(helperCall(script))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAssistant(t, "wiki", "crm").withHelper().start()
			a.input = input
			test(t, a)
		})
	}
}

func TestLogin_ResumesOnlyTheRunsOfItsServer(t *testing.T) {
	t.Parallel()
	forAgentAndHelper(t, harness.Steps("wiki__find {}"), func(t *testing.T, a *assistant) {
		a.logIn("wiki")
		a.forbidFind(1)
		a.send(a.input).rest(psych.StateSuspended)
		old := a.run
		records := a.recordCount()
		contains(t, a.send(a.input).answer(), "found in wiki")
		a.logIn("crm")
		a.run = old
		a.rest(psych.StateSuspended)
		equal(t, "the old Run's records", a.recordCount(), records)
		equal(t, "the rejected and the repeated call", a.wikiCalls(), 2)
	})
}

func TestLogin_DoesNotResumeAWithdrawnRequest(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki").requireServers().start()
	a.input = harness.Steps("wiki__find {}")
	showOpenAI(a.exchange)
	withdrawn := a.run
	a.openAI(object{"role": "assistant", "content": a.text}, object{"role": "user", "content": "Never mind"})
	a.logIn("wiki")
	contains(t, a.answer(), "Never mind")
	a.run = withdrawn
	a.rest(journal.StateAborted)
	equal(t, "the calls", a.wikiCalls(), 0)
}

// Each of the Run's two servers needs a login, but the Run shows only one at a time.
func TestLogin_WorksInEitherOrder(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki", "crm").requireServers().start()
	shown := a.ask("wiki__find {}").rest(psych.StateSuspended).Waits[0].Server
	a.logIn(map[string]string{"wiki": "crm", "crm": "wiki"}[shown])
	a.logIn(shown)
	contains(t, a.answer(), "found in wiki")
}

func TestLogin_RegenerateContinuesARunThatItDidNotList(t *testing.T) {
	t.Parallel()
	forAgentAndHelper(t, harness.Steps(connectCall("wiki"), "wiki__find {}"), func(t *testing.T, a *assistant) {
		contains(t, a.chatInThread(), "is waiting for authorization")
		first := a.run
		records := a.recordCount()
		contains(t, a.chatInThread(), "is waiting for authorization")
		equal(t, "the records after a Regenerate without a login", a.recordCount(), records)
		a.logInFor([]string{})
		contains(t, a.chatInThread(), "found in wiki")
		equal(t, "the Run that responds", a.run, first)
		equal(t, "the calls", a.wikiCalls(), 1)
	})
}

func TestLogin_AFutileRegenerateDoesNotExtendTheWait(t *testing.T) {
	t.Parallel()
	forAgentAndHelper(t, harness.Steps("wiki__find {}"), func(t *testing.T, a *assistant) {
		a.logIn("wiki")
		a.forbidFind(2)
		contains(t, a.chatInThread(), "is waiting for authorization")
		expiry := a.rest(psych.StateSuspended).Waits[0].ExpiresAt
		contains(t, a.chatInThread(), "is waiting for authorization")
		equal(t, "the attempts", a.wikiCalls(), 2)
		equal(t, "the extension", a.rest(psych.StateSuspended).Waits[0].ExpiresAt.Sub(expiry), 0)
		contains(t, a.chatInThread(), "found in wiki")
	})
}

func TestLogin_AtADrainingProcessContinuesInAnother(t *testing.T) {
	t.Parallel()
	forAgentAndHelper(t, harness.Steps(connectCall("wiki"), "wiki__find {}"), func(t *testing.T, a *assistant) {
		a.send(a.input).asksFor("wiki")
		draining := a.waitFixture
		other := a.start().waitFixture
		finish := a.openLogin()
		a.waitFixture = draining
		check(t, a.runtime.Drain(harness.Timeout(t, testenv.HangTimeout)))
		finish(nil)
		a.waitFixture = other
		contains(t, a.answer(), "found in wiki")
		equal(t, "the calls", a.wikiCalls(), 1)
	})
}

// The wiki rejects a call before the login, but a slow call keeps the Run from suspending until afterwards.
func TestLogin_ReachesARunThatSuspendsLater(t *testing.T) {
	t.Parallel()
	for name, drains := range map[string]bool{"it continues": false, "it is handed over": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			forAgentAndHelper(t, harness.Script([]string{"wiki__find {}", "crm__find {}"}), func(t *testing.T, a *assistant) {
				a.logIn("wiki")
				a.logIn("crm")
				a.forbidFind(3)
				a.ask("wiki__find {}").rest(psych.StateSuspended) // its step-up provides the login page
				finish := a.openLogin()
				a.rest(psych.StateSuspended)
				release := make(chan struct{})
				a.servers["crm"].On(mcptest.CallOf("find"), mcptest.Until(release))
				a.send(a.input)
				harness.WaitUntil(t, "only the slow call is in flight", func() bool {
					return a.wikiCalls() == 3 && a.callsInFlight("wiki") == 0 && a.callsInFlight("crm") == 1
				})
				finish([]string{})
				if drains {
					_ = a.runtime.Drain(harness.Timeout(t, 50*time.Millisecond)) // it cannot finish before the slow call
				}
				close(release)
				if drains {
					check(t, a.runtime.Close(harness.Timeout(t, testenv.HangTimeout)))
					a.start()
				}
				contains(t, a.answer(), "found in wiki", "found in crm")
			})
		})
	}
}

func (a *assistant) callsInFlight(alias string) (calls int) {
	connections, err := a.runtime.Connections(a.t.Context(), harness.Acme.Tenant)
	check(a.t, err)
	for _, one := range connections {
		if one.URL == a.servers[alias].URL() {
			calls += one.CallsInFlight
		}
	}
	return calls
}

func TestLogin_LeavesALateRequestToConnectOpenUnlessListed(t *testing.T) {
	t.Parallel()
	for _, listed := range []bool{false, true} {
		a := newAssistant(t, "wiki", "crm").start()
		a.logIn("crm")
		release := make(chan struct{})
		a.servers["crm"].On(mcptest.CallOf("find"), mcptest.Until(release))
		a.send(harness.Script([]string{connectCall("wiki"), "crm__find {}"}))
		harness.WaitUntil(t, "the slow call is in flight", func() bool { return a.callsInFlight("crm") == 1 })
		if listed {
			a.logInFor([]string{a.run})
			close(release)
			contains(t, a.answer(), "is connected")
			continue
		}
		a.logInFor([]string{})
		records, err := a.options.Store.Read(t.Context(), a.run, 0)
		close(release)
		check(t, err)
		isWakeUp := func(record journal.Record) bool { return record.Entry.Type() == journal.TypeChildChanged }
		equal(t, "the login has woken the Run", slices.ContainsFunc(records, isWakeUp), false)
	}
}
