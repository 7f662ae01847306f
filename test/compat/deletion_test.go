package compat_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

func TestRollingUpgrade_SearchesAndDeletesReleasedRuns(t *testing.T) {
	t.Parallel()
	eachRelease(t, testSearchAndDelete)
}

// testSearchAndDelete deletes the Runs that a release has stored. Only the previous release keeps running meanwhile.
func testSearchAndDelete(t *testing.T, r release) {
	released := r.binary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		old := serve(t, released, db, startPeers(t, "127.0.0.1:0", "access-token"))
		old.authorize()
		// Format 1 stores a text of this length in a document of its own.
		long := strings.Repeat("x", 5000)
		converse := func() []string {
			ids := []string{old.start("lookup")}
			for i, input := range []string{long, "lookup"} {
				old.await(ids[i], "completed")
				ids = append(ids, old.post("runs/"+ids[i]+"/follow-up", fmt.Sprintf(`{"input": %q}`, input)).Get("run_id").Str)
			}
			old.await(ids[2], "completed")
			return ids
		}
		beforeMigration := converse()
		if r != lastRelease {
			old.kill()
			db.endLeases()
		}
		store := db.open()
		searchAndDelete := func(ids []string) {
			found, err := store.(journal.Searcher).Conversations(t.Context(), journal.Filter{Text: "LOOKUP"})
			if err != nil || len(found) != 1 || found[0].ID != ids[0] || found[0].RunCount != 3 || found[0].InputPreview != "lookup" {
				t.Fatalf("Conversations = %+v, %v; want one with the Runs %v", found, err, ids)
			}
			for _, filter := range []journal.Filter{{Tool: "shop__lookup"}, {Text: "lookup done"}} {
				if runs, err := store.(journal.Searcher).Search(t.Context(), filter); err != nil || len(runs) < 2 || runs[0].RunID != ids[2] {
					t.Errorf("Search(%+v) = %+v, %v; want the Runs that looked up", filter, runs, err)
				}
			}
			for i, id := range ids {
				state, err := runstore.State(t.Context(), store, ids[2], math.MaxInt64)
				check(t, err)
				if first, err := runstore.ConversationID(t.Context(), store, state); err != nil || i < 2 && first != ids[0] {
					t.Errorf("ConversationID = %s, %v; want %s", first, err, ids[0])
				}
				_, err = store.(journal.Deleter).DeleteRun(t.Context(), id)
				check(t, err)
			}
			var rows int
			check(t, db.QueryRow(`SELECT (SELECT count(*) FROM documents) + (SELECT count(*) FROM records)`).Scan(&rows))
			if rows > 0 {
				t.Errorf("%d documents and records remain", rows)
			}
		}
		searchAndDelete(beforeMigration)
		if r != lastRelease {
			return
		}
		// The released binary still has the digests of the deleted documents in its cache.
		searchAndDelete(converse())

		// Another Run still references the Spec and the tools, so only the history is missing this time.
		kept := old.start("refund")
		old.await(kept, "suspended")
		for range 2 {
			for _, id := range converse() {
				_, err := store.(journal.Deleter).DeleteRun(t.Context(), id)
				check(t, err)
			}
		}
		old.post("runs/"+kept+"/approve", "{}")
		old.await(kept, "completed")
	})
}
