package servers_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

var acmeAdmin = access.Caller{Scope: psych.Scope{Tenant: "acme", Principal: "ops"}, Roles: []access.Role{access.Admin}}

// inChat runs a test in virtual time, with a durable store.
func inChat(t *testing.T, test func(t testing.TB, u chatUser, server sessionServer)) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := newSessionServer(t)
		options := sessionOptions(harness.NewStore(t), "s__click")
		options.MCP.IdleClose = sessionIdle
		test(t, startChatUser(t, options, server.spec()), server)
	})
}

func TestConversationSession_IsSharedOnlyByItsRuns(t *testing.T) {
	for name, store := range map[string]func(testing.TB) journal.Store{
		"SQLite":    harness.NewStore,
		"in memory": func(testing.TB) journal.Store { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				u := startChatUser(t, sessionOptions(store(t)), newSessionServer(t).spec())
				pens := u.send("", lookScript)
				session := u.answer(pens)
				if other := u.answer(u.send("", lookScript)); other == session {
					t.Errorf("two conversations have the session %s", session)
				}
				second := u.send(pens, lookScript)
				sameSession(t, "a follow-up", u.answer(second), session)
				sameSession(t, "a regenerated response", u.answer(u.send(pens, lookScript, psych.Replacing(second))), session)
				sameSession(t, "an edit of the first message", u.answer(u.send(pens, lookScript, psych.Replacing(pens))), session)

				working := u.send(pens, harness.Steps("s__hang {}"))
				time.Sleep(time.Second)
				sameSession(t, "an edit during a call", u.answer(u.send(pens, lookScript, psych.Replacing(working))), session)
			})
		})
	}
}

func TestConversationSession_LastsUntilIdleAfterTheLastRun(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, server sessionServer) {
		first := u.send("", lookScript)
		session := u.answer(first)
		waiting := u.held(u.send(first, clickScript))
		time.Sleep(2 * sessionIdle)
		sameSession(t, "a slow approval", u.approve(waiting), session)

		// The time counts from the end of the Run, and not from its last request.
		waiting = u.held(u.send(first, clickScript))
		time.Sleep(sessionIdle / 2)
		testfail.On(t, u.runtime.As(ann).Cancel(t.Context(), waiting))
		time.Sleep(sessionIdle - time.Second)
		server.expectEnded(t, "just before the limit", session, false)
		time.Sleep(sessionSweep)
		server.expectEnded(t, "after the limit", session, true)

		u.answer(u.send(first, "a message that needs no tool"))
		later := u.await(u.send(first, lookScript), journal.StateCompleted)
		replaced := newSession(t, "a later Run", later.Text, session)
		if len(later.WarningDetails) != 1 || later.WarningDetails[0].Code != "session_lost" {
			t.Errorf("the warnings are %v, want session_lost", later.WarningDetails)
		}
		sameSession(t, "the Run after it", u.answer(u.send(first, lookScript)), replaced)
	})
}

func TestConversationSession_PassesThroughTheQueueAndARetry(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, server sessionServer) {
		first := u.send("", lookScript)
		session := u.answer(first)
		waiting := u.held(u.send(first, clickScript))
		withdrawn := u.send(first, lookScript)
		queued := []string{u.send(first, lookScript), u.send(first, lookScript)}
		testfail.On(t, u.runtime.As(ann).Cancel(t.Context(), withdrawn))
		sameSession(t, "the Run before the queue", u.approve(waiting), session)
		for _, id := range queued {
			sameSession(t, "a queued Run", u.answer(id), session)
		}

		waiting = u.held(u.send(first, clickScript))
		last := u.send(first, lookScript)
		server.DropSessions()
		testfail.On(t, u.runtime.As(ann).Cancel(t.Context(), waiting))
		session = newSession(t, "a queued Run after a restart of the server", u.answer(last), session)

		cancelled := u.held(u.send(first, harness.Steps("s__click {}", "s__id {}")))
		testfail.On(t, u.runtime.As(ann).Cancel(t.Context(), cancelled))
		u.await(cancelled, journal.StateAborted)
		server.DropSessions()
		retry, err := u.runtime.As(ann).Retry(t.Context(), cancelled, u.version)
		testfail.On(t, err)
		_, afterClick, _ := strings.Cut(u.answer(retry), "\n")
		newSession(t, "a retry after a restart of the server", afterClick, session)
	})
}

