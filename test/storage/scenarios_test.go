package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestStore_Scenarios(t *testing.T) {
	eachDatabase(t, func(t *testing.T, db *database) {
		for name, scenario := range map[string]func(*testing.T, *database){
			"totals": totals, "expiry keeps conversations": expiryKeepsConversations, "linear growth": linearGrowth,
			"follow-up races with deletion": followUpRacesWithDeletion, "stale writer": staleWriter,
			"interrupted deletion": interruptedDeletion, "newer format": newerFormat, "raw result": rawResult, "backfill": backfill,
			"feedback": inEachStore(feedback), "feedback limits": inEachStore(feedbackLimits), "versions": inEachStore(versions),
			"schema 4 writer": schema4Writer,
		} {
			t.Run(name, func(t *testing.T) {
				scenario(t, db)
				erase(t, db.b, "acme")
				db.expectEmpty(t)
			})
		}
		if db.file != "" {
			for _, file := range must(filepath.Glob(db.file + "*")) {
				if bytes.Contains(must(os.ReadFile(file)), []byte("confidential")) {
					t.Errorf("%s contains deleted content", file)
				}
			}
		}
	})
}

func expect(t *testing.T, what string, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s = %+v, want %+v", what, got, want)
	}
}

func totals(t *testing.T, db *database) {
	agent, call := start("acme", "crm"), start("acme", "crm")
	agent.Input, call.Client = strings.Repeat("é", 300), "ide"
	usage := model.Usage{Input: new(int64(1)), Output: new(int64(20)), CacheRead: new(int64(300)), Reasoning: new(int64(5))}
	refused := journal.ToolCallFinished{Outcome: journal.OutcomeRefused, Error: &journal.Error{Kind: failure.KindBusy}}
	check(write(t, db.a, "agent", 0, epoch, agent, journal.ModelCallFinished{Usage: usage, Cost: 0.5}))
	check(write(t, db.b, "agent", 2, epoch.Add(1299*time.Millisecond), journal.ModelCallDiscarded{Usage: usage, Cost: 0.25}, refused, completed))
	check(write(t, db.a, "call", 0, epoch, call, refused, completed))

	var rows []string
	for _, run := range must(db.a.Search(t.Context(), journal.Filter{})) {
		rows = append(rows, fmt.Sprint([]any{run.Kind, len(run.InputPreview), run.DurationMS, run.Tokens, run.Cost, run.Outcome, run.ErrorKind}))
	}
	expect(t, "rows", rows, []string{"[gateway 0 0 0 0 refused Busy]", "[agent 400 1299 642 0.75  ]"})
	expect(t, "statistics", must(db.a.Stats(t.Context(), journal.Filter{Since: epoch, Until: minute(2)}, time.Minute)),
		[]journal.Bucket{{Start: epoch, Runs: 2, Finished: 2, Failed: 1, Tokens: 642, Cost: 0.75, P95MS: 1200}, {Start: minute(1)}})
}

func expiryKeepsConversations(t *testing.T, db *database) {
	expire := func(cutoff int) int {
		return must(db.b.DeleteRuns(t.Context(), journal.Deletion{Tenant: "acme", FinishedBefore: minute(cutoff)}))
	}
	started := start("acme", "crm")
	check(write(t, db.a, "first", 0, epoch, started, completed))
	started.Follows, started.Conversation = "first", "first"
	check(write(t, db.a, "second", 0, minute(1), started))
	expect(t, "expired while a follow-up runs", expire(9), 0)
	check(write(t, db.a, "second", 1, minute(5), completed))
	expect(t, "expired while a follow-up is kept", expire(5), 0)
	expect(t, "expired afterwards", expire(6), 2)
}

// followUp returns the start of a Run with n earlier messages.
func followUp(n int) journal.RunStarted {
	started := start("acme", "confidential")
	started.Input = strings.Repeat("confidential", 50)
	for i := range n {
		started.History = append(started.History, model.Message{Role: model.RoleUser, Text: fmt.Sprint(i, started.Input)})
	}
	return started
}

func linearGrowth(t *testing.T, db *database) {
	size := func() int {
		return db.number(`SELECT (SELECT sum(length(body)) FROM records) + (SELECT sum(length(body)) FROM documents)
			+ 128 * ((SELECT count(*) FROM run_documents) + (SELECT count(*) FROM document_links))`)
	}
	var ten int
	for i := range 100 {
		check(write(t, db.a, fmt.Sprint("run", i), 0, epoch, followUp(i), completed))
		if i == 9 {
			ten = size()
		}
	}
	if hundred := size(); hundred > 12*ten {
		t.Errorf("10 Runs store %d bytes, and 100 store %d", ten, hundred)
	}
	expect(t, "deleted", must(db.b.DeleteRuns(t.Context(), journal.Deletion{Tenant: "acme", Limit: 99})), 99)
	expect(t, "the last Run", must(db.b.Read(t.Context(), "run99", 0))[0].Entry, followUp(99))
}

func followUpRacesWithDeletion(t *testing.T, db *database) {
	for i := range 20 {
		parent, child := fmt.Sprint("race", i-1), fmt.Sprint("race", i)
		var racers sync.WaitGroup
		for _, node := range []store{db.a, db.b} {
			racers.Go(func() { must(node.DeleteRun(t.Context(), parent)) })
			racers.Go(func() { must(node.Read(t.Context(), parent, 0)) })
		}
		time.Sleep(time.Duration(i) * 200 * time.Microsecond) // varies the interleaving
		check(write(t, db.a, child, 0, epoch, followUp(i%5), completed))
		racers.Wait()
		expect(t, child, must(db.b.Read(t.Context(), child, 0))[0].Entry, followUp(i%5))
	}
}

