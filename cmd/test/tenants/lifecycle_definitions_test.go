package tenants_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// countDefinitions returns the number of stored documents of tool definitions.
func (s *site) countDefinitions() string {
	const query = `SELECT count(*) FROM documents WHERE digest LIKE 'tools-%'`
	return strings.TrimSpace(s.shell(testenv.Program(s.t, "sqlite3") + ` -cmd '.timeout 10000' psych.db "` + query + `"`))
}

func TestRetention_DeletesToolDefinitionsWithTheirLastRun(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.configure(journalFile, tokenFile, "")
	n := s.serve(newHost(), "").ready()
	acme, globex := n.onboard("acme", `{"retention":{"runs":"forever"}}`), n.onboard("globex", "{}")
	request := "GET /v1/runs/" + n.complete(acme, "1") + "/turns/2/request"
	before, ofAcme := n.want(200, "root", request, "").Raw, s.countDefinitions()
	expiring := n.complete(globex, "2")
	if both := s.countDefinitions(); ofAcme == "0" || both == ofAcme {
		t.Fatalf("one tenant has %s documents, and two have %s", ofAcme, both)
	}

	s.configure(journalFile, tokenFile, "retention: {runs: 1s}")
	check(t, n.process.Process.Signal(syscall.SIGHUP))
	n.eventually(404, globex, "GET /v1/runs/"+expiring)
	if after, left := n.want(200, "root", request, "").Raw, s.countDefinitions(); after != before || left != ofAcme {
		t.Errorf("%s documents remain, want %s; the request was %s and is %s", left, ofAcme, before, after)
	}
}
