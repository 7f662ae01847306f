package storetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
)

// RunShared tests two stores that share a database, as two processes would. Each call of
// open must return two stores on a new, empty database. The test closes them.
func RunShared(t *testing.T, open func(t *testing.T) (first, second journal.Store)) {
	for name, test := range map[string]func(t *testing.T, first, second journal.Store){
		"each sees what the other wrote": testAlternatingWriters,
		"one racing claim wins":          testRacingClaims,
		"concurrent memory edits":        concurrentMemoryEdits,
		"random operations":              func(t *testing.T, first, second journal.Store) { runModel(t, first, second) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, second := open(t)
			t.Cleanup(func() {
				testfail.Note(t, errors.Join(first.Close(), second.Close()))
			})
			test(t, first, second)
		})
	}
}

// testAlternatingWriters lets two stores take turns appending to one Run.
func testAlternatingWriters(t *testing.T, first, second journal.Store) {
	random := testenv.Random(t)
	stores := []journal.Store{first, second}
	write(t, first, "run", 0, started("p"))
	for seq := int64(1); seq < 60; {
		store := stores[seq%2]
		other := stores[(seq+1)%2]
		for range 1 + random.IntN(4) {
			write(t, store, "run", seq, journal.RunContinued{Owner: fmt.Sprint(seq)})
			seq++
		}
		for _, late := range []int64{seq - 1, random.Int64N(seq)} {
			records := Numbered("run", late, journal.Entry(journal.RunContinued{Owner: "late"}))
			if late == 0 {
				records = Numbered("run", 0, started("late"))
			}
			var conflict *journal.Conflict
			if err := other.Append(t.Context(), "run", late, records); !errors.As(err, &conflict) || conflict.Actual != seq {
				t.Fatalf("an append at %d of %d got %v", late, seq, err)
			}
		}
		if got, err := other.Read(t.Context(), "run", 0); err != nil || int64(len(got)) != seq {
			t.Fatalf("the other reads %d of %d records (%v)", len(got), seq, err)
		}
	}
}

// testRacingClaims lets two stores claim the same Runs concurrently, in random order, for several rounds.
func testRacingClaims(t *testing.T, first, second journal.Store) {
	const runs, rounds = 200, 3
	random := testenv.Random(t)
	ids := make([]string, runs)
	for i := range ids {
		ids[i] = fmt.Sprint("run", i)
	}
	for round := range int64(rounds) {
		var mu sync.Mutex
		won := map[string]string{}
		lost := map[string]int{}
		take := func(store journal.Store, owner, id string) {
			records := Numbered(id, 2*round, journal.RunContinued{Owner: owner}, journal.RunContinued{Owner: owner})
			if round == 0 {
				records = Numbered(id, 0, started(owner), journal.RunContinued{Owner: owner})
			}
			err := store.Append(t.Context(), id, 2*round, records)
			mu.Lock()
			defer mu.Unlock()
			conflict, ok := errors.AsType[*journal.Conflict](err)
			switch {
			case err == nil && won[id] == "":
				won[id] = owner
			case ok && conflict.Actual == 2*round+2:
				lost[id]++
			default:
				t.Errorf("%s claiming %s from %q: %v", owner, id, won[id], err)
			}
		}
		var racing sync.WaitGroup
		for i, store := range []journal.Store{first, second} {
			owner := fmt.Sprint("store", i+1)
			for part := range slices.Chunk(shuffled(random, ids), runs/20) {
				racing.Go(func() {
					for _, id := range part {
						take(store, owner, id)
					}
				})
			}
		}
		racing.Wait()
		for _, id := range ids {
			got, err := first.Read(t.Context(), id, 2*round)
			if err != nil || len(got) != 2 || won[id] == "" || lost[id] != 1 || journal.Owner(got) != won[id] {
				t.Errorf("round %d: %s has %d records of %q, taken by %q (%v)", round, id, len(got), journal.Owner(got), won[id], err)
			}
		}
	}
}

func shuffled(random *rand.Rand, ids []string) []string {
	ids = slices.Clone(ids)
	random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}
