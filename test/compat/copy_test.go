package compat_test

import (
	"database/sql"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	version "github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// executeFailing runs a command that must fail, and checks that its output has each of the wanted texts.
func executeFailing(t *testing.T, directory, binary, arguments string, want ...string) {
	t.Helper()
	command := exec.CommandContext(t.Context(), binary, append(strings.Fields(arguments), "--config", "runtime.yaml")...)
	command.Dir = directory
	output, err := command.CombinedOutput()
	for _, text := range want {
		if err == nil || !strings.Contains(string(output), text) {
			t.Errorf("%s: want a failure with %q, got %v: %s", command, text, err, output)
		}
	}
}

// withCopy runs a test on a release's SQLite fixture, after "runtime copy" has moved it to PostgreSQL. The first attempt
// to copy is killed.
func withCopy(t *testing.T, r release, test func(*testing.T, *database)) {
	server := postgrestest.Start(t) // comes first, because it skips the test in the quick tier
	binary := testenv.RuntimeBinary(t)
	file := filepath.Join(t.TempDir(), "psych.db")
	source := &database{t: t, url: "sqlite:" + file, file: file}
	source.restore(r)
	target := &database{t: t, url: server.Database(), server: server, copied: true, tokenKey: r.tokenKey(), selectors: r.selectors()}
	var err error
	target.DB, err = sql.Open("pgx", target.url+"?search_path=psych_journal")
	check(t, err)
	defer target.Close()
	unused := &peers{origin: "http://" + r.address}
	from := configure(t, source, unused)
	execute(t, from, binary, "migrate")

	command := exec.CommandContext(t.Context(), binary, "copy", "--to", target.url, "--config", "runtime.yaml")
	command.Dir = from
	killAfterFirstRows(target, command)
	to := configure(t, target, unused)
	for _, one := range []string{binary, lastRelease.binary(t)} {
		for _, arguments := range []string{"serve", "migrate", "runs ls"} {
			executeFailing(t, to, one, arguments, "unfinished copy", "runtime copy")
		}
	}

	command = exec.CommandContext(t.Context(), binary, command.Args[1:]...)
	command.Dir = from
	output, err := command.CombinedOutput()
	for _, want := range []string{"resuming", "verifying", "\nstore: \"postgres://", "\ntoken_store: \"postgres://"} {
		if err != nil || !strings.Contains(string(output), want) {
			t.Fatalf("want %q from the second attempt, got %v: %s", want, err, output)
		}
	}
	if strings.Contains(string(output), postgrestest.User+":") {
		t.Errorf("the output has the password: %s", output)
	}
	executeFailing(t, from, binary, "serve", "copied to PostgreSQL", "runtime restored")
	test(t, target)
}

// killAfterFirstRows starts a copy, and kills it when it has inserted some rows. Each of the copy's transactions takes an
// advisory lock, and PostgreSQL grants a lock in the order of the requests, so the test can let it proceed one at a time.
func killAfterFirstRows(target *database, command *exec.Cmd) {
	t := target.t
	const lock = `hashtextextended('psych_journal.unfinished_copy', 0)`
	session, err := target.Conn(t.Context())
	check(t, err)
	defer session.Close()
	run := func(statement string) {
		_, err := session.ExecContext(t.Context(), statement)
		check(t, err)
	}
	run(`SELECT pg_advisory_lock(` + lock + `)`)
	defer run(`SELECT pg_advisory_unlock(` + lock + `)`)
	check(t, command.Start())
	for copied := 0; copied == 0; {
		harness.WaitUntil(t, "the copy's next transaction", func() bool {
			return column[bool](target, `SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND NOT granted)`)[0]
		})
		run(fmt.Sprintf(`SELECT pg_advisory_unlock(%s); SELECT pg_advisory_lock(%[1]s)`, lock))
		copied = column[int](target, `SELECT copied FROM unfinished_copy`)[0]
	}
	check(t, command.Process.Kill())
	_ = command.Wait() // it reports the signal
}

func TestRollingUpgrade_FinishesOnlyWithoutOlderProcesses(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		old := serve(t, released, db, peers)
		current := serve(t, binary, db, peers)
		harness.WaitUntil(t, "serve names its store", func() bool {
			return strings.Contains(readFile(t, current.log), "the store is "+db.url[:len("sqlite:")])
		})
		doctor := func() string {
			command := exec.CommandContext(t.Context(), binary, "doctor", "--config", "runtime.yaml")
			command.Dir = current.directory
			output, _ := command.Output() // it fails on a machine without the sandbox
			return string(output)
		}
		older := "1 process of an older release (" + version.Previous + ") still uses the store"
		executeFailing(t, current.directory, binary, "migrate --finish", older, "stop the older processes")
		if got := doctor(); !strings.Contains(got, older) {
			t.Errorf("while the release runs, doctor printed: %s", got)
		}
		if db.server == nil {
			executeFailing(t, current.directory, binary, "copy --to "+postgrestest.Start(t).Database(), "is being served")
		}

		old.kill()
		// Shorten the killed process's lease, which would otherwise delay the test by ten seconds.
		const isOlder = `owner NOT LIKE '%` + version.Tag + `%' AND owner <> 'newer-version'`
		if db.server == nil {
			db.SetMaxOpenConns(1)
			db.exec(`PRAGMA busy_timeout = 60000`)
			db.exec(`UPDATE owners SET until = CAST(unixepoch('subsec') * 1000 AS INTEGER) + 1000 WHERE ` + isOlder)
		} else {
			db.exec(`DELETE FROM owners WHERE ` + isOlder)
		}
		execute(t, current.directory, binary, "migrate", "--finish")
		if got := doctor(); strings.Contains(got, "upgrade") || !strings.Contains(got, "\n") {
			t.Errorf("after the upgrade, doctor printed: %s", got)
		}
	})
}
