package storage_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

var (
	ann = messages.Scope{Tenant: "acme", Principal: "ann"}
	bob = messages.Scope{Tenant: "acme", Principal: "bob"}
	ops = messages.Scope{Tenant: "platform", Principal: "ops"}
)

// inEachStore runs a scenario on a database, and once on the memory store.
func inEachStore(scenario func(*testing.T, store)) func(*testing.T, *database) {
	return func(t *testing.T, db *database) {
		if scenario(t, db.a); db.file != "" {
			t.Run("memory", func(t *testing.T) { scenario(t, memory.New(0)) })
		}
	}
}

func startAs(scope messages.Scope, definition string) journal.RunStarted {
	started := start(scope.Tenant, definition)
	started.Scope, started.Spec = scope, "support"
	return started
}

func rate(t *testing.T, s store, id string, by messages.Scope, score int) {
	t.Helper()
	expect(t, "found", must(s.PutFeedback(t.Context(), journal.Feedback{RunID: id, By: by, Score: score, At: epoch})), true)
}

func expectRuns(t *testing.T, s store, filter journal.Filter, want string) {
	t.Helper()
	var ids []string
	for _, run := range must(s.Search(t.Context(), filter)) {
		ids = append(ids, run.RunID)
	}
	expect(t, fmt.Sprintf("Runs of %+v", filter), strings.Join(ids, " "), want)
}

func feedback(t *testing.T, s store) {
	ctx, bad, good := t.Context(), journal.Filter{Feedback: -1}, journal.Filter{Feedback: 1}
	check(write(t, s, "anns", 0, epoch, startAs(ann, "v1"), completed))
	check(write(t, s, "bobs", 0, minute(1), startAs(bob, "v1"), completed))
	rate(t, s, "anns", ann, 1)
	second := journal.Feedback{RunID: "anns", By: ann, Score: -1, Comment: "confidential", At: minute(1)}
	must(s.PutFeedback(ctx, second))
	expect(t, "replaced feedback", must(s.RunFeedback(ctx, "anns")), []journal.Feedback{second})
	expectRuns(t, s, good, "")
	rate(t, s, "anns", bob, -1)
	rate(t, s, "anns", ops, 1)
	rate(t, s, "bobs", bob, -1)
	rate(t, s, "bobs", ops, 1)
	expectRuns(t, s, bad, "bobs anns")
	expect(t, "counts", must(s.Search(ctx, good))[1].Feedback, journal.FeedbackCounts{Positive: 1, Negative: 2})

	for by, want := range map[messages.Scope]string{ann: "", bob: "anns ", {Tenant: "acme"}: "", {Tenant: "platform"}: "anns bobs "} {
		got := ""
		for page, more := "", true; more; more = page != "" {
			found, next, err := s.FeedbackBy(ctx, by, page, 1)
			check(err)
			for _, one := range found {
				got += one.RunID + " "
			}
			page = next
		}
		expect(t, "the Runs of others that were rated by "+by.String(), got, want)
	}

	check(s.DeleteFeedback(ctx, "anns", ann))
	expectRuns(t, s, bad, "bobs anns") // bob's score remains
	for _, want := range []int64{1, 1, 0} {
		expect(t, "deleted", must(s.DeleteFeedbackBy(ctx, bob, 1)), want)
	}
	expectRuns(t, s, bad, "")
	expectRuns(t, s, good, "bobs anns")

	must(s.DeleteRun(ctx, "anns"))
	expect(t, "found after deletion", must(s.PutFeedback(ctx, journal.Feedback{RunID: "anns", By: ann, Score: 1})), false)
	check(write(t, s, "anns", 0, epoch, startAs(ann, "v1"), completed))
	expect(t, "feedback of a reused ID", len(must(s.RunFeedback(ctx, "anns"))), 0)
}

