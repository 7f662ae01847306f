package tenants_test

import (
	"database/sql"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// useContentKeys replaces the content keys in the configuration with the given fields of its section secrets.
func (s *site) useContentKeys(fields string) {
	text, err := os.ReadFile(filepath.Join(s.dir, "runtime.yaml"))
	check(s.t, err)
	s.write("runtime.yaml", regexp.MustCompile(`identity-key.*}`).ReplaceAllString(string(text), "identity-key, "+fields+"}"))
}

// expectOutput runs a script, and matches its standard output and error with a pattern.
func (s *site) expectOutput(script, want string) {
	s.t.Helper()
	if got := s.shell("exec 2>&1; " + script); !regexp.MustCompile(want).MatchString(got) {
		s.t.Fatalf("%s printed %q, want %s", script, got, want)
	}
}

func TestContentKey_EncryptsAServingStore(t *testing.T) {
	testenv.Heavy(t, "starts many processes")
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		s := newSite(t)
		db := opened(sql.Open("sqlite", filepath.Join(s.dir, "psych.db")+"?_pragma=busy_timeout(60000)"))(t)
		want := encryptStore(s, "sqlite:psych.db", db, func() string { return s.shell("runtime backup b$RANDOM >&2; cat psych.db* b*/psych.db; rm -r b*/") })

		s.shell("runtime backup backup; mkdir replaced; mv psych.db* replaced; cp backup/psych.db .; runtime restored")
		s.useContentKeys("content_key: content-3")
		s.expectOutput("! runtime runs list", "encrypted with another content key")
		s.useContentKeys("content_key: content-2")

		server := postgrestest.Start(t)
		url := server.Database()
		s.expectOutput("runtime copy --to "+url, "keep secrets.content_key")
		s.configure(url, url, "")
		expectExport(s, want)
		if inDump(server.Dump(path.Base(url)), privateWord) {
			t.Error("the copy has plain content")
		}
	})
	t.Run("postgres", func(t *testing.T) {
		server := postgrestest.Start(t)
		url := server.Database()
		s := newSite(t)
		dump := func() string { return server.Dump(path.Base(url)) }
		want := encryptStore(s, url, opened(sql.Open("pgx", url+"?search_path=psych_journal"))(t), dump)

		restored := server.Database()
		server.Do(path.Base(restored), dump())
		s.configure(restored, restored, "")
		expectExport(s, want)
	})
}

// expectExport checks that a copy of the store needs the key, and has the same content.
func expectExport(s *site, want string) {
	s.t.Helper()
	expectRefusals(s)
	s.useContentKeys("content_key: content-2")
	if got := s.serve(newHost(), "").ready().snapshot("acme"); got != want {
		s.t.Errorf("the copy exports\n%s\nwant\n%s", got, want)
	}
}

const privateWord = "zanzibar"