func TestConversationSession_IsNotSharedByActiveBranches(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, _ sessionServer) {
		first := u.send("", lookScript)
		session := u.answer(first)
		waiting := u.held(u.follow(first, clickScript))
		branch := u.follow(first, lookScript)
		own := newSession(t, "a second branch", u.answer(branch), session)
		next := u.held(u.follow(branch, clickScript))
		sameSession(t, "the first branch", u.approve(waiting), session)
		sameSession(t, "a follow-up on the second branch", u.approve(next), own)

		working := u.follow(waiting, harness.Steps("s__hang {}"))
		time.Sleep(time.Second)
		newSession(t, "a branch beside a working Run", u.answer(u.follow(waiting, lookScript)), session, own)
		testfail.On(t, u.runtime.As(ann).Cancel(t.Context(), working))
		u.await(working, journal.StateAborted)
	})
}

// Neither of two simultaneous follow-ups can tell whether the other is about to take the session.
func TestConversationSession_IsLeftToARunThatHasNotChosen(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		version := harness.Agent(t, nil, inConversation(newSessionServer(t).spec()))
		u := chatUser{t: t, runtime: harness.Start(t, sessionOptions(harness.NewStore(t))), scope: ann, version: version}
		first := u.send("", lookScript)
		session := u.answer(first)
		execute := func(id string) string {
			_, err := u.runtime.Resume(t.Context(), id)
			testfail.On(t, err)
			return u.answer(id)
		}
		one := u.follow(first, lookScript)
		other := u.follow(first, lookScript)
		newSession(t, "the Run that chose first", execute(one), session)
		sameSession(t, "the other Run", execute(other), session)
	})
}

func TestConversationSession_IsPerRunForSubAgentsAndClients(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, server sessionServer) {
		helper := harness.Agent(t, func(agent *spec.Spec) { agent.Name = "helper" }, inConversation(server.spec())).Spec()
		u.version = harness.Agent(t, func(agent *spec.Spec) {
			agent.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
		}, inConversation(server.spec()))
		delegate := `helper {"task": "[[\"s__id {}\"]]"}`
		sessions := strings.Split(u.answer(u.send("", harness.Steps("s__id {}", delegate, delegate))), "\n")
		time.Sleep(time.Second)
		if len(sessions) != 3 || sessions[1] == sessions[2] {
			t.Fatalf("the parent and its sub-agents have the sessions %q", sessions)
		}
		for i, session := range sessions {
			server.expectEnded(t, "after the Run", session, i > 0)
		}

		call := func(clientSession string) string {
			client := psych.Client{Tool: "s__id", Arguments: "{}", Session: clientSession}
			run, err := u.runtime.Start(t.Context(), ann, u.version, "", psych.ByClient("editor", client))
			testfail.On(t, err)
			return harness.Follow(t, run).Finished["call"].Result
		}
		single := call("")
		kept := call("one")
		sameSession(t, "a client's second call", call("one"), kept)
		time.Sleep(time.Second)
		server.expectEnded(t, "after a call without a session", single, true)
		bridge.Engine(u.runtime).EndSession(t.Context(), ann, u.version, "one")
		time.Sleep(time.Second)
		server.expectEnded(t, "after the client has left", kept, true)
	})
}

// Only "session: conversation" promises the state of earlier Runs, so no other follow-up gets a notice or a newer record format.
func TestRunSession_GivesFollowUpNoNotice(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, server sessionServer) {
		u.version = harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL(), Session: spec.SessionRun})
		first := u.send("", harness.Steps("s__id {}", "s__click {}"))
		queued := u.send(u.held(first), lookScript)
		u.approve(first)
		for _, got := range []string{u.answer(queued), u.answer(u.send(first, lookScript))} {
			if strings.Contains(got, lostNotice) {
				t.Errorf("a follow-up got %q", got)
			}
		}
	})
}

func TestConversationSession_EndsWithItsConversation(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, server sessionServer) {
		deleted := u.send("", lookScript)
		session := u.answer(deleted)
		u.answer(u.send(deleted, lookScript))
		shortened := u.send("", lookScript)
		kept := u.answer(shortened)
		last := u.send(shortened, lookScript)
		u.answer(last)

		testfail.On(t, u.runtime.As(ann).DeleteConversation(t.Context(), deleted))
		testfail.On(t, u.runtime.Admin().As(access.Caller{Scope: ann}).DeleteRun(t.Context(), shortened))
		time.Sleep(sessionSweep)
		server.expectEnded(t, "after the conversation was deleted", session, true)
		sameSession(t, "a follow-up after the first Run was deleted", u.answer(u.send(last, lookScript)), kept)
	})
}