func feedbackLimits(t *testing.T, s store) {
	check(write(t, s, "popular", 0, epoch, startAs(ann, "v1"), completed))
	for _, invalid := range []journal.Feedback{
		{By: ann}, {By: ann, Score: 2}, {Score: 1}, {By: ann, Score: 1, Comment: "\x00"},
		{By: ann, Score: 1, Comment: strings.Repeat("x", journal.MaxFeedbackComment+1)},
	} {
		invalid.RunID = "popular"
		_, err := s.PutFeedback(t.Context(), invalid)
		expect(t, "error", failure.KindOf(err), failure.KindInvalidArguments)
	}
	rate(t, s, "popular", ann, 1)
	for i := range journal.MaxFeedbackPerRun - 1 {
		rate(t, s, "popular", messages.Scope{Tenant: "acme", Principal: fmt.Sprint(i)}, 1)
	}
	_, err := s.PutFeedback(t.Context(), journal.Feedback{RunID: "popular", By: bob, Score: 1})
	expect(t, "full", errors.Is(err, journal.ErrFeedbackFull), true)
	rate(t, s, "popular", ann, -1)
}

// writeVersions stores Runs of two Versions. The second delegates, and also has a draft Run with the same hash.
func writeVersions(t *testing.T, s store) (v1, v2 string) {
	turn := journal.ModelCallFinished{Usage: model.Usage{Input: new(int64(10))}, Cost: 0.25}
	refund := journal.ToolCallStarted{Name: "shop__refund", Arguments: []byte(`{"name":"other"}`)}
	first, second, child := startAs(ann, "v1"), startAs(bob, "v2"), startAs(bob, "helper")
	draft, call := second, first
	child.Parent, draft.Draft, call.Client = &journal.Parent{RunID: "new", Root: "new"}, true, "ide"

	check(write(t, s, "old", 0, epoch, first, turn, refund, refund))
	check(write(t, s, "old", 4, epoch.Add(2*time.Second), turn, refund, journal.RunFinished{State: journal.StateCompleted, Text: "Your ÜBERWEISUNG\x00 is done"}))
	check(write(t, s, "broken", 0, minute(1), first, journal.ToolCallFinished{Name: "shop__drop", Outcome: journal.OutcomeRefused},
		journal.RunFinished{State: journal.StateFailed}))
	check(write(t, s, "call", 0, minute(2), call, refund, completed))
	check(write(t, s, "new", 0, minute(3), second, turn))
	check(write(t, s, "new-1", 0, minute(3), child, turn, refund, completed))
	check(write(t, s, "new", 2, minute(4), journal.RunFinished{State: journal.StateCompleted, Output: journal.JSON(`{"verdict":"Granted"}`)}))
	check(write(t, s, "draft", 0, minute(5), draft, turn, turn))
	rate(t, s, "old", ann, -1)
	rate(t, s, "new", bob, 1)
	rate(t, s, "draft", bob, -1)
	return first.Version, second.Version
}

