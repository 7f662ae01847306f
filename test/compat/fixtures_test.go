package compat_test

import (
	"bytes"
	"fmt"
	"math"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// generateFixture has the release write a grant and a finished, a suspended and a killed Run.
func generateFixture(t *testing.T, db *database, r release) {
	peers := startPeers(t, r.address, "first-token")
	db.tokenKey = r.tokenKey()
	db.selectors = r.selectors()
	old := serve(t, r.binary(t), db, peers, r.settings()...)
	old.authorize()
	if r.format >= 2 {
		generateAdministered(old, db, r, peers)
	}
	if r.format >= 4 {
		generateStudio(old, db, r, peers)
	}
	if r.format >= 5 {
		generateDesk(old, db, r, peers)
	}
	if r.format >= 6 {
		generateCounter(old, db, r, peers)
	}
	if r.format >= 7 {
		generateBank(old, db, r, peers)
	}
	if r.format >= 8 {
		generateFactory(old, db, r, peers)
	}
	if r.format >= 9 {
		generatePortal(old, db, r, peers)
	}
	if r.format >= 11 {
		generateMarket(old, db, r, peers)
	}
	if r.format >= 12 {
		generateDepot(old, db, r, peers)
	}
	if r.format >= 13 {
		generateOffice(old, db, r, peers)
	}
	if r.format >= 14 {
		generateArchive(old, db, r, peers)
	}
	if r.format >= 15 {
		generateLobby(old, db, r, peers)
	}
	if r.format >= 17 {
		generateWorkshop(old, db, r, peers)
	}
	if r.format >= 18 {
		generateClinic(old, db, r, peers)
	}
	if r.format >= 3 {
		old = generateTeam(old, db, r, peers)
	}
	old.await(old.start("lookup"), "completed")
	old.await(old.start("refund"), "suspended")
	old.start("slow")
	harness.WaitUntil(t, "the slow call", func() bool { return peers.slow.Load() == 1 })
	old.kill()
	if r.format >= 2 {
		writeCompressed(t, db.fixture(r, "export.jsonl.gz"), export(t, old.directory, r.binary(t), r))
	}
	db.save(r)
}

// age returns the time since a fixture's last record.
func (d *database) age() time.Duration {
	return time.Since(time.Unix(0, column[int64](d, `SELECT max(at) FROM records`)[0]))
}

// extendNotes postpones the expiry of a fixture's notes. An export omits the expired ones.
func (d *database) extendNotes(r release, by time.Duration) {
	if r.format >= 3 {
		d.exec(`UPDATE notes SET expires_at = expires_at + $1 WHERE expires_at < $2`, int64(by), int64(math.MaxInt64))
	}
}

// moveToPresent shifts the times of a fixture's Runs, so that their deadlines and waits have not
// expired, and ends the killed process's lease.
func moveToPresent(db *database, r release) {
	age := db.age()
	moveRecordsToPresent(db, age)
	db.exec(`UPDATE records SET at = at + $1`, int64(age))
	db.exec(`UPDATE runs SET expires_at = expires_at + $1 WHERE expires_at > 0`, int64(age))
	if r.format >= 2 {
		db.exec(`UPDATE runs SET suspended_until = suspended_until + $1 WHERE suspended_until > 0`, int64(age))
	}
	if r.format >= 3 {
		db.exec(`UPDATE runs SET retry_at = retry_at + $1 WHERE retry_at > 0`, int64(age))
		// The name of a session's label ends with the number of its period of 30 days.
		for _, name := range column[string](db, `SELECT name FROM notes WHERE name LIKE 'labels/%'`) {
			db.exec(`UPDATE notes SET name = $1 WHERE name = $2`, fmt.Sprint(path.Dir(name), "/", time.Now().Unix()/(30*24*3600)), name)
		}
	}
	if r.format >= 4 {
		db.exec(`UPDATE skill_holds SET used_at = used_at + $1`, int64(age))
	}
	if r.format >= 5 {
		moveEventsToPresent(db, age)
	}
	if r.format >= 7 {
		moveTotalsToPresent(db, age)
	}
	db.endLeases()
}

// moveTimes returns a function that adds age to the times at the given paths of a JSON value, which may be compressed.
// The function returns its argument if that has none of them.
func moveTimes(age time.Duration, paths ...string) func([]byte) []byte {
	return func(stored []byte) []byte {
		value := journalformat.Expand(stored)
		for _, member := range paths {
			if at := gjson.GetBytes(value, member); at.Exists() {
				value = bytes.Replace(value, []byte(at.Str), []byte(at.Time().Add(age).Format(time.RFC3339Nano)), 1)
				stored = value
			}
		}
		return stored
	}
}

func moveRecordsToPresent(db *database, age time.Duration) {
	move := moveTimes(age, "expires_at", "retry_at", "parent.deadline", "series.expires_at", "series.0.expires_at")
	const records = ` FROM records JOIN runs ON runs.id = records.run ORDER BY records.run, records.seq`
	runIDs := column[string](db, `SELECT runs.run_id`+records)
	seqs := column[string](db, `SELECT CAST(records.seq AS TEXT)`+records)
	for i, stored := range column[[]byte](db, `SELECT records.body`+records) {
		if moved := db.rewrite(stored, move, "records", "body", runIDs[i], seqs[i]); !bytes.Equal(moved, stored) {
			db.exec(`UPDATE records SET body = $1 WHERE body = $2`, moved, stored)
		}
	}
}

// moveEventsToPresent keeps the undelivered webhook events, which are dropped a week after they happened.
func moveEventsToPresent(db *database, age time.Duration) {
	ids := column[string](db, `SELECT id FROM webhook_outbox ORDER BY tenant, id`)
	for i, event := range column[string](db, `SELECT event FROM webhook_outbox ORDER BY tenant, id`) {
		moved := db.rewriteText(event, moveTimes(age, "timestamp"), "webhook_outbox", "event", ids[i])
		db.exec(`UPDATE webhook_outbox SET event = $1 WHERE event = $2`, moved, event)
	}
}

func TestFixtures_ReleasedRunsContinue(t *testing.T) {
	t.Parallel()
	eachRelease(t, testFixture)
}

func testFixture(t *testing.T, r release) {
	if *generate == r.commit {
		eachDatabase(t, func(t *testing.T, db *database) { generateFixture(t, db, r) })
	}
	binary := testenv.RuntimeBinary(t)
	test := func(t *testing.T, db *database) {
		testenv.AvoidMidnight()
		// The server rejects the stored access token, so calls need the stored refresh token.
		peers := startPeers(t, r.address, "second-token", mcptest.Tool{Name: addedTool})
		age := db.age()
		db.extendNotes(r, age)
		if r.format >= 2 {
			checkExport(t, readCompressed(t, db.fixture(r, "export.jsonl.gz")), export(t, configure(t, db, peers), binary, r), age)
		}
		moveToPresent(db, r)
		runs, err := db.open().Runs(t.Context(), journal.Query{Tenant: "acme"})
		if err != nil || len(runs) != 3 || runs[0].Owner == "" || runs[1].ExpiresAt.IsZero() {
			t.Fatalf("Runs = %+v, %v", runs, err)
		}
		killed, suspended, finished := runs[0].RunID, runs[1].RunID, runs[2].RunID

		settings := r.settings()
		if r.format >= 3 {
			settings = append(settings, r.pinned(t))
		}
		current := serve(t, binary, db, peers, settings...)
		current.post("runs/"+suspended+"/approve", "{}")
		followUp := current.post("runs/"+finished+"/follow-up", `{"input": "lookup"}`)
		if got := followUp.Get("version").Str; got != runs[2].Version {
			t.Errorf("Spec Version = %s, want %s", got, runs[2].Version)
		}
		for id, want := range map[string]string{
			finished: "lookup done", followUp.Get("run_id").Str: "lookup done", suspended: "refund done", killed: journal.UnknownResult,
		} {
			if got := current.await(id, "completed"); !strings.Contains(got, want) {
				t.Errorf("%s: text = %q, want %q", id, got, want)
			}
		}
		if refunds, slow := peers.refunds.Load(), peers.slow.Load(); refunds != 1 || slow != 0 {
			t.Errorf("got %d approved and %d repeated calls, want 1 and 0", refunds, slow)
		}
		if r.format >= 2 {
			checkAdministered(current, db, r, peers)
		}
		if r.format >= 3 {
			checkTeam(current, db, r, peers)
		}
		if r.format >= 4 {
			checkStudio(current, db, r, peers)
		}
		if r.format >= 5 {
			checkDesk(current, db, r, peers)
		}
		if r.format >= 6 {
			checkCounter(current, db, r, peers)
		}
		if r.format >= 7 {
			checkBank(current, db, r)
		}
		if r.format >= 8 {
			checkFactory(current, db, r, peers)
		}
		if r.format >= 9 {
			checkPortal(current, db, r, peers)
		}
		if r.format >= 11 {
			checkMarket(current, db, r, peers)
		}
		if r.format >= 12 {
			checkDepot(current, db, r, peers)
		}
		if r.format >= 13 {
			checkOffice(current, db, r, peers)
		}
		if r.format >= 14 {
			checkArchive(current, db, r)
		}
		if r.format >= 15 {
			checkLobby(current, db, r)
		}
		if r.format >= 17 {
			checkWorkshop(current, db, r)
		}
		if r.format >= 18 {
			checkClinic(current, db, r)
		}
	}
	eachDatabase(t, func(t *testing.T, db *database) {
		db.restore(r)
		test(t, db)
	})
	// The first release's Runs are not indexed yet when they are copied, and the last one stores the most kinds of data.
	if r == firstRelease || r == lastRelease {
		t.Run("copied", func(t *testing.T) { withCopy(t, r, test) })
	}
}

func TestSpecs_KeepTheirVersionAndFormat(t *testing.T) {
	t.Parallel()
	eachRelease(t, testSpecs)
}

func testSpecs(t *testing.T, r release) {
	// A Spec whose name starts with "formatN" needs that format. The others need format 1.
	files, _ := filepath.Glob("testdata/specs/*.yaml")
	if len(files) == 0 {
		t.Fatal("no Specs found")
	}
	for _, file := range files {
		format := 1
		_, _ = fmt.Sscanf(filepath.Base(file), "format%d", &format) // any other name leaves the default
		wantTag := fmt.Sprint("run_started@", max(format, journalformat.Previous))
		if format > r.format {
			continue
		}
		pinned := r.fixture(filepath.Base(file) + ".version")
		if *generate == r.commit {
			output, err := exec.Command(r.binary(t), "check", file).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, output)
			}
			writeFile(t, pinned, string(regexp.MustCompile(`(sha256:)?[0-9a-f]{64}`).Find(output))+"\n")
		}
		version, err := spec.Parse(file, []byte(readFile(t, file)))
		check(t, err)
		if want := strings.TrimSpace(readFile(t, pinned)); version.Hash() != want {
			t.Errorf("%s: Version = %s, want %s", file, version.Hash(), want)
		}
		if tag := journalformat.Tag(journal.RunStarted{Definition: version.Canonical()}, nil); tag != wantTag {
			t.Errorf("%s is stored as %s, want %s", file, tag, wantTag)
		}
	}
}
