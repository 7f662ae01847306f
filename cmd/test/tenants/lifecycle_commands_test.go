package tenants_test

import (
	"bufio"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const journalFile, tokenFile = "sqlite:psych.db", "sqlite:tokens.db"

func documented(t *testing.T, language string) []string {
	return harness.Fenced(harness.ReadFile(t, "docs/guides/data.md")+harness.ReadFile(t, "docs/guides/backup.md"), language)
}

func TestBackup_DocumentedCommandsRestoreData(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		s := newSite(t)
		s.configure(journalFile, tokenFile, "")
		backUpAndRestore(s, "sqlite", func() {})
	})
	t.Run("postgres", func(t *testing.T) {
		s, postgres := newSite(t), postgrestest.Start(t)
		old, empty := postgres.Database(), postgres.Database()
		s.env = append(s.env, "DATABASE_URL="+old, "NEW_DATABASE_URL="+empty)
		s.configure(old, old, "")
		backUpAndRestore(s, "postgres", func() { s.configure(empty, empty, "") })
	})
}

func backUpAndRestore(s *site, database string, reconfigure func()) {
	n := s.serve(newHost(), "").ready()
	token := n.onboard("acme", "{}")
	saved := n.complete(token, "before the backup")
	want := n.snapshot("acme")
	s.shell(documented(s.t, "sh "+database+"-backup")[0])
	n.complete(token, "after the backup")
	n.want(200, token, "DELETE /v1/runs/"+saved, "")
	n.kill()

	s.shell(documented(s.t, "sh "+database+"-restore")[0])
	reconfigure()
	n = s.serve(newHost(), "").ready()
	if got := n.snapshot("acme"); got != want {
		s.t.Errorf("restored\n%s\nwant\n%s", got, want)
	}
	n.complete(token, "after the restore")
}

func TestErase_FinishesAfterCrash(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "sqlite3")
	s := newSite(t)
	s.configure(journalFile, tokenFile, "")
	n := s.serve(newHost(), "").ready()
	acme, globex := n.onboard("acme", "{}"), n.onboard("globex", "{}")
	n.complete(globex, "globex-private")

	// None of these may erase the tenant.
	for _, query := range []string{"?principal=", "?user=ann", "?principal=*", "?principal=a&principal=b", "?principal=%00"} {
		n.want(400, "root", "POST /v1/tenants/acme/erase"+query, "")
		n.want(400, "root", "GET /v1/tenants/acme/export"+query, "")
	}
	n.want(400, "root", "POST /v1/tenants/acme/erase", `{"principal":"ann"}`)
	n.want(409, "root", "POST /v1/tenants/*/erase", "")
	n.want(409, "root", "POST /v1/tenants/ops/erase", "")
	s.shell("! runtime admin erase acme && ! runtime admin erase acme/ --yes")
	n.complete(acme, "acme-private")
	n.kill()

	commands := documented(t, "sh")
	exportLines(t, s.shell(commands[0]+"cat ann.jsonl"))
	erase := s.command("exec " + commands[1])
	erase.Stderr = nil
	messages, err := erase.StderrPipe()
	check(t, err)
	check(t, erase.Start())
	for lines := bufio.NewScanner(messages); lines.Scan() && !strings.Contains(lines.Text(), "erasing acme"); {
		t.Log(lines.Text())
	}
	_, _ = erase.Process.Kill(), erase.Wait()

	n = s.serve(newHost(), "").ready()
	n.want(403, "file", "GET /v1/runs", "")
	n.waitForErasures()
	n.complete(globex, "globex-private")
	n.kill()
	wantErased(t, s.shell("sqlite3 psych.db .dump; sqlite3 tokens.db .dump"))
}

func TestDelete_ByRequestCommandAndRetention(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.configure(journalFile, tokenFile, "")
	n := s.serve(newHost(), "").ready()
	acme, globex := n.onboard("acme", `{"delete_runs":"admin","retention":{"runs":"forever"}}`), n.onboard("globex", "{}")
	first, second, kept, expiring := n.complete(acme, "1"), n.complete(acme, "2"), n.complete(acme, "3"), n.complete(globex, "4")

	n.want(403, acme, "DELETE /v1/runs/"+first, "")
	n.want(200, "root", "DELETE /v1/runs/"+first, "")
	n.want(404, "root", "DELETE /v1/runs/"+first, "")
	s.shell("! runtime runs rm " + first + " " + second) // an unknown Run does not stop the command
	n.want(404, acme, "GET /v1/runs/"+second, "")
	audited := n.want(200, "root", "GET /v1/audit?tenant=acme", "").Get(`records.#(action=="run.delete")#.target`).Value()
	if !slices.Equal(audited.([]any), []any{second, first}) {
		t.Errorf("audited %v", audited)
	}

	usage := n.want(200, "root", "GET /v1/usage", "").Get("usage").Raw
	s.configure(journalFile, tokenFile, "retention: {runs: 1s}\napprovals: {always: [plain__find]}")
	check(t, n.process.Process.Signal(syscall.SIGHUP))
	n.eventually(404, globex, "GET /v1/runs/"+expiring)
	n.want(200, acme, "GET /v1/runs/"+kept, "")
	if got := n.want(200, "root", "GET /v1/usage", "").Get("usage").Raw; got != usage || got == "" {
		t.Errorf("usage changed from %s to %s", usage, got)
	}
	held := n.want(202, globex, "POST /v1/runs", `{"spec":"agent","input":"5"}`).Get("run_id").Str
	n.want(409, globex, "DELETE /v1/runs/"+held, "")
}
