package compat_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

func (d *database) schemaVersion() int {
	if d.server != nil {
		return column[int](d, `SELECT version FROM layout`)[0]
	}
	return column[int](d, `SELECT version FROM journal_schema`)[0]
}

func TestMigration_KeepsRecordsAndIsNotRunByDiagnostics(t *testing.T) {
	t.Parallel()
	binary, previous := testenv.RuntimeBinary(t), thirdRelease
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(previous)
		peers := startPeers(t, "127.0.0.1:0", "token")
		directory := configure(t, db, peers)
		// These commands find runtime.yaml themselves.
		for _, args := range [][]string{{"check", "--stored", "runtime.yaml"}, {"tools", "specs/support.yaml"}, {"probe", peers.origin + "/mcp"}, {"doctor", "--model", "m"}} {
			if args[0] != "check" {
				args = append(args, "--scope", "acme/ann")
			}
			command := exec.Command(binary, args...)
			command.Dir = directory
			if output, _ := command.CombinedOutput(); strings.Contains(string(output), "stored policies") || db.schemaVersion() != 4 {
				t.Fatalf("%s left schema %d, want 4 and no warning about the stored policies: %s", args[0], db.schemaVersion(), output)
			}
		}
		records := column[int](db, `SELECT count(*) FROM records`)[0]
		found, err := db.open().(journal.Searcher).Conversations(t.Context(), journal.Filter{Query: journal.Query{Tenant: "acme"}})
		if err != nil || len(found) != 3 {
			t.Errorf("got %d conversations, %v; want 3", len(found), err)
		}
		if got := column[int](db, `SELECT count(*) FROM records`)[0]; got != records || db.schemaVersion() != 6 {
			t.Errorf("got %d records in schema %d, want %d in schema 6", got, db.schemaVersion(), records)
		}
	})
}

func TestMigration_IsNotRunByCommandsThatReadOrDecide(t *testing.T) {
	t.Parallel()
	binary := testenv.RuntimeBinary(t)
	for r, schema := range map[release]int{
		firstRelease:       2,
		thirdRelease:       4,
		fourthRelease:      5,
		fifthRelease:       5,
		sixthRelease:       5,
		seventhRelease:     6,
		eighthRelease:      6,
		ninthRelease:       6,
		tenthRelease:       6,
		eleventhRelease:    6,
		twelfthRelease:     6,
		thirteenthRelease:  6,
		fourteenthRelease:  6,
		fifteenthRelease:   6,
		sixteenthRelease:   6,
		seventeenthRelease: 6,
		eighteenthRelease:  6,
	} {
		t.Run(r.commit, func(t *testing.T) {
			r.skipUnlessInTier(t)
			t.Parallel()
			eachDatabase(t, func(t *testing.T, db *database) {
				db.restore(r)
				directory := configure(t, db, startPeers(t, "127.0.0.1:0", "token"))
				switch {
				case db.server == nil:
				case r == firstRelease:
					command := exec.CommandContext(t.Context(), binary, "runs", "ls")
					command.Dir = directory
					if output, err := command.CombinedOutput(); err == nil || !strings.Contains(string(output), "run `runtime migrate`") {
						t.Errorf("runs ls on schema 2 does not name the remedy: %v: %s", err, output)
					}
				default:
					readAndDecide(t, db, r, func(args ...string) string { return execute(t, directory, binary, args...) })
				}
				if got := db.schemaVersion(); got != schema {
					t.Fatalf("the commands left schema %d, want %d", got, schema)
				}
				first, again := execute(t, directory, binary, "migrate"), execute(t, directory, binary, "migrate")
				current := db.schemaVersion()
				if current < 5 || again != fmt.Sprintf("the journal already has schema %d\n", current) ||
					current > schema && first != fmt.Sprintf("migrated the journal from schema %d to %d\n", schema, current) {
					t.Errorf("migrate left schema %d, and printed %q and %q", current, first, again)
				}
			})
		})
	}
}

// readAndDecide checks the commands on a release's store, which the previous release must still be able to use.
func readAndDecide(t *testing.T, db *database, r release, run func(...string) string) {
	db.extendNotes(r, db.age())
	moveToPresent(db, r)
	waiting := column[string](db, `SELECT run_id FROM runs WHERE status = 'suspended' AND reason = 'approval' AND kind = 'agent' ORDER BY id`)
	if len(waiting) < 2 {
		t.Fatalf("the fixture has %d Runs that wait for an approval", len(waiting))
	}
	if listed := run("runs", "ls", "--json"); !strings.Contains(listed, waiting[len(waiting)-1]) {
		t.Errorf("runs ls printed %s", listed)
	}
	// A fixture's Run may have a steering message, which puts off the call unless the approval covers it.
	seen := fmt.Sprint(column[int](db, `SELECT max(seq) FROM records WHERE run = (SELECT id FROM runs WHERE run_id = '`+waiting[0]+`')`)[0])
	for _, args := range [][]string{
		{"runs", "show", waiting[0]}, {"runs", "records", waiting[0]}, {"policy", "test"}, {"admin", "tenants", "ls"}, {"schedules", "ls"},
		{"runs", "approve", waiting[0], "--by", "ann", "--seen", seen}, {"runs", "cancel", waiting[1], "--by", "ann"},
	} {
		run(args...)
	}
	for i, want := range []string{"running", "aborted"} {
		if got := column[string](db, `SELECT status FROM runs WHERE run_id = '`+waiting[i]+`'`)[0]; got != want {
			t.Errorf("run %s is %s, want %s", waiting[i], got, want)
		}
	}
	if got := column[int](db, `SELECT max(format) FROM runs`)[0]; got > lastRelease.format {
		t.Errorf("a Run has format %d, so the previous release could neither claim nor delete it", got)
	}
}
