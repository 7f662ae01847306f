package clients_test

import (
	"net/http"
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

const wikiRoute = "/v1/specs/waits/servers/wiki"

// logInFor logs in to the wiki with connect_for, and returns the Runs that this has resumed.
//
// To learn which scopes are missing, the start of a login resumes the Runs that need more, and they suspend again. A user takes
// longer than that to consent, so logInFor first waits for the Runs in retried.
func (a *assistant) logInFor(runs any, retried ...string) (resumed []string) {
	a.t.Helper()
	started := a.post(wikiRoute+"/authorize", object{"connect_for": runs})
	for _, id := range retried {
		_, err := a.runtime.Wait(harness.Timeout(a.t, testenv.HangTimeout), id)
		check(a.t, err)
	}
	query, err := consentAt(a.t.Context(), http.DefaultTransport, started.Get("page").Str)
	check(a.t, err)
	got := a.post(wikiRoute+"/authorized", object{"proof": started.Get("proof").Str, "query": query, "connect_for": runs})
	contains(a.t, got.Raw, "resumed")
	for _, id := range got.Get("resumed").Array() {
		resumed = append(resumed, id.Str)
	}
	return resumed
}

func (a *assistant) wikiCalls() int { return len(a.servers["wiki"].Requests(mcptest.CallOf("find"))) }

func TestConnectFor_ResumesOnlyTheListedRun(t *testing.T) {
	t.Parallel()
	script := harness.Steps(connectCall("wiki"), "wiki__find {}")
	for name, input := range map[string]string{"an agent": script, "a sub-agent": harness.Steps(helperCall(script))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAssistant(t, "wiki").withHelper().start()
			a.send(input).asksFor("wiki")
			left := a.run
			a.send(input).asksFor("wiki")
			a.logInFor([]string{a.run})
			contains(t, a.answer(), "found in wiki")
			a.run = left
			a.asksFor("wiki")
			equal(t, "the calls", a.wikiCalls(), 1)

			equal(t, "the page", a.post(wikiRoute+"/authorize", object{"connect_for": []string{left}}).Get("page").Raw, `""`)
			contains(t, a.answer(), "found in wiki")
			equal(t, "the calls after the other card", a.wikiCalls(), 2)
		})
	}
}

func TestConnectFor_IsOptional(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki").start()
	a.ask(connectCall("wiki")).asksFor("wiki")
	a.ask(connectCall("wiki")).asksFor("wiki")
	equal(t, "the Runs that an empty list resumes", len(a.logInFor([]string{})), 0)
	equal(t, "the page", a.post(wikiRoute+"/authorize", object{"connect_for": []string{}}).Get("page").Raw, `""`)
	a.disconnect("wiki")
	equal(t, "the Runs that an unknown ID resumes", len(a.logInFor([]string{"run_unknown\x00"})), 0)
	a.disconnect("wiki")
	equal(t, "the Runs that null resumes", len(a.logInFor(nil)), 2)

	for _, operation := range []string{"/authorize", "/authorized"} {
		message := func(value any) string {
			return a.post(wikiRoute+operation, object{"connect_for": value}).Get("error.message").Str
		}
		equal(t, "the error for a string", message(a.run), "connect_for must be an array of strings")
		equal(t, "the error for a long list", message(make([]string, 101)), "connect_for has more than 100 items")
	}
}

func TestConnectFor_AlwaysResumesARunThatNeedsTheLogin(t *testing.T) {
	t.Parallel()
	a := newAssistant(t, "wiki")
	a.definition.MCPServers[0].OnDemand = false
	a.start().ask("wiki__find {}").rest(psych.StateSuspended)
	a.logInFor([]string{})
	contains(t, a.answer(), "found in wiki")
}

func TestConnectFor_DecidesForARunWithAnotherWait(t *testing.T) {
	t.Parallel()
	const question = `ask_user {"question":"Which?"}`
	a := newAssistant(t, "wiki").start()
	a.send(harness.Script([]string{connectCall("wiki"), question})).rest(psych.StateSuspended)
	a.send(harness.Script([]string{question, connectCall("wiki")})).rest(psych.StateSuspended)
	if resumed := a.logInFor([]string{a.run}); !slices.Equal(resumed, []string{a.run}) {
		t.Errorf("the login has resumed %v, want only %s", resumed, a.run)
	}
	equal(t, "the remaining waits", len(a.rest(psych.StateSuspended).Waits), 1)
}
