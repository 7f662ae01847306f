package tenants_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestVacuum_ReturnsTheSpaceOfDeletedRuns(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.configure(journalFile, tokenFile, "")
	s.shell("! runtime vacuum && ! test -e psych.db")
	n := s.serve(newHost(), "").ready()
	token := n.onboard("acme", "{}")
	kept := n.complete(token, "kept")
	var ids []string
	for range 8 {
		ids = append(ids, n.want(200, token, "POST /v1/runs", fmt.Sprintf(`{"spec":"agent","input":%q,"wait":true}`, strings.Repeat(rand.Text(), 15_000))).Get("run_id").Str)
	}
	for _, id := range ids {
		n.want(200, token, "DELETE /v1/runs/"+id, "")
	}
	size := func() int64 {
		info, err := os.Stat(filepath.Join(s.dir, "psych.db"))
		check(t, err)
		return info.Size()
	}
	before := size()
	if out := s.shell(documented(t, "sh sqlite-vacuum")[0]); before < 3e6 || size() > 1e6 || strings.Count(out, " MB, was ") != 2 {
		t.Errorf("from %d to %d bytes: %s", before, size(), out)
	}
	n.want(200, token, "GET /v1/runs/"+kept, "")
	n.complete(token, "afterwards")
}
