package runstore_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

// An approval has cleared an outcome that was recorded by a node whose clock is ahead of the child's.
func TestPoll_KeepsAnUnknownOutcomeAfterAClearedOne(t *testing.T) {
	now := time.Now().UTC()
	cleared := []journal.UnknownWrite{{Name: "shop__refund", At: now.Add(time.Minute), Cleared: true}}
	store := memory.New(10)
	err := store.Append(t.Context(), "run_a-1", 0, runstore.Numbered("run_a-1", 0, now,
		journal.RunStarted{Scope: messages.Scope{Tenant: "acme"}, Unknown: cleared},
		journal.TurnStarted{Turn: 1},
		journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "shop__refund", Arguments: "{}"}}},
		journal.ToolCallStarted{CallID: "a", Name: "shop__refund", Server: "shop", Tool: "refund", Class: "write"},
		journal.ToolCallFinished{CallID: "a", Name: "shop__refund", Outcome: journal.OutcomeUnknown},
		runstore.Cancelled))
	if err != nil {
		t.Fatal(err)
	}
	for _, likelyRests := range []bool{false, true} {
		call := journal.Call{Started: &journal.ToolCallStarted{Name: "helper", Child: "run_a-1"}}
		report, err := runstore.Delegation{ParentID: "run_a", Call: call, Unknown: cleared, LikelyRests: likelyRests}.Poll(t.Context(), store)
		if err != nil {
			t.Fatal(err)
		}
		merged := journal.MergeUnknown(cleared, report.Outcome[0].(journal.ChildFinished).Unknown...)
		if merged[0].Cleared {
			t.Errorf("with LikelyRests %t, the parent has %+v", likelyRests, merged)
		}
	}
}

// readCounter counts the reads of each Run. It hides the store's optional interfaces, so every read arrives here.
type readCounter struct {
	journal.Store

	reads map[string]int
}

func (s readCounter) Read(ctx context.Context, id string, after int64) ([]journal.Record, error) {
	s.reads[id]++
	return s.Store.Read(ctx, id, after)
}

func storeRun(t *testing.T, store journal.Store, id string, entries ...journal.Entry) {
	t.Helper()
	if err := store.Append(t.Context(), id, 0, runstore.Numbered(id, 0, time.Now().UTC(), entries...)); err != nil {
		t.Fatal(err)
	}
}

func unknownRefunds(calls ...journal.EarlierCall) []journal.UnknownWrite {
	return []journal.UnknownWrite{journal.UnknownWrite{Name: "shop__refund"}.WithEarlierCalls(calls)}
}

// A sub-agent gets no approvals from its root, and does not record again what it knows each time that it continues.
func TestMissed_HasOnlyOpenCallsThatAreNewToTheChild(t *testing.T) {
	scope := messages.Scope{Tenant: "acme"}
	known := journal.EarlierCall{RunID: "run_a", CallID: "known"}
	store := memory.New(10)
	storeRun(t, store, "run_a", journal.RunStarted{Scope: scope, Unknown: unknownRefunds(
		known,
		journal.EarlierCall{RunID: "run_a", CallID: "cleared", Cleared: true},
		journal.EarlierCall{RunID: "run_a", CallID: "in flight", InFlight: true},
		journal.EarlierCall{RunID: "run_a", CallID: "new"},
	)})
	child := runstore.ContinuedChild{
		Started: &journal.RunStarted{Scope: scope, Parent: &journal.Parent{Root: "run_a"}},
		Unknown: unknownRefunds(known),
	}
	encoded, err := child.Missed(t.Context(), readCounter{store, map[string]int{}})
	if err != nil {
		t.Fatal(err)
	}
	var missed []journal.UnknownWrite
	if err := json.Unmarshal([]byte(encoded), &missed); err != nil || len(missed) != 1 {
		t.Fatalf("the child gets %q, %v", encoded, err)
	}
	if calls := missed[0].EarlierCalls(); len(calls) != 1 || calls[0].CallID != "new" {
		t.Errorf("the child gets the calls %+v, want only the new one", calls)
	}
}

// The sub-agent of an unfinished Run can still report, so the writes that an approver sees need only one read of it.
func TestConversationWrites_ReadsAWorkingSubAgentOnce(t *testing.T) {
	scope := messages.Scope{Tenant: "acme"}
	calling := func(call journal.ToolCallStarted) []journal.Entry {
		call.CallID = "a"
		return []journal.Entry{
			journal.RunStarted{
				Scope:        scope,
				Guard:        behaviour.ListsWrites,
				UnknownCalls: []journal.UnknownCall{{RunID: "run_0", CallID: "a", Name: "shop__note"}},
			},
			journal.TurnStarted{Turn: 1},
			journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: call.Name, Arguments: "{}"}}},
			call,
		}
	}
	store := readCounter{memory.New(10), map[string]int{}}
	storeRun(t, store, "run_a", calling(journal.ToolCallStarted{Name: "helper", Child: "run_a-1"})...)
	storeRun(t, store, "run_a-1", calling(journal.ToolCallStarted{Name: "shop__refund", Server: "shop", Tool: "refund", Class: "write"})...)

	writes, err := runstore.ConversationWrites(t.Context(), store, "run_a", []string{"shop__refund"}, 1<<20)
	if err != nil || len(writes) != 1 {
		t.Fatalf("the writes are %+v, %v", writes, err)
	}
	if reads := store.reads["run_a-1"]; reads != 1 {
		t.Errorf("the sub-agent was read %d times", reads)
	}
}