// encryptStore encrypts a plain store, and rotates its key. It returns the final export.
// Package test/compat does the same with a store of the last release.
func encryptStore(s *site, store string, db *sql.DB, dump func() string) string {
	t := s.t
	s.configure(store, store, "")
	s.write("secrets.yaml", `"*": {"*": {token-key: a key of sixteen bytes, identity-key: another key of sixteen,
  content-1: the first key for content, content-2: the second key for content, content-3: a key that was never used}}`)
	old := s.serve(newHost(), "")
	token := old.ready().onboard("acme", "{}")
	// The word is beyond the preview.
	long := strings.Repeat("so ", 100) + privateWord
	first := old.complete(token, long)
	old.want(200, token, "PUT /v1/conversations/"+first+"/title", `{"title":"`+privateWord+`-title"}`)
	old.want(200, token, "POST /v1/runs/"+first+"/feedback", `{"score":1,"comment":"`+privateWord+`"}`)
	old.want(201, token, "POST /v1/schedules", `{"spec":"agent","cron":"0 0 1 1 *","input":"`+privateWord+`"}`)

	// Without a key, a second process shares the store.
	keyless := s.serve(newHost(), "").ready()
	old.want(200, token, "GET /v1/runs/"+keyless.complete(token, privateWord), "")
	if keyless.want(200, token, "GET /v1/caller", "").Get("encrypted").Exists() || !inDump(dump(), privateWord) {
		t.Fatal("the store is encrypted without a key")
	}
	s.useContentKeys("content_key: content-1")
	s.expectOutput("! HOST="+newHost()+" runtime serve", "while a process without the content key uses it")
	old.kill()
	keyless.kill()

	n := s.serve(newHost(), "").ready()
	want := n.snapshot("acme")
	s.expectOutput("runtime doctor || true", `content key +warning: conversations from before the content key are still readable`)
	interrupted := s.command("exec runtime rekey")
	check(t, interrupted.Start())
	harness.Eventually(t, "the conversion starts", func() bool { return len(column(t, db, `SELECT run_id FROM runs WHERE search_text <> ''`)) == 0 })
	check(t, interrupted.Process.Kill())
	_ = interrupted.Wait()
	if got := n.snapshot("acme"); got != want {
		t.Errorf("after an interrupted rekey, the export is\n%s\nwant\n%s", got, want)
	}
	rekey := harness.Fenced(harness.ReadFile(t, "docs/guides/encryption.md"), "sh rekey")[0]
	s.expectOutput(rekey, `all conversations now need the current content key`)
	if got := n.snapshot("acme"); got != want {
		t.Errorf("after the rekey, the export is\n%s\nwant\n%s", got, want)
	}
	n.complete(token, privateWord)
	if inDump(dump(), privateWord) {
		t.Error("the store has plain content")
	}
	expectSearches(n, token, first)

	s.useContentKeys("content_key: content-2, former_content_keys: [content-1]")
	s.expectOutput("runtime doctor || true", `content key +warning: the store still needs a key in secrets.former_content_keys`)
	s.expectOutput(rekey, `^encrypted 0 plain rows`)
	n.complete(token, "during the rotation")
	want = n.snapshot("acme")
	n.kill()
	expectRefusals(s)
	s.useContentKeys("content_key: content-2")
	s.expectOutput("runtime doctor || true", `ok +content key +all conversations are encrypted`)
	return want
}

func expectSearches(n *lifecycleNode, token, conversation string) {
	n.t.Helper()
	if !n.want(200, token, "GET /v1/caller", "").Get("encrypted").Bool() {
		n.t.Error("the console does not learn that the store is encrypted")
	}
	if reason := n.want(400, token, "GET /v1/runs?q="+privateWord, "").Raw; !strings.Contains(reason, "the store encrypts conversations") {
		n.t.Errorf("a search by text fails with %s", reason)
	}
	for route, want := range map[string]int64{
		"runs?metadata.label=" + privateWord:        2,
		"runs?tool=plain__find&status=completed":    3,
		"conversations?search=" + privateWord + "-": 1,
		"conversations?search=so%20" + privateWord:  1,
		"runs?conversation=" + conversation:         1,
	} {
		list, _, _ := strings.Cut(route, "?")
		if got := n.want(200, token, "GET /v1/"+route, "").Get(list + ".#").Int(); got != want {
			n.t.Errorf("%s finds %d, want %d", route, got, want)
		}
	}
}

// expectRefusals checks that no process starts without the current key.
func expectRefusals(s *site) {
	s.t.Helper()
	serve := func() string { return "! HOST=" + newHost() + " runtime serve --config runtime.yaml" }
	s.useContentKeys("environment: false")
	s.expectOutput(serve(), "this process has no content key")
	s.useContentKeys("content_key: content-3, former_content_keys: [content-1]")
	s.expectOutput(serve(), "encrypted with another content key")
	s.useContentKeys("content_key: missing")
	s.expectOutput(serve(), "the content key .*missing.* cannot be used")
}