func TestConversationSession_EndsWithItsBranch(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, server sessionServer) {
		first := u.send("", lookScript)
		kept := u.answer(first)
		waiting := u.held(u.follow(first, clickScript))
		branch := u.follow(first, lookScript)
		session := newSession(t, "a second branch", u.answer(branch), kept)
		time.Sleep(2 * sessionIdle)
		server.expectEnded(t, "while the conversation has an unfinished Run", session, false)

		testfail.On(t, u.runtime.Admin().As(access.Caller{Scope: ann}).DeleteRun(t.Context(), branch))
		time.Sleep(sessionSweep)
		server.expectEnded(t, "after its only Run was deleted", session, true)
		sameSession(t, "the other branch", u.approve(waiting), kept)
	})
}

func TestConversationSession_EndsWithItsUser(t *testing.T) {
	inChat(t, func(t testing.TB, u chatUser, server sessionServer) {
		var sessions []string
		for _, script := range []string{lookScript, clickScript, harness.Steps("s__hang {}")} {
			first := u.send("", lookScript)
			sessions = append(sessions, u.answer(first))
			u.send(first, script)
		}
		other := u
		other.scope = bob
		kept := other.answer(other.send("", lookScript))
		testfail.On(t, u.runtime.Admin().As(acmeAdmin).Erase(t.Context(), ann))
		time.Sleep(10 * time.Second)
		for _, session := range sessions {
			server.expectEnded(t, "after the erasure", session, true)
		}
		server.expectEnded(t, "after another user's erasure", kept, false)
	})
}

func TestConversationSession_SurvivesRestartOverHTTP(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		server := newSessionServer(t)
		options := sessionOptions(harness.NewStore(t), "s__click")
		options.MCP.TokenStore = memory.New()
		u := startChatUser(t, options, server.spec())
		restart := func() {
			testfail.On(t, u.runtime.Close(t.Context()))
			u = startChatUser(t, options, server.spec())
		}
		first := u.send("", lookScript)
		session := u.answer(first)
		restart()
		waiting := u.held(u.send(first, clickScript))
		own := newSession(t, "a second branch", u.answer(u.follow(first, lookScript)), session)
		branch := u.held(u.send(first, clickScript))
		restart()
		sameSession(t, "the first branch", u.approve(waiting), session)
		sameSession(t, "the second branch", u.approve(branch), own)
	})
}

// Each Run of this walk looks at its session, and then waits for the approval of a click. Whatever else the user does,
// the click must reach that session, and no other Run may have used it in between.
func TestConversationSession_RandomWalk(t *testing.T) {
	testenv.Heavy(t, "generates cases that a seed cannot repeat")
	seed := harness.Seed(t)
	inChat(t, func(t testing.TB, u chatUser, _ sessionServer) {
		random := rand.New(rand.NewPCG(seed, 0))
		script := harness.Steps("s__id {}", "s__click {}")
		first := u.send("", lookScript)
		finished := []string{first}
		// sessionOf holds the session of each Run that has looked, and lastUser the latest such Run of each session.
		sessionOf := map[string]string{first: u.answer(first)}
		lastUser := map[string]string{}
		var waiting []string
		for range 40 {
			switch action := random.IntN(6); {
			case action == 0:
				time.Sleep(time.Duration(random.Int64N(int64(sessionIdle * 3 / 2))))
			case action <= 3 || len(waiting) == 0:
				earlier := finished[max(0, len(finished)-1-random.IntN(3))]
				id := u.held(u.follow(earlier, script))
				told, session := u.firstResult(id)
				if told == (session == sessionOf[earlier]) {
					t.Fatalf("a follow-up to a Run in %s is in %s, and notified of a loss = %t", sessionOf[earlier], session, told)
				}
				sessionOf[id] = session
				lastUser[session] = id
				waiting = append(waiting, id)
			default:
				i := random.IntN(len(waiting))
				id := waiting[i]
				waiting = append(waiting[:i], waiting[i+1:]...)
				session := sessionOf[id]
				if got := u.approve(id); !strings.HasSuffix(got, session+"\n"+session) || lastUser[session] != id {
					t.Fatalf("run %s got %q, and run %s was the last to look at that session", id, got, lastUser[session])
				}
				finished = append(finished, id)
			}
		}
	})
}

// firstResult returns the session of a Run's first call, and whether the model was told that it is a new one.
func (u chatUser) firstResult(id string) (told bool, session string) {
	records, err := u.runtime.Runs().Records(u.t.Context(), id, 0)
	testfail.On(u.t, err)
	for _, record := range records {
		if finished, ok := record.Entry.(journal.ToolCallFinished); ok {
			lines := strings.Split(finished.Result, "\n")
			return strings.HasPrefix(lines[0], lostNotice), lines[len(lines)-1]
		}
	}
	u.t.Fatalf("run %s has made no call", id)
	return false, ""
}
