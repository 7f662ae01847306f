package servers_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

// loseSessionAt makes the server forget its sessions when the next call of a tool arrives, so no earlier request can notice.
func (d *databaseServer) loseSessionAt(tool string, response mcptest.Behaviour) {
	forget := mcptest.Do("forget the sessions", func(*mcptest.Exchange) { d.DropSessions() })
	d.On(mcptest.CallOf(tool), forget.Then(response).Once())
}

func TestLostSession_ApprovedWriteIsRefusedUntilTheStateIsRestored(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*databaseChat){
		"the runtime restarts":        (*databaseChat).restart,
		"the server ends the session": func(c *databaseChat) { c.server.DropSessions() },
	} {
		for _, session := range []spec.Session{spec.SessionRun, spec.SessionConversation} {
			databaseCase(t, name+"/"+string(session), func(t testing.TB) {
				c := startDatabaseChat(t, session)
				calls := []string{useStaging, dropTable, addRow}
				id := c.held(c.send("", harness.Script(calls, calls)))
				lose(c)
				c.approveCard(id, 0, 1)
				c.approveCard(id, 0, 1)
				result := c.expect(id, "ok refused refused | ok ok ok", "drop staging, add staging")
				if codes := warning.Codes(result.WarningDetails); !slices.Equal(codes, []string{"session_lost"}) {
					t.Errorf("the warnings are %v", codes)
				}
				state, _ := c.replay(id)
				for _, message := range state.Conversation {
					if message.Failed && (len(message.Writes) > 0 || !strings.Contains(message.Text, "restore the state")) {
						t.Errorf("a refused call has the result %q and the writes %v", message.Text, message.Writes)
					}
				}
			})
		}
	}
}

func TestLostSession_OtherWritesAreSent(t *testing.T) {
	t.Parallel()
	databaseCase(t, "a shared session", func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionShared)
		id := c.held(c.send("", harness.Steps(useStaging, dropTable)))
		c.restart()
		c.approveCard(id, 0, 1)
		c.expect(id, "ok | ok", "drop production")
	})
	databaseCase(t, "a session that has served no call", func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionRun)
		id := c.held(c.send("", harness.Steps(dropTable)))
		c.restart()
		c.approveCard(id, 0, 1)
		c.expect(id, "ok", "drop production")
	})
	databaseCase(t, "a server without sessions", func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionRun)
		c.server.Server = mcptest.NewServer(t, mcptest.Tools(harness.Tool("use", c.server.use), c.server.writer("drop", "{}")))
		c.version = harness.Agent(t, nil, c.declared(spec.SessionRun))
		id := c.held(c.send("", harness.Steps(useStaging, dropTable)))
		c.restart()
		c.approveCard(id, 0, 1)
		c.expect(id, "ok | ok", "drop staging")
	})
}

// A script starts a new process for each approval, so every approval loses the session.
func TestLostSession_EmptySessionHasNoStateToLose(t *testing.T) {
	t.Parallel()
	approveAfterRestarts := func(c *databaseChat, id string, approvals int) {
		for range approvals {
			c.held(id)
			c.restart()
			c.approveCard(id, 0, 1)
		}
	}
	for name, test := range map[string]struct {
		// responses follow the first refusal.
		responses        [][]string
		approvals        int
		outcomes, writes string
	}{
		"the write alone":           {[][]string{{dropTable}}, 1, "ok", "drop production"},
		"a use in its response":     {[][]string{{useStaging, dropTable}}, 1, "ok refused", ""},
		"a use that follows it":     {[][]string{{dropTable, useStaging}}, 1, "refused ok", ""},
		"a use in an earlier turn":  {[][]string{{useStaging}, {dropTable}}, 1, "ok | refused", ""},
		"a call without a response": {[][]string{{addRow}, {dropTable}}, 1, "unknown | refused", ""},
		"the asking ends after three": {
			[][]string{{useStaging, dropTable}, {useStaging, dropTable}, {dropTable}}, 2, "ok refused | ok refused | refused", "",
		},
	} {
		databaseCase(t, name, func(t testing.TB) {
			c := startDatabaseChat(t, spec.SessionRun)
			c.server.On(mcptest.CallOf("add"), mcptest.Status(http.StatusGatewayTimeout, "text/plain", "timeout"))
			responses := append([][]string{{useStaging, dropTable}}, test.responses...)
			id := c.send("", harness.Script(responses...))
			approveAfterRestarts(c, id, 1+test.approvals)
			c.expect(id, "ok refused | "+test.outcomes, test.writes)
		})
	}
	databaseCase(t, "a read has found the loss, and restored the state", func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionConversation)
		first := c.send("", harness.Steps(useStaging))
		c.answer(first)
		c.server.DropSessions()
		id := c.send(first, harness.Script([]string{useStaging, dropTable}, []string{dropTable}))
		approveAfterRestarts(c, id, 1)
		c.expect(id, "ok refused | refused", "")
	})
}

