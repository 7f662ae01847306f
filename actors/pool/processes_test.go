package pool_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/actors/catalog"
	"github.com/psych-systems/psych-go/actors/connection"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// conversations is a dialer that allows a limited number of processes, and knows which conversations need theirs.
type conversations struct {
	*server
	t     *testing.T
	h     *harness
	limit int
	// states maps a conversation to its [toolcall.SessionState]. The default is SessionInUse.
	states sync.Map
}

func withConversations(t *testing.T, limit int, test func(t *testing.T, c *conversations)) {
	c := &conversations{limit: limit}
	withPool(t, func(_ *pool.Deps, deps *connection.Deps, _ *catalog.Deps) {
		c.server = deps.Dialer.(*server)
		deps.Dialer = c
		deps.RunEnded = func(context.Context, string) bool { return false }
	}, func(t *testing.T, h *harness) {
		c.t = t
		c.h = h
		test(t, c)
	})
}

func (c *conversations) Dial(ctx context.Context, to *messages.Target) (connection.Session, error) {
	if c.open() >= c.limit {
		return nil, failure.New(failure.KindBusy, "max_processes", toolcall.ErrNodeFull)
	}
	return c.server.Dial(ctx, to)
}

func (c *conversations) SessionState(_ context.Context, session toolcall.ConversationSession) toolcall.SessionState {
	stored, _ := c.states.Load(session.Conversation)
	state, _ := stored.(toolcall.SessionState)
	return state
}

// call makes a call in a conversation's session, or in the shared one for "". It reports whether there was a process for it.
func (c *conversations) call(tenant, conversation string) bool {
	key, err := messages.NewPoolKey(messages.Scope{Tenant: tenant}, "stdio:local", messages.TransportStdio, "")
	if err != nil {
		c.t.Fatal(err)
	}
	to := &messages.Target{Key: key.Message(), Server: "local"}
	if conversation != "" {
		to.Session = toolcall.ConversationSession{Conversation: conversation, Opener: conversation}.Name()
	}
	done := ask[*messages.CallDone](c.t, c.h, &messages.CallTool{CallId: "1", Target: to, Tool: "x"})
	time.Sleep(time.Second)
	return done.GetFailure() == nil
}

// expectProcess requests a process twice, as a Run does, and checks whether it gets one.
func (c *conversations) expectProcess(when, tenant, conversation string, want bool) {
	c.t.Helper()
	c.call(tenant, conversation)
	if got := c.call(tenant, conversation); got != want {
		c.t.Errorf("%s: got a process = %t, want %t", when, got, want)
	}
}

func TestPool_StopsOnlySpareProcessOfConnection(t *testing.T) {
	withConversations(t, 2, func(t *testing.T, c *conversations) {
		c.call("acme", "waiting")
		c.call("acme", "finished")
		time.Sleep(time.Minute)
		c.expectProcess("while both have a Run", "acme", "new", false)

		c.call("acme", "finished")
		c.states.Store("finished", toolcall.SessionSpare)
		time.Sleep(20 * time.Second)
		c.expectProcess("soon after its last use", "acme", "new", false)

		time.Sleep(time.Minute)
		c.states.Store("finished", toolcall.SessionInUse)
		c.expectProcess("with a Run that no sweep has seen", "acme", "new", false)

		c.states.Store("finished", toolcall.SessionSpare)
		time.Sleep(20 * time.Second)
		c.expectProcess("once a conversation has finished", "acme", "new", true)
		if !c.call("acme", "waiting") {
			t.Error("the waiting conversation has lost its process")
		}
	})
}

func TestPool_StopsSharedProcessBesidePrivateSession(t *testing.T) {
	withConversations(t, 1, func(_ *testing.T, c *conversations) {
		c.call("acme", "")
		time.Sleep(time.Minute)
		c.call("acme", "new")
		c.expectProcess("after the shared process was idle", "acme", "new", true)
	})
}

func TestPool_CountsEachProcessOfConnection(t *testing.T) {
	withConversations(t, 2, func(_ *testing.T, c *conversations) {
		for _, conversation := range []string{"one", "two"} {
			c.call("acme", conversation)
			c.states.Store(conversation, toolcall.SessionSpare)
		}
		time.Sleep(16 * time.Second)
		c.expectProcess("on a node where another tenant has two", "globex", "", true)
	})
}

func TestConnection_KeepsSessionOfWaitingConversationForDays(t *testing.T) {
	withConversations(t, 1, func(t *testing.T, c *conversations) {
		c.call("acme", "waiting")
		time.Sleep(26 * time.Hour)
		if c.open() != 1 {
			t.Error("the session was closed as abandoned")
		}
		c.states.Store("waiting", toolcall.SessionOver)
		time.Sleep(16 * time.Second)
		if c.open() != 0 {
			t.Error("the session is still open")
		}
	})
}
