package storage_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
)

// writeTree starts a Run for each ID, a minute apart. Each uses one token. An ID with "-" is that of a child.
func writeTree(t *testing.T, s store, ids ...string) {
	for i, id := range ids {
		started := start("acme", "crm")
		started.Input = "input of " + id
		if root, _, isChild := strings.Cut(id, "-"); isChild {
			started.Conversation, started.Parent = root, &journal.Parent{RunID: id[:strings.LastIndex(id, "-")], Root: root}
		}
		check(write(t, s, id, 0, minute(i), started, journal.ModelCallFinished{Turn: 1, Usage: model.Usage{Input: new(int64(1))}}))
	}
}

func finishRuns(t *testing.T, s store, ids ...string) {
	for _, id := range ids {
		check(write(t, s, id, 2, minute(10), completed))
	}
}

func runIDs(t *testing.T, s store, kind journal.Kind) string {
	var ids []string
	for _, run := range must(s.Search(t.Context(), journal.Filter{Kind: kind})) {
		ids = append(ids, run.RunID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

func TestTree_IsOneUnit(t *testing.T) {
	t.Run("memory", func(t *testing.T) { treeIsOneUnit(t, memory.New(0)) })
	eachDatabase(t, func(t *testing.T, db *database) {
		treeIsOneUnit(t, db.a)
		db.expectEmpty(t)
	})
}

func treeIsOneUnit(t *testing.T, s store) {
	ctx := t.Context()
	expire := journal.Deletion{Tenant: "acme", Kind: journal.KindAgent, FinishedBefore: minute(20), Limit: 1}
	writeTree(t, s, "a", "a-1", "a-1-1", "a-2")
	expect(t, "children", runIDs(t, s, journal.KindChild), "a-1 a-1-1 a-2")
	listed := must(s.Conversations(ctx, journal.Filter{}))
	if len(listed) != 1 {
		t.Fatalf("the conversations are %+v", listed)
	}
	expect(t, "conversation", fmt.Sprintln(listed[0].LastRunID, listed[0].RunCount, listed[0].Tokens, listed[0].InputPreview), "a 1 4 input of a\n")
	expect(t, "conversations of children", len(must(s.Conversations(ctx, journal.Filter{Kind: journal.KindChild}))), 0)

	finishRuns(t, s, "a-1-1", "a-1")
	erase(t, s, "acme")
	expect(t, "while the root runs", runIDs(t, s, ""), "a a-1 a-1-1 a-2")
	finishRuns(t, s, "a")
	erase(t, s, "acme")
	_, err := s.DeleteRun(ctx, "a")
	expect(t, "error", err != nil && strings.Contains(err.Error(), journal.ErrUnfinished.Error()), true)
	expect(t, "while a child is stopping", runIDs(t, s, ""), "a a-1 a-1-1 a-2")
	finishRuns(t, s, "a-2")
	expect(t, "expired", must(s.DeleteRuns(ctx, expire)), 4)

	// The root of c-1 is missing.
	all := []string{"b", "b-1", "b-1-1", "b1", "b1-1", "c-1", "c-1-1"}
	writeTree(t, s, all...)
	finishRuns(t, s, all...)
	must(s.DeleteRun(ctx, "b"))
	expect(t, "after deleting b", runIDs(t, s, ""), "b1 b1-1 c-1 c-1-1")
	expire.Kind, expire.Limit = journal.KindChild, 0
	expect(t, "children without a root", must(s.DeleteRuns(ctx, expire)), 2)
	erase(t, s, "acme")
	expect(t, "after erasure", runIDs(t, s, ""), "")
}

func TestMemory_EvictsWholeTrees(t *testing.T) {
	s := memory.New(2)
	writeTree(t, s, "a", "a-1", "a-2", "a-3", "b", "c", "d")
	finishRuns(t, s, "a-1", "a-2", "a-3", "b")
	expect(t, "while the root runs", runIDs(t, s, ""), "a a-1 a-2 a-3 b c d")
	finishRuns(t, s, "a")
	expect(t, "after the root", runIDs(t, s, ""), "a a-1 a-2 a-3 c d")
	finishRuns(t, s, "c", "d")
	expect(t, "after later Runs", runIDs(t, s, ""), "c d")
}
