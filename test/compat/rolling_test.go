package compat_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var image = []model.Part{{Type: model.PartImage, MediaType: "image/png", Data: []byte("\x89PNG\x00\xff")}}

func runStarted(t *testing.T, definition string) journal.RunStarted {
	version, err := spec.Parse("spec", []byte(definition))
	check(t, err)
	return journal.RunStarted{
		Spec: "support", Version: version.Hash(), Definition: version.Canonical(),
		Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Input: "lookup",
	}
}

// newerRuns returns the records of Runs in each state in which a process can claim the Run or start a
// follow-up. The Runs named tagged_* have content that the previous release does not understand.
func newerRuns(t *testing.T, peers *peers) map[string][]journal.Entry {
	plain := runStarted(t, peers.spec())
	demanding := plain
	demanding.Requires = "invented"
	turn := journal.TurnStarted{Turn: 1}
	call := journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "shop__refund", Arguments: "{}"}}}
	done := journal.RunFinished{State: journal.StateCompleted}
	stopped := journal.RunFinished{State: journal.StateAborted, Error: &journal.Error{Kind: failure.KindCancelled}, IncompleteText: "Once upon"}
	runs := map[string][]journal.Entry{
		"dead_owner":      {plain, journal.RunContinued{Owner: "dead"}},
		"takeover":        {plain, journal.RunContinued{Owner: "dead"}, journal.TakeoverStarted{Owner: "also dead", Attempt: 1}},
		"expired":         {plain, turn, call, journal.Suspended{Reason: journal.ReasonApproval, CallID: "a", ExpiresAt: time.Now()}},
		"stopped":         {plain, turn, journal.CancelRequested{}, stopped},
		"tagged_kind":     {plain, journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{Kind: "Invented"}}},
		"tagged_requires": {demanding, turn, journal.ModelCallFinished{Turn: 1, Text: "hello"}, done},
	}
	for i := range 8 {
		runs[fmt.Sprint("admitted", i)] = []journal.Entry{plain}
	}
	return runs
}

func TestRollingUpgrade_ReleaseLeavesNewerRunsAlone(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		old := serve(t, released, db, peers)
		old.authorize()
		suspended, inFlight, cancelled := old.start("refund"), old.start("slow"), old.start("slow")
		old.await(suspended, "suspended")
		harness.WaitUntil(t, "the slow calls", func() bool { return peers.slow.Load() == 2 })

		store, newer := db.open(), newerRuns(t, peers)
		length := func(id string) int {
			records, err := store.Read(t.Context(), id, 0)
			check(t, err)
			return len(records)
		}
		for id, entries := range newer {
			appendNow(t, store, id, 0, entries...)
		}

		// The release continues its own Runs, also after this build has written decisions to them.
		appendNow(t, store, cancelled, int64(length(cancelled)), journal.CancelRequested{By: "ann"})
		old.await(cancelled, "aborted")
		execute(t, old.directory, binary, "runs", "approve", suspended, "--by", "ann")
		close(peers.release)
		for id, want := range map[string]string{inFlight: "slow done", suspended: "refund done", old.start("lookup"): "lookup done"} {
			if got := old.await(id, "completed"); got != want {
				t.Errorf("%s: text = %q, want %q", id, got, want)
			}
		}
		if log := readFile(t, old.log); strings.Contains(log, "tagged_") {
			t.Errorf("the release tried to claim a newer Run:\n%s", log)
		}
		for id, entries := range newer {
			if strings.HasPrefix(id, "tagged_") {
				for action, body := range map[string]string{"cancel": "{}", "follow-up": `{"input": "lookup"}`} {
					if _, err := old.request("POST", "runs/"+id+"/"+action, body); !isUnavailable(err) {
						t.Errorf("%s of %s on the release = %v, want status 503", action, id, err)
					}
				}
			}
			if got := length(id); got != len(entries) {
				t.Errorf("%s has %d records, want %d", id, got, len(entries))
			}
		}

		old.completes(old.followUp("stopped", "lookup"), "lookup done")
		delete(newer, "stopped")

		current := serve(t, binary, db, peers)
		current.await("expired", "abandoned")
		current.await("tagged_kind", "failed")
		delete(newer, "expired")
		delete(newer, "tagged_kind")
		for id := range newer {
			current.await(id, "completed")
		}
		// The released binary can still show and approve a Run of this build that uses no new feature.
		plain := current.start("refund")
		old.await(plain, "suspended")
		old.post("runs/"+plain+"/approve", "{}")
		old.await(plain, "completed")
		if got := peers.refunds.Load(); got != 2 {
			t.Errorf("got %d refunds, want 2", got)
		}
		// The release never mistakes an excerpt for the whole result.
		large := current.start("large")
		current.await(large, "completed")
		records, err := old.request("GET", "runs/"+large+"/records", "")
		if got := records.Get(`records.#(type=="tool_call_finished").result`).Str; err != nil || got != largeResult {
			t.Errorf("the release read %d bytes of a result of %d: %v", len(got), len(largeResult), err)
		}
	})
}

// isUnavailable reports whether a request got status 503, with which a release rejects a Run in a newer record format.
func isUnavailable(err error) bool {
	return err != nil && strings.Contains(err.Error(), ": 503 Service Unavailable:")
}

func TestStore_LeavesFutureFormatsAlone(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		const future = journalformat.Current + 1
		store, started := db.open(), runStarted(t, "{name: support, model: {model: m}}")
		appendNow(t, store, "running", 0, started, journal.RunContinued{})
		appendNow(t, store, "expired", 0, started, journal.Suspended{ExpiresAt: time.Now()})
		appendNow(t, store, "decided", 0, started, journal.Suspended{})
		db.exec(`UPDATE runs SET format = $1`, future)
		db.exec(`UPDATE records SET type = $1 WHERE type LIKE 'run_continued%'`, fmt.Sprint("invented@", future))
		appendNow(t, store, "decided", 2, journal.Resumed{})
		appendNow(t, store, "own", 0, started)

		if got, err := store.Orphans(t.Context(), time.Now(), 1); err != nil || len(got) != 1 || got[0].RunID != "own" {
			t.Errorf("Orphans = %v, %v; want only this version's Run", got, err)
		}
		_, err := store.Read(t.Context(), "running", 0)
		if newer, ok := errors.AsType[*journal.NewerFormat](err); !ok || newer.Format != future {
			t.Errorf("Read = %v, want NewerFormat", err)
		}
	})
}

func TestStore_KeepsOneCopyOfBinaryParts(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		started := runStarted(t, "{name: support, model: {model: m}}")
		started.Attachments, started.History = image, []model.Message{{Parts: image}}
		for _, id := range []string{"a", "b"} {
			appendNow(t, db.open(), id, 0, started, journal.ToolCallFinished{Parts: image})
		}
		var copies int
		check(t, db.QueryRow(`SELECT count(*) FROM documents WHERE body = $1`, image[0].Data).Scan(&copies))
		if copies != 1 {
			t.Errorf("the image is stored %d times, want 1", copies)
		}
	})
}