// A node still has a Run in its cache after another node has finished and deleted it.
func staleWriter(t *testing.T, db *database) {
	for _, successor := range []string{"other", "stale"} {
		check(write(t, db.a, "stale", 0, epoch, followUp(1), journal.RunContinued{}, journal.RunContinued{}))
		check(write(t, db.b, "stale", 3, epoch, completed))
		must(db.b.DeleteRun(t.Context(), "stale"))
		check(write(t, db.b, successor, 0, epoch, followUp(0), completed))
		err := write(t, db.a, "stale", 3, epoch, completed)
		if _, conflict := errors.AsType[*journal.Conflict](err); !conflict {
			t.Errorf("Append to a deleted Run = %v, want a conflict", err)
		}
		expect(t, "records of "+successor, len(must(db.b.Read(t.Context(), successor, 0))), 2)
	}
}

// The sweep must finish the work of a deletion that failed between two transactions. The deletion of another Run must not.
func interruptedDeletion(t *testing.T, db *database) {
	check(write(t, db.a, "long", 0, epoch, followUp(80), completed))
	block := `CREATE TRIGGER block BEFORE DELETE ON released_documents BEGIN SELECT RAISE(ABORT, 'crash'); END`
	unblock := `DROP TRIGGER block`
	if db.file == "" {
		block, unblock = `CREATE RULE block AS ON DELETE TO released_documents DO INSTEAD NOTHING`, `DROP RULE block ON released_documents`
	}
	must(db.Exec(block))
	if _, err := db.a.DeleteRun(t.Context(), "long"); err == nil {
		t.Error("the deletion was not interrupted")
	}
	must(db.Exec(unblock))
	expect(t, "remaining Runs", db.number(`SELECT count(*) FROM runs`), 0)

	const countDocuments = `SELECT count(*) FROM documents`
	left := db.number(countDocuments)
	other := start("globex", "agent")
	for i := range 150 {
		other.Attachments = append(other.Attachments, model.Part{Type: model.PartImage, Data: fmt.Append(nil, "image ", i)})
	}
	check(write(t, db.a, "other", 0, epoch, other, completed))
	if left == 0 || db.number(countDocuments) < left+150 {
		t.Fatalf("the two Runs have %d and %d documents", left, db.number(countDocuments)-left)
	}
	must(db.a.DeleteRun(t.Context(), "other"))
	expect(t, "documents after another deletion", db.number(countDocuments), left)
	check(storeext.Resolve(db.a).Internal.CollectGarbage(t.Context()))
	expect(t, "documents after the sweep", db.number(countDocuments), 0)
}

func newerFormat(t *testing.T, db *database) {
	check(write(t, db.a, "newer", 0, epoch, followUp(0), completed))
	must(db.Exec(`UPDATE runs SET format = format + 1`))
	erase(t, db.a, "acme")
	_, err := db.a.DeleteRun(t.Context(), "newer")
	if _, newer := errors.AsType[*journal.NewerFormat](err); !newer {
		t.Errorf("DeleteRun = %v, want NewerFormat", err)
	}
	must(db.Exec(`UPDATE runs SET format = format - 1`))
}

func rawResult(t *testing.T, db *database) {
	if write(t, db.a, "raw", 0, epoch, followUp(0), journal.ToolCallFinished{Raw: []byte(`{`)}) == nil {
		t.Error("Append accepted invalid JSON")
	}
	result := journal.ToolCallFinished{Raw: []byte("{\n" + `"content": [{"type": "text", "text": "<b>"}]}`)}.Rendered()
	check(write(t, db.a, "raw", 0, epoch, followUp(0), result, completed))
	expect(t, "result", must(db.b.Read(t.Context(), "raw", 1))[0].Entry, result)
}

// Runs that predate schema 4 get the same index entries as new ones, even beside a corrupt Run.
func backfill(t *testing.T, db *database) {
	image := func(name string) []model.Part { return []model.Part{{Type: model.PartImage, Data: []byte(name)}} }
	started := followUp(0)
	started.Client, started.Metadata, started.Attachments = "ide", map[string]string{"a": "1"}, image("input")
	for i := range 70 {
		check(write(t, db.a, fmt.Sprint("old", i), 0, epoch, started, journal.ModelCallFinished{Cost: 1, Parts: image("response")},
			journal.ToolCallFinished{Outcome: journal.OutcomeOK, Parts: image("result")}, completed))
	}
	filter := journal.Filter{Metadata: started.Metadata}
	want := must(db.a.Search(t.Context(), filter))[:69]
	must(db.Exec(`UPDATE records SET body = $1 WHERE run = (SELECT min(id) FROM runs)`, []byte("{")))
	must(db.Exec(`DELETE FROM run_documents; DELETE FROM run_labels; INSERT INTO unindexed_runs SELECT id FROM runs;
		UPDATE runs SET kind = 'agent', client = '', preview = '', metadata = '', cost = 0, outcome = ''`))
	expect(t, "Runs", must(db.b.Search(t.Context(), filter)), want)
	expect(t, "references", db.number(`SELECT count(*) FROM run_documents`), 69*4)
}