func TestContentKey_MismatchIsReportedWhileServing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.configure("sqlite:psych.db", "sqlite:psych.db", "")
	setKey := func(value string) {
		s.write("secrets.yaml", `"*": {"*": {token-key: a key of sixteen bytes, identity-key: another key of sixteen,
  next: the second key for content, content: "`+value+`"}}`)
	}
	s.useContentKeys("content_key: content")
	setKey(`the first key for content\n`)
	s.expectOutput("! runtime doctor", "white space")
	setKey("the first key for content")
	n := s.serve(newHost(), "").ready()
	token := n.onboard("acme", "{}")
	reloadUntil := func(warns bool) {
		check(t, n.process.Process.Signal(syscall.SIGHUP))
		harness.Eventually(t, "the warning changes", func() bool {
			return strings.Contains(n.want(200, "", "GET /readyz", "").Get("warnings").Raw, "content key does not open the store") == warns
		})
	}

	setKey("a value that has replaced the key")
	reloadUntil(true)
	n.complete(token, "it keeps serving")
	s.expectOutput("! runtime backup first; ls first", `(?s)content key opens neither it nor the store.*psych.db`)

	// The process has started with neither of these settings.
	setKey("the first key for content")
	s.useContentKeys("content_key: next, former_content_keys: [content]")
	s.shell("runtime rekey")
	s.useContentKeys("content_key: next")
	reloadUntil(false)
	s.expectOutput("runtime backup second", `^copied \S+ to \S+\n$`)
	s.useContentKeys("content_key: absent")
	s.expectOutput("runtime backup third", `cannot check that the content key opens the backup`)
}

func TestContentKey_DamagedRunsAreDeletedAndErased(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.configure("sqlite:psych.db", "sqlite:psych.db", "approvals: {always: [plain__find]}")
	s.useContentKeys("content_key: token-key")
	n := s.serve(newHost(), "").ready()
	token := n.onboard("acme", "{}")
	var ids []string
	for range 3 {
		id := n.want(202, token, "POST /v1/runs", `{"spec":"agent","input":"Hi."}`).Get("run_id").Str
		harness.Eventually(t, "the Run waits", func() bool { return n.want(200, token, "GET /v1/runs/"+id, "").Get("status").Str == "suspended" })
		ids = append(ids, id)
	}
	n.want(409, token, "DELETE /v1/conversations/"+ids[1], "")
	n.kill()
	db := opened(sql.Open("sqlite", filepath.Join(s.dir, "psych.db")+"?_pragma=busy_timeout(60000)"))(t)
	_, err := db.Exec(`UPDATE records SET body = substr(body, 1, 30) WHERE seq = 2`)
	check(t, err)

	n = s.serve(newHost(), "").ready()
	n.want(404, "file", "DELETE /v1/runs/"+ids[0], "")
	n.want(200, token, "DELETE /v1/runs/"+ids[0], "")
	n.want(200, token, "DELETE /v1/conversations/"+ids[1], "")
	if left := column(t, db, `SELECT run_id FROM runs`); len(left) != 1 || left[0] != ids[2] {
		t.Fatalf("the store has %q, want %s", left, ids[2])
	}
	n.send("root", "POST /v1/tenants/acme/erase", "")
	harness.Eventually(t, "the Run is erased", func() bool { return len(column(t, db, `SELECT run_id FROM runs`)) == 0 })
}

func TestContentKey_NothingIsAcceptedWithoutTheStoredDataKey(t *testing.T) {
	testenv.Heavy(t, "waits for the next check of the key")
	t.Parallel()
	s := newSite(t)
	url := postgrestest.Start(t).Database()
	s.configure(url, url, "")
	s.useContentKeys("content_key: token-key")
	n := s.serve(newHost(), "").ready()
	token := n.onboard("acme", "{}")
	n.complete(token, "before")
	db := opened(sql.Open("pgx", url+"?search_path=psych_journal"))(t)
	rename := func(from, to string) {
		_, err := db.Exec(`UPDATE notes SET name = $2 WHERE name = $1`, from, to)
		check(t, err)
	}

	rename("data-key", "elsewhere")
	for range 2 {
		if refusal := n.want(503, token, "POST /v1/runs", `{"spec":"agent","input":"lost"}`).Raw; !strings.Contains(refusal, "data key") {
			t.Errorf("the Run is rejected with %s", refusal)
		}
	}
	n.eventually(503, "", "GET /readyz?exclude=model")
	rename("elsewhere", "data-key")
	check(t, n.process.Process.Signal(syscall.SIGHUP))
	n.ready().complete(token, "after")
	if runs := column(t, db, `SELECT run_id FROM runs`); len(runs) != 2 {
		t.Errorf("the store has the Runs %q, want two", runs)
	}
}
