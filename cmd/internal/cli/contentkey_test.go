package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// keyedDirectory returns a deployment with two configurations for one store: runtime.yaml has a content key, and plain.yaml has none.
func keyedDirectory(t *testing.T) string {
	const plain = "store: 'sqlite:runs.db'\nmodel: {api: scripted, script: script.yaml}\n"
	dir := directoryOf(t, map[string]string{
		"runtime.yaml": plain + "secrets: {file: secrets.yaml, content_key: content}",
		"plain.yaml":   plain,
		"script.yaml":  "turns: [{text: done}]",
		"agent.yaml":   "{name: agent, model: m}",
	})
	testfail.On(t, os.WriteFile(filepath.Join(dir, "secrets.yaml"), []byte(`"*": {"*": {content: a content key of some length}}`), 0o600))
	return dir
}

func TestContentKey_CompletesARunID(t *testing.T) {
	t.Parallel()
	dir := keyedDirectory(t)
	runIn(t, dir, "run", "agent.yaml", "--input", "Hi.")
	listing, stderr := runIn(t, dir, "runs", "ls")
	id := regexp.MustCompile(`run_\w+`).FindString(listing)
	if id == "" {
		t.Fatalf("there is no Run: %s", stderr)
	}
	if stdout, stderr := runIn(t, dir, "runs", "show", id[:10]); !strings.Contains(stdout, id) {
		t.Errorf("runs show %s printed %q and %q", id[:10], stdout, stderr)
	}
	if _, stderr := runIn(t, dir, "runs", "ls", "--search", "run_code"); !strings.Contains(stderr, "cannot search by text") {
		t.Errorf("a search by text printed %q", stderr)
	}
}

func TestContentKey_IsNotAppliedByCommandsThatExecuteNoRuns(t *testing.T) {
	t.Parallel()
	dir := keyedDirectory(t)
	runIn(t, dir, "run", "agent.yaml", "--input", "Hi.", "--config", "plain.yaml")
	for _, step := range []struct {
		command  string
		encrypts bool
	}{{"runs ls", false}, {"admin export local", false}, {"migrate", true}} {
		if stdout, stderr := runIn(t, dir, strings.Fields(step.command)...); stdout == "" {
			t.Errorf("%s printed only %q", step.command, stderr)
		}
		if _, stderr := runIn(t, dir, "runs", "ls", "--config", "plain.yaml"); strings.Contains(stderr, "the store is encrypted") != step.encrypts {
			t.Fatalf("after %s, a command without the key printed %q", step.command, stderr)
		}
	}
}

func TestRewrite_PrintsStepsThatKeepTheRuns(t *testing.T) {
	t.Parallel()
	dir := keyedDirectory(t)
	runIn(t, dir, "run", "agent.yaml", "--input", "Remember this.")
	stdout, stderr := runIn(t, dir, "rewrite", "--to", "sqlite:new.db", "--plain")
	if !regexp.MustCompile(`(?s)indexing: .*checking: .*copying: .*verifying: `).MatchString(stderr) || !strings.Contains(stdout, "verified 1 Run") {
		t.Fatalf("the rewrite printed %q and %q", stdout, stderr)
	}
	if !strings.Contains(stdout, "Leave runs.db.key where it is") {
		t.Errorf("the steps do not protect the key of the logins: %q", stdout)
	}
	if _, err := os.Stat(filepath.Join(dir, "runs.db-wal")); err == nil {
		t.Error("the rewrite has left a write-ahead log, which SQLite would apply to the new file")
	}
	testfail.On(t, os.Rename(filepath.Join(dir, "new.db"), filepath.Join(dir, "runs.db")))
	if stdout, stderr := runIn(t, dir, "runs", "ls", "--search", "remember", "--config", "plain.yaml"); !strings.Contains(stdout, "run_") {
		t.Errorf("a search in the plain store printed %q and %q", stdout, stderr)
	}
}

func TestRewrite_MovesOnlyTheTokenStoreThatItHasCopied(t *testing.T) {
	database := func(name string) config.Store {
		return config.Store{Kind: config.Postgres, URL: "postgres://db/" + name}
	}
	const setStore = `- Set store to "postgres://db/new".` + "\n"
	for tokens, want := range map[config.Store]string{
		{}:                                       setStore,
		{Kind: config.SQLite, Path: "tokens.db"}: setStore,
		database("old"):                          `- Set store and token_store to "postgres://db/new".` + "\n",
		database("logins"):                       setStore + "- Change token_store only if it names the same database as the old store. Logins in another database were not copied.\n",
	} {
		var out strings.Builder
		(&program{out: &out}).printNewDatabase(database("old"), tokens, database("new"))
		if out.String() != want {
			t.Errorf("with the token store %+v, the steps are %q", tokens, out.String())
		}
	}
}

func TestCountProgress_PrintsOnceInEachInterval(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var notes strings.Builder
		progress := (&program{err: &notes}).countProgress("%d rows")
		for count := range 10 {
			progress(count)
			time.Sleep(progressInterval / 4)
		}
		if want := "runtime: note: 4 rows\nruntime: note: 8 rows\n"; notes.String() != want {
			t.Errorf("the notes are %q, want %q", notes.String(), want)
		}
	})
}