func checkVersions(t *testing.T, s store, v1, v2 string) {
	expectRuns(t, s, journal.Filter{Tool: "shop__refund"}, "new-1 call old")
	expectRuns(t, s, journal.Filter{Tool: "shop__refund", Version: v1, Kind: journal.KindAgent}, "old")
	expectRuns(t, s, journal.Filter{Tool: "shop__refund", Feedback: -1}, "old")
	expectRuns(t, s, journal.Filter{Tool: "shop__drop"}, "") // it never started
	expectRuns(t, s, journal.Filter{Version: v2}, "draft new")
	expectRuns(t, s, journal.Filter{Text: "überweisung IS"}, "old")
	expectRuns(t, s, journal.Filter{Text: "granted"}, "new")
	expect(t, "draft", must(s.Conversations(t.Context(), journal.Filter{}))[0].Draft, true)
	expect(t, "Runs in the statistics of a Version",
		must(s.Stats(t.Context(), journal.Filter{Version: v2, Since: epoch, Until: minute(60)}, time.Hour))[0].Runs, int64(1))

	expect(t, "Versions", must(s.Groups(t.Context(), journal.Filter{}, journal.ByVersion)), []journal.Group{{
		Spec: "support", Version: v2, FirstRunAt: minute(3), LastRunAt: minute(3), Runs: 1, Finished: 1, P50MS: 60_000, P95MS: 60_000,
		Feedback: journal.FeedbackCounts{Positive: 1}, Turns: 1, Tokens: 20, Cost: 0.5,
	}, {
		Spec: "support", Version: v1, FirstRunAt: epoch, LastRunAt: minute(1), Runs: 2, Finished: 2, Failed: 1, P95MS: 2000,
		Feedback: journal.FeedbackCounts{Negative: 1}, Turns: 2, Tokens: 20, Cost: 0.5,
	}})
	expect(t, "the most expensive user", must(s.Groups(t.Context(), journal.Filter{Query: journal.Query{Limit: 1}}, journal.ByPrincipal)), []journal.Group{{
		Tenant: "acme", Principal: "bob", FirstRunAt: minute(3), LastRunAt: minute(5), Runs: 2, Finished: 1, P50MS: 60_000, P95MS: 60_000,
		Feedback: journal.FeedbackCounts{Positive: 1, Negative: 1}, Turns: 1, Tokens: 40, Cost: 1,
	}})
	check(write(t, s, "draft", 3, minute(5), completed))
}

func versions(t *testing.T, s store) {
	v1, v2 := writeVersions(t, s)
	checkVersions(t, s, v1, v2)

	twin := startAs(ops, "v3")
	twin.Version = v2[:12] + strings.Repeat("0", 52)
	check(write(t, s, "twin", 0, minute(6), twin, completed))
	expectRuns(t, s, journal.Filter{Version: v1[:8]}, "call broken old")
	expectRuns(t, s, journal.Filter{Version: v2[:20]}, "draft new")
	expectRuns(t, s, journal.Filter{Version: v2[:12], Query: journal.Query{Tenant: "acme"}}, "draft new")
	expectRuns(t, s, journal.Filter{Version: "00000000"}, "")
	expectRuns(t, s, journal.Filter{Version: v2[:20], Feedback: -1}, "draft")
	_, err := s.Search(t.Context(), journal.Filter{Version: v2[:12]})
	expect(t, "the error for the start of two Versions", failure.KindOf(err), failure.KindInvalidArguments)
	must(s.DeleteRun(t.Context(), "twin"))
}

// A process of schema 4 writes no endings or labels of tools, so the migration queues its Runs for the backfill. It
// deletes Runs without knowing the newer tables.
func schema4Writer(t *testing.T, db *database) {
	v1, v2 := writeVersions(t, db.a)
	expect(t, "the backlog of a current writer", db.number(`SELECT count(*) FROM undetailed_runs`), 0)
	must(db.Exec(`DELETE FROM run_endings; DELETE FROM run_labels WHERE label <> 'draft'; INSERT INTO undetailed_runs SELECT id FROM runs`))
	rate(t, db.a, "old", ann, -1)
	must(db.b.Search(t.Context(), journal.Filter{Conversation: "old"}))
	expect(t, "the backlog after a search by conversation, which must not wait for it", db.number(`SELECT count(*) FROM undetailed_runs`), 6)
	checkVersions(t, db.b, v1, v2)

	id := db.number(`SELECT id FROM runs WHERE run_id = 'old'`)
	rows := fmt.Sprintf(`SELECT (SELECT count(*) FROM run_feedback WHERE run = %d) + (SELECT count(*) FROM run_endings WHERE run = %[1]d)`, id)
	expect(t, "rows of a stored Run", db.number(rows), 2)
	must(db.Exec(fmt.Sprintf(`DELETE FROM runs WHERE id = %d; DELETE FROM records WHERE run = %[1]d;
		DELETE FROM run_labels WHERE run = %[1]d; DELETE FROM run_documents WHERE run = %[1]d`, id)))
	expect(t, "rows of a deleted Run", db.number(rows), 0)
}
