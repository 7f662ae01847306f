package sessionstore_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/mcp/sessionstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

var errDown = errors.New("unavailable")

type downSearcher struct{ journal.Searcher }

func (downSearcher) Search(context.Context, journal.Filter) ([]journal.RunInfo, error) {
	return nil, errDown
}

func TestConversations_State(t *testing.T) {
	ann := messages.Scope{Tenant: "acme", Principal: "ann"}
	store := memory.New(0)
	c := sessionstore.Conversations{
		Journal:      store,
		Features:     storeext.Resolve(store),
		Clock:        time.Now,
		CheckErasure: func(messages.Scope) error { return nil },
	}
	record := func(id string, seq int64, entry journal.Entry) {
		testfail.On(t, store.Append(t.Context(), id, seq-1, []journal.Record{{RunID: id, Seq: seq, At: time.Now(), Entry: entry}}))
	}
	start := func(id string, started journal.RunStarted) toolcall.ConversationSession {
		record(id, 1, started)
		name, err := c.Choose(t.Context(), id, &started)
		testfail.On(t, err)
		session, _ := toolcall.AsConversationSession(name)
		return session
	}
	expect := func(when string, c sessionstore.Conversations, session toolcall.ConversationSession, want toolcall.SessionState) {
		t.Helper()
		if got := c.State(t.Context(), ann, session, time.Hour); got != want {
			t.Errorf("%s: state %d, want %d", when, got, want)
		}
	}

	first := start("run_1", journal.RunStarted{Scope: ann})
	expect("during its Run", c, first, toolcall.SessionInUse)
	erasing := c
	erasing.CheckErasure = func(messages.Scope) error { return errDown }
	expect("during an erasure that has yet to stop its Run", erasing, first, toolcall.SessionOver)

	branch := start("run_2", journal.RunStarted{Scope: ann, Conversation: "run_1"})
	record("run_1", 2, journal.RunFinished{State: journal.StateAborted})
	expect("during a Run of another branch", c, first, toolcall.SessionSpare)
	expect("during the branch's Run", c, branch, toolcall.SessionInUse)

	down := c
	down.Features.Searcher = downSearcher{}
	expect("during an outage of the store", down, first, toolcall.SessionInUse)
}
