package compat_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// followManual executes a code block of a guide in directory, with binary as the runtime command.
func followManual(t *testing.T, directory, binary, block string, env ...string) string {
	t.Helper()
	bin := t.TempDir()
	check(t, os.Symlink(binary, filepath.Join(bin, "runtime")))
	command := exec.CommandContext(t.Context(), "bash", "-ec", harness.Fenced(harness.ReadFile(t, "docs/guides/backup.md"), "sh "+block)[0])
	command.Dir, command.Env = directory, append(append(os.Environ(), env...), "PATH="+bin+":"+os.Getenv("PATH"))
	output, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", block, err, output)
	}
	return string(output)
}

// Everything that is unfinished in the backup is done afterwards, and must not be done again after the restore.
func TestRestore_DocumentedProcedureRepeatsNothing(t *testing.T) {
	t.Parallel()
	current := testenv.RuntimeBinary(t)
	for name, binary := range map[string]string{"restore": current, "rollback": lastRelease.binary(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, func(t *testing.T, db *database) {
				t.Parallel()
				testRestore(t, db, binary, current)
			})
		})
	}
}

// testRestore makes and restores a backup with the binary original. The binary current serves in between.
func testRestore(t *testing.T, db *database, original, current string) {
	var writes, deliveries atomic.Int64
	var accepts atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if deliveries.Add(1); !accepts.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer receiver.Close()
	peers := startPeers(t, "127.0.0.1:0", "token")
	peers.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		switch last := request.Messages[len(request.Messages)-1]; {
		case strings.HasPrefix(last.Content, "slow"):
			return mcptest.Ask(mcptest.ModelCall{ID: "call", Name: "shop__slow", Arguments: "{}"})
		case strings.HasPrefix(last.Content, "write"):
			writes.Add(1)
		}
		return mcptest.Say("done")
	})
	settings := fmt.Sprintf("tenants: {acme: {webhooks: {audit: {url: %q, credential: hook, events: [run.completed, run.aborted]}}}}", receiver.URL)
	start := func(binary string) *process { return serve(t, binary, db, peers, settings) }

	p := start(original)
	p.authorize()
	p.await(p.start("hello"), "completed") // its webhook is not accepted
	running := p.start("slow")
	harness.WaitUntil(t, "the slow call", func() bool { return peers.slow.Load() == 1 })
	queued := p.post("conversations/"+running+"/messages", `{"input": "write", "mode": "queue"}`).Get("run_id").Str
	p.kill()
	schedule := gjson.Get(execute(t, p.directory, original, "schedules", "create", "support", "--scope", "acme/ann", "--input", "write",
		"--at", time.Now().Add(10*time.Second).Format(time.RFC3339)), "id").Str

	// The manual's commands expect the databases in their directory.
	directory, kind, env := p.directory, "sqlite", []string(nil)
	if db.server != nil {
		kind, env = "postgres", []string{"DATABASE_URL=" + db.url, "NEW_DATABASE_URL=" + db.server.Database()}
	} else {
		directory = filepath.Dir(db.file)
		check(t, os.CopyFS(directory, os.DirFS(p.directory)))
	}
	followManual(t, directory, original, kind+"-backup", env...)

	close(peers.release)
	accepts.Store(true)
	execute(t, directory, current, "migrate")
	p = start(current)
	p.await(queued, "completed")
	harness.WaitUntil(t, "the scheduled Run", func() bool { return writes.Load() == 2 })
	p.kill()

	followManual(t, directory, current, kind+"-restore", env...)
	delivered := deliveries.Load() // includes a request that was in flight at the kill
	if db.server != nil {
		db.url = strings.TrimPrefix(env[1], "NEW_DATABASE_URL=")
		directory = configure(t, db, peers, settings)
	}
	if original == current && db.server == nil {
		executeFailing(t, directory, current, "serve", "it is a backup", "runtime restored")
	}
	listed := followManual(t, directory, current, "restored")
	for _, want := range []string{"run +" + running, "message +" + queued, "schedule +" + schedule, "webhook +msg_", "revocations, erasures", "--discard"} {
		if !regexp.MustCompile(want).MatchString(listed) {
			t.Errorf("the list lacks %q:\n%s", want, listed)
		}
	}
	followManual(t, directory, current, "restored-discard")
	if left := execute(t, directory, current, "restored", "--json"); gjson.Get(left, "items.#").Raw != "0" {
		t.Errorf("left after --discard: %s", left)
	}

	p = start(original)
	p.await(running, "aborted")
	p.await(queued, "aborted")
	time.Sleep(2 * time.Second) // schedules and webhooks are polled more often
	if got := p.get("schedules/" + schedule); got.Get("recent.#.status").Raw != `["skipped"]` || writes.Load() != 2 || deliveries.Load() != delivered || peers.slow.Load() != 1 {
		t.Errorf("%d writes, %d new deliveries and %d calls; the schedule is %s", writes.Load(), deliveries.Load()-delivered, peers.slow.Load(), got)
	}
	for _, id := range slices.Backward([]string{running, queued}) {
		_, err := p.request("DELETE", "runs/"+id, "")
		check(t, err)
	}
	if original == current && db.server == nil {
		command := exec.CommandContext(t.Context(), current, "restored", "--discard")
		command.Dir = directory
		if output, err := command.CombinedOutput(); err == nil || !strings.Contains(string(output), "a process is using this store") {
			t.Errorf("beside a serving process: %s", cmp.Or(string(output), "no output"))
		}
	}
}
