package tenants_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// mountDisk mounts a small tmpfs at "disk" in a new mount namespace. It returns the prefix of a
// command that runs in that namespace.
func (s *site) mountDisk() string {
	testenv.Program(s.t, "unshare")
	testenv.Program(s.t, "nsenter")
	holder := s.command(`mkdir disk; exec unshare -Urm sh -ec 'mount -t tmpfs -o size=16m tmpfs disk; touch mounted; exec sleep 600'`)
	check(s.t, holder.Start())
	s.t.Cleanup(func() { _, _ = holder.Process.Kill(), holder.Wait() })
	harness.Eventually(s.t, "the disk is mounted", func() bool { _, err := os.Stat(filepath.Join(s.dir, "mounted")); return err == nil })
	return fmt.Sprintf("nsenter -t %d -U -m -w --preserve-credentials ", holder.Process.Pid)
}

// fillDisk takes the free space of that disk. A write in the background may have borrowed the reserve at that moment, so the
// filler stops short of the half that is meant for deletions.
func (s *site) fillDisk(inside string) {
	const diskKiB, halfReserveKiB = 16 << 10, 1 << 10
	var usedKiB int
	_, err := fmt.Sscan(s.shell(inside+"du -sk --exclude=psych.db-reserve disk 2>/dev/null || true"), &usedKiB)
	check(s.t, err)
	size := max(diskKiB-halfReserveKiB-usedKiB, 0) << 10
	s.shell(inside + fmt.Sprintf(`sh -c 'head -c %v /dev/zero >>disk/filler 2>/dev/null || true'`, size))
}

func TestFullDisk_Returns503AndAllowsDeletion(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.configure("sqlite:disk/psych.db", "sqlite:disk/tokens.db", "")
	inside := s.mountDisk()
	fill := func() { s.fillDisk(inside) }
	serve := func() *lifecycleNode {
		n := &lifecycleNode{site: s, host: newHost()}
		n.process = s.command("HOST=" + n.host + " exec " + inside + "runtime serve --config runtime.yaml")
		check(t, n.process.Start())
		t.Cleanup(n.kill)
		return n.ready()
	}
	n := serve()
	token, large := n.onboard("acme", "{}"), strings.Repeat("x", 200<<10)
	start := func(input string) string { return fmt.Sprintf(`{"spec":"agent","input":%q}`, input) }
	var runs []string
	for range 4 {
		id := n.want(202, token, "POST /v1/runs", start(large)).Get("run_id").Str
		harness.Eventually(t, "the Run completes", func() bool { return n.want(200, token, "GET /v1/runs/"+id, "").Get("status").Str == "completed" })
		runs = append(runs, id)
	}

	// Writes succeed until SQLite's write-ahead log and the reserved disk space are also full.
	untilFull := func(request func(i int) (int, string)) {
		t.Helper()
		for i := 0; ; i++ {
			fill()
			switch status, body := request(i); {
			case status == 503 && strings.Contains(body, "the disk is full"):
				return
			case status/100 != 2 || i == 50:
				t.Fatalf("request %d: %d %.300s", i, status, body)
			}
		}
	}
	untilFull(func(int) (int, string) { return n.send(token, "POST /v1/runs", start(large)) })
	untilFull(func(i int) (int, string) {
		return n.send("root", fmt.Sprintf("PUT /v1/specs/s%d?tenant=acme", i), fmt.Sprintf(`{"name":"s%d","instructions":%q,"model":{"model":"m"}}`, i, large))
	})
	n.want(200, token, "GET /v1/runs/"+runs[0], "")
	n.want(200, token, "DELETE /v1/runs/"+runs[0], "")
	n.want(404, token, "GET /v1/runs/"+runs[0], "")

	n.kill()
	for _, id := range runs[1:] { // from the second command on, opening the store must create its log
		fill()
		s.shell(inside + "runtime runs rm --config runtime.yaml " + id)
	}
	s.shell("! " + inside + "runtime backup disk/backup --config runtime.yaml; test -z \"$(" + inside + "ls disk/backup)\"")
	fill()
	n = serve()
	n.want(404, token, "GET /v1/runs/"+runs[3], "")
	n.complete(token, "fits in the freed pages")
	s.shell(inside + "rm disk/filler")
	n.want(202, token, "POST /v1/runs", start(large+large))
}
