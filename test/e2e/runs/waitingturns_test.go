package runs_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/spec"
)

// pageCounter counts the records that a store has read.
type pageCounter struct {
	journal.Store
	records atomic.Int64
}

func (c *pageCounter) Unwrap() journal.Store { return c.Store }

func (c *pageCounter) ReadPage(ctx context.Context, id string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	page, more, err := storeext.Find[journal.Pager](c.Store).ReadPage(ctx, id, after, detail)
	c.records.Add(int64(len(page)))
	return page, more, err
}

func TestWaitInEachTurn_ReadsOnlyNewRecordsOnTwoNodes(t *testing.T) {
	t.Run("SQLite", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) { testWaitInEachTurn(t, harness.NewStore(t)) })
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = store.Close() })
		testWaitInEachTurn(t, store)
	})
}

// An application may edit the arguments of a wait in place, as json.Unmarshal does, before it approves the call.
func TestResult_DoesNotShareCachedRecords(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		const turns = 12 // enough records for the cache
		node := newTreeFixture(t, psych.Options{Store: harness.NewStore(t)}, func(s *spec.Spec) { s.Limits.MaxTurns = 2 * turns })
		run := node.start(strings.Repeat("crm__write;", turns) + "crm__write,crm__drop")
		node.wait(run, psych.StateSuspended)
		for range turns {
			node.approve(run.ID(), node.awaitWaits(run.ID(), 1)...)
			node.resume(run.ID(), psych.StateSuspended)
		}
		readArguments := func() []byte {
			result, err := node.Runs().Get(t.Context(), run.ID())
			if err != nil || len(result.Waits) != 2 || len(result.Waits[0].Arguments) == 0 {
				t.Fatalf("the Run waits for %+v: %v", result.Waits, err)
			}
			return result.Waits[0].Arguments // not the last record, which each read fetches again
		}
		arguments := readArguments()
		want := string(arguments)
		clear(arguments)
		if got := string(readArguments()); got != want {
			t.Errorf("the next read has the arguments %q, want %q", got, want)
		}
	})
}

func testWaitInEachTurn(t testing.TB, store journal.Store) {
	const turns = 24
	counter := &pageCounter{Store: store}
	var nodes [2]treeFixture
	for i := range nodes {
		nodes[i] = newTreeFixture(t, psych.Options{Store: counter}, func(s *spec.Spec) { s.Limits.MaxTurns = 2 * turns })
	}
	run := nodes[0].start(strings.Repeat("crm__write;", turns) + "crm__write")
	id := run.ID()
	nodes[0].wait(run, psych.StateSuspended)

	var reads []int64
	for turn := range turns {
		node := nodes[turn%2]
		counter.records.Store(0)
		node.approve(id, node.awaitWaits(id, 1)...)
		node.resume(id, psych.StateSuspended)
		reads = append(reads, counter.records.Load())
		if writes := int(nodes[0].server.Writes.Load()); writes != turn+1 {
			t.Fatalf("%d approvals gave %d writes", turn+1, writes)
		}
	}
	if early, late := slices.Min(reads[6:10]), slices.Min(reads[turns-4:]); late > early*3/2 {
		t.Errorf("the turns read %v records", reads)
	}

	// The second node has cached the records of the suspended Run, and is not notified of its deletion.
	nodes[1].awaitWaits(id, 1)
	if err := nodes[0].Runs().Cancel(t.Context(), id, "ann"); err != nil {
		t.Fatal(err)
	}
	nodes[0].resume(id, journal.StateAborted)
	if err := nodes[0].Runs().Delete(t.Context(), id, "ann"); err != nil {
		t.Fatal(err)
	}
	if result, err := nodes[1].Runs().Get(t.Context(), id); !errors.Is(err, runlog.ErrUnknownRun) {
		t.Errorf("the deleted Run is %q: %v", result.State, err)
	}
}