// A process has a label even if it is shared, but only a private one is required.
func TestLostSession_OfAProcess(t *testing.T) {
	t.Parallel()
	config := stdiotest.Launcher(t, "", stdiotest.Writing)
	config.Env = nil
	for session, want := range map[spec.Session]string{spec.SessionShared: "ok | ok", spec.SessionRun: "ok | refused"} {
		c := &databaseChat{server: newDatabaseServer(t), options: withLauncher(sessionOptions(harness.NewStore(t), "s__echo"), config, 1)}
		c.chatUser = startChatUser(t, c.options, localServer)
		c.version = harness.Agent(t, nil, spec.Server{Name: "s", Launcher: "local", Session: session, Preload: new(true)})
		id := c.held(c.send("", harness.Steps("s__id {}", `s__echo {"q":"-"}`)))
		c.restart()
		c.approveCard(id, 0, 1)
		c.expect(id, want, "")
	}
}

func TestLostSession_KnownLossNeedsNoApproval(t *testing.T) {
	t.Parallel()
	databaseCase(t, "a follow-up after the idle timeout", func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionConversation, func(o *psych.Options) { o.MCP.IdleClose = sessionIdle })
		first := c.send("", harness.Steps(useStaging))
		c.answer(first)
		time.Sleep(sessionIdle + sessionSweep)
		c.expect(c.send(first, harness.Steps(dropTable)), "refused", "")
		c.expect(c.send(first, harness.Script([]string{useStaging, addRow})), "ok ok", "add staging")
	})
	databaseCase(t, "a read has found the loss", func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionConversation)
		first := c.send("", harness.Steps(useStaging))
		c.answer(first)
		c.server.DropSessions()
		c.expect(c.send(first, harness.Script([]string{useStaging, dropTable})), "ok refused", "")
	})
	databaseCase(t, "the other cards of a response", func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionRun)
		id := c.held(c.send("", harness.Script([]string{useStaging, dropTable, dropTable})))
		c.server.DropSessions()
		c.approveCard(id, 0, 2)
		c.expect(id, "ok refused refused", "")
	})
}

// The connection repeats an idempotent call whose response is lost, and then finds that the session is lost too.
func TestLostSession_WriteThatMayHaveRunIsUnknown(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionRun, func(o *psych.Options) { o.TrustAnnotations = true })
		c.server.loseSessionAt("put", mcptest.Do("disconnect", func(*mcptest.Exchange) { panic(http.ErrAbortHandler) }))
		c.expect(c.send("", harness.Steps(useStaging, putRow)), "ok | unknown", "")
	})
}

func TestLostSession_StopsAskingAfterThreeApprovals(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionConversation)
		calls := []string{useStaging, dropTable, dropTable}
		id := c.send("", harness.Script(calls, calls, calls, calls, []string{addRow}))
		for range 3 { // both calls are approved, and count as one loss
			c.approveCard(id, 1, 2)
			c.held(id)
			c.server.DropSessions()
			c.approveCard(id, 0, 1)
		}
		result := c.expect(id, strings.Repeat("ok refused refused | ", 4)+"ok", "add staging")
		if codes := warning.Codes(result.WarningDetails); !slices.Equal(codes, []string{"session_lost", "session_unstable"}) {
			t.Errorf("the warnings are %v", codes)
		}

		next := c.send(id, harness.Steps(dropTable))
		c.approveCard(next, 0, 1)
		c.expect(next, "ok", "add staging, drop staging")
	})
}

func TestLostSession_InASubAgent(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionConversation)
		helper := c.version.Spec()
		c.version = harness.Agent(t, func(s *spec.Spec) { s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}} })
		task := harness.Script([]string{useStaging, dropTable, dropTable}, []string{useStaging, dropTable})
		id := c.send("", harness.Steps(fmt.Sprintf(`helper {"task":%q}`, task)))
		time.Sleep(time.Second)
		c.server.DropSessions()
		c.approveCard(id, 0, 2)
		time.Sleep(time.Second)
		c.approveCard(id, 0, 1)
		c.expect(id, "ok", "drop staging")
	})
}

// A replayed program gets the recorded result of its first call, which is not made again in the new session.
func TestLostSession_InAProgram(t *testing.T) {
	testenv.Gate(t, "needs the sandbox")
	testenv.Program(t, "bwrap")
	t.Parallel()
	c := startDatabaseChat(t, spec.SessionRun, func(o *psych.Options) { o.Sandbox = bubblewrap.New(bubblewrap.Options{}) })
	suspends := harness.WithPrograms(func(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend })
	c.version = harness.Agent(t, suspends, c.declared(spec.SessionRun))
	const program = `run_code {"code":"await s__use()\nawait s__drop(table='orders')"}`
	id := c.send("", harness.Steps(program, program, program))
	for _, lose := range []func(){c.server.DropSessions, c.restart} {
		c.held(id)
		lose()
		c.approveCard(id, 0, 1)
	}
	c.approveCard(id, 0, 1)
	text := c.expect(id, "error | error | ok", "drop staging").Text
	if strings.Count(text, lostNotice) != 2 || strings.Contains(text[:strings.LastIndex(text, lostNotice)], "s__drop {") {
		t.Errorf("want two notices, and no refused call among the writes:\n%s", text)
	}
}

func TestLostSession_CaseOmitsTheRefusedWrite(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionRun)
		id := c.held(c.send("", harness.Steps(useStaging, dropTable)))
		c.server.DropSessions()
		c.approveCard(id, 0, 1)
		c.expect(id, "ok | refused", "")
		recorded, err := evalcase.Export(t.Context(), c.options.Store, id)
		testfail.On(t, err)
		if strings.Contains(string(recorded), "outcome: refused") {
			t.Errorf("a case cannot replay the outcome refused:\n%s", recorded)
		}
	})
}
