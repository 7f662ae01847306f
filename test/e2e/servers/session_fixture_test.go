package servers_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// sessionIdle is timeouts.idle in virtual time.
	sessionIdle = time.Minute
	// sessionSweep is how often a connection checks its sessions, with a margin.
	sessionSweep = 16 * time.Second
	// lostNotice is how the result of a call starts if the server's earlier session is gone.
	lostNotice = "[The session with server"
)

// The scripts of a Run that reports its session, and of one that first waits for an approval.
var (
	lookScript  = harness.Steps("s__id {}")
	clickScript = harness.Steps("s__click {}")
)

// chatUser is a user who chats with an agent whose server "s" has "session: conversation".
type chatUser struct {
	t       testing.TB
	runtime *psych.Runtime
	scope   psych.Scope
	version spec.Version
}

// sessionOptions returns the options of a runtime whose model follows scripts, and which holds the given tools for approval.
func sessionOptions(store journal.Store, held ...string) psych.Options {
	return psych.Options{
		Store:     store,
		Model:     psych.UseModel(harness.ScriptFollower{}),
		MCP:       &psych.MCP{},
		Approvals: approval.Rules{Selectors: []string{}, Always: held},
	}
}

// startChatUser starts a runtime, which serves if its store is durable.
func startChatUser(t testing.TB, options psych.Options, server spec.Server) chatUser {
	runtime := harness.Start(t, options)
	if options.Store != nil {
		var serving sync.WaitGroup
		serving.Go(func() { _ = runtime.Serve(t.Context()) })
		t.Cleanup(serving.Wait)
	}
	return chatUser{t: t, runtime: runtime, scope: ann, version: harness.Agent(t, nil, inConversation(server))}
}

func inConversation(server spec.Server) spec.Server {
	server.Name = "s"
	server.Session = spec.SessionConversation
	server.Preload = new(true)
	return server
}

// send sends a message to a conversation, or starts one, and returns the ID of its Run.
func (u chatUser) send(conversation, input string, options ...psych.StartOption) string {
	u.t.Helper()
	id, err := u.runtime.Send(u.t.Context(), u.scope, conversation, u.version, input, options...)
	testfail.On(u.t, err)
	return id
}

// follow starts a follow-up to a Run. Unlike an edit, it cancels no other branch.
func (u chatUser) follow(earlier, input string) string {
	u.t.Helper()
	id, err := u.runtime.Admit(u.t.Context(), u.scope, u.version, input, psych.Following(earlier))
	testfail.On(u.t, err)
	return id
}

func (u chatUser) await(id string, want journal.RunState) psych.Result {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), 2*testenv.HangTimeout)
	defer cancel()
	result, err := u.runtime.Wait(ctx, id)
	if result.State != want {
		u.t.Fatalf("the Run is %q, want %s: %v %s", result.State, want, err, result.Text)
	}
	return result
}

// answer waits for a Run to complete, and returns the results of its calls.
func (u chatUser) answer(id string) string {
	u.t.Helper()
	return u.await(id, journal.StateCompleted).Text
}

// held waits until a Run waits for an approval, and returns its ID.
func (u chatUser) held(id string) string {
	u.t.Helper()
	u.await(id, psych.StateSuspended)
	return id
}

// approve approves a Run's held call, and returns the Run's answer.
func (u chatUser) approve(id string) string {
	u.t.Helper()
	call := u.await(id, psych.StateSuspended).Waits[0].CallID
	testfail.On(u.t, u.runtime.AsApprover(u.scope).Approve(u.t.Context(), id, call))
	return u.answer(id)
}

// sameSession checks that an answer comes from the given session, and has no notice.
func sameSession(t testing.TB, what, got, session string) {
	t.Helper()
	if got != session {
		t.Errorf("%s got %q, want the session %q", what, got, session)
	}
}

// newSession checks that an answer has the notice of a lost session, and comes from none of the earlier ones. It returns
// the new session.
func newSession(t testing.TB, what, got string, earlier ...string) string {
	t.Helper()
	notice, session, _ := strings.Cut(got, "\n")
	if !strings.HasPrefix(notice, lostNotice) || slices.Contains(earlier, session) {
		t.Errorf("%s got %q, want a notice and a session other than %q", what, got, earlier)
	}
	return session
}

// sessionServer is an HTTP server whose tools id and click return the ID of their session.
type sessionServer struct{ *mcptest.Server }

func newSessionServer(t testing.TB) sessionServer {
	report := func(call mcptest.Call) mcptest.Result { return mcptest.Text(call.Header.Get("Mcp-Session-Id")) }
	tools := mcptest.Tools(harness.Tool("id", report), harness.Tool("click", report), harness.Tool("hang", report))
	server := mcptest.NewServer(t, mcptest.Legacy("2025-11-25"), tools)
	server.On(mcptest.CallOf("hang"), mcptest.Until(make(chan struct{})))
	return sessionServer{server}
}

func (s sessionServer) spec() spec.Server { return spec.Server{URL: s.URL()} }

func (s sessionServer) hasEnded(session string) bool {
	return slices.ContainsFunc(s.Requests(mcptest.Any), func(r mcptest.Request) bool {
		return r.HTTPMethod == http.MethodDelete && r.Session() == session
	})
}

func (s sessionServer) expectEnded(t testing.TB, when, session string, want bool) {
	t.Helper()
	if got := s.hasEnded(session); got != want {
		t.Errorf("%s: the session has ended = %t, want %t", when, got, want)
	}
}
