package compat_test

import (
	"bufio"
	"bytes"
	"database/sql"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const newContentKey = "a content key that has not leaked"

// sibling returns an empty database of the same system, whose settings are those of d.
func (d *database) sibling() *database {
	other := *d
	var err error
	if d.server != nil {
		other.url = d.server.Database()
		other.DB, err = sql.Open("pgx", other.url+"?search_path=psych_journal")
	} else {
		other.file = filepath.Join(d.t.TempDir(), "new.db")
		other.url = "sqlite:" + other.file
		other.DB, err = sql.Open("sqlite", other.file)
	}
	check(d.t, err)
	d.t.Cleanup(func() { _ = other.Close() })
	return &other
}

// addNewKey adds newContentKey to a directory's secrets, as "fresh".
func addNewKey(t *testing.T, directory string) {
	path := filepath.Join(directory, "secrets.yaml")
	writeFile(t, path, strings.Replace(readFile(t, path), "content:", "fresh: "+newContentKey+", content:", 1))
}

// killRewrite starts a rewrite, and kills it when it has printed the start of a phase. A transaction keeps it from marking the
// source, so that it cannot finish first.
func killRewrite(source *database, command *exec.Cmd, phase string) {
	t := source.t
	session, err := source.Conn(t.Context())
	check(t, err)
	defer session.Close()
	hold := `BEGIN IMMEDIATE`
	if source.server != nil {
		hold = `BEGIN; LOCK TABLE owners IN ACCESS SHARE MODE`
	}
	_, err = session.ExecContext(t.Context(), hold)
	check(t, err)
	defer session.ExecContext(t.Context(), `ROLLBACK`)
	stderr, err := command.StderrPipe()
	check(t, err)
	check(t, command.Start())
	var printed string
	for lines := bufio.NewScanner(stderr); !strings.Contains(printed, phase+":"); printed += lines.Text() + "\n" {
		if !lines.Scan() {
			t.Fatalf("the rewrite has ended before the phase %s: %s", phase, printed)
		}
	}
	check(t, command.Process.Kill())
	_ = command.Wait() // it reports the signal
}

func TestRewrite_LocksOutALeakedKeyAlthoughItIsKilled(t *testing.T) {
	testenv.Heavy(t, "starts many processes")
	t.Parallel()
	r, binary := lastRelease, testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		db.encrypted = true
		db.restore(r)
		var kept vault
		check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "vault.json"))), &kept))
		peers := startPeers(t, r.vaultAddress(), "second-token")
		testenv.AvoidMidnight()
		settings := vaultSettings(r, peers)
		from := configure(t, db, peers, settings...)
		addNewKey(t, from)
		db.extendNotes(r, db.age())
		moveToPresent(db, r)
		leaked := db.valueKey()
		export := exportTenants(t, from, binary, vaultTenants)

		target := db.sibling()
		withOldKey := configure(t, target, peers, settings...)
		arguments := []string{"rewrite", "--to", target.url, "--content-key", "fresh"}
		for _, phase := range []string{"indexing", "checking", "copying", "verifying"} {
			command := exec.CommandContext(t.Context(), binary, append(arguments, "--config", "runtime.yaml")...)
			command.Dir = from
			killRewrite(db, command, phase)
			if _, err := os.Stat(target.file); db.server == nil && err == nil {
				t.Fatalf("a rewrite that was killed while %s has left a store", phase)
			}
		}
		if db.server != nil {
			executeFailing(t, withOldKey, binary, "serve", "unfinished copy", "runtime rewrite")
		}
		execute(t, from, binary, arguments...)
		if left, _ := filepath.Glob(target.file + ".partial*"); len(left) > 0 {
			t.Errorf("the killed attempts have left %q", left)
		}
		executeFailing(t, from, binary, "serve", "rewri")
		executeFailing(t, withOldKey, binary, "serve", "encrypted with another content key")

		to := configure(t, target, peers, settings...)
		secrets := filepath.Join(to, "secrets.yaml")
		writeFile(t, secrets, strings.Replace(readFile(t, secrets), contentKey, newContentKey, 1))
		checkExport(t, export, exportTenants(t, to, binary, vaultTenants), 0)
		serving := serveIn(t, binary, to)
		useVault(serving, target, kept, peers)
		serving.kill()
		target.endLeases()

		oldMarker := column[[]byte](db, `SELECT body FROM records LIMIT 1`)[0][:markerBytes]
		rows, err := target.Query(`SELECT run_id, seq, body FROM records JOIN runs ON id = run`)
		check(t, err)
		defer rows.Close()
		for rows.Next() {
			var id string
			var seq int
			var body []byte
			check(t, rows.Scan(&id, &seq, &body))
			_, opens := leaked.Open(body[markerBytes:], "records", "body", id, strconv.Itoa(seq))
			if opens || !isSealed(body) || bytes.HasPrefix(body, oldMarker) {
				t.Fatalf("record %d of %s is readable with the leaked key", seq, id)
			}
		}
		check(t, rows.Err())

		plain := target.sibling()
		plain.encrypted = false
		export = exportTenants(t, to, binary, vaultTenants)
		execute(t, to, binary, "rewrite", "--to", plain.url, "--plain")
		checkExport(t, export, exportTenants(t, configure(t, plain, peers, settings...), binary, vaultTenants), 0)
	})
}
