package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// Two processes are killed twice while they start the Runs of many schedules. Each schedule still gets exactly one Run.
func TestServe_StartsOneRunPerScheduleAcrossKills(t *testing.T) {
	t.Parallel()
	t.Run("in a file", func(t *testing.T) {
		t.Parallel()
		killWhileSchedulesAreDue(t, "sqlite:psych.db")
	})
	t.Run("in PostgreSQL", func(t *testing.T) {
		t.Parallel()
		killWhileSchedulesAreDue(t, inPostgres(t))
	})
}

func killWhileSchedulesAreDue(t *testing.T, store string) {
	const count = 40
	model := mcptest.NewModel(t)
	model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("done") })
	worker := "egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\nstore: '" + store + "'\ntoken_store: memory\nmodel: {api: openai, base_url: '" + model.URL() + "'}\n"
	dir := directoryOf(t, map[string]string{"agent.yaml": "name: agent\nmodel: m\n", "worker.yaml": worker, "runtime.yaml": worker + "specs: agent.yaml\n"})
	runtime, owner := openAdmin(t, filepath.Join(dir, "runtime.yaml")), psych.Scope{Tenant: "acme", Principal: "ann"}
	for i, lead := 0, time.Second/4; i < count; {
		_, err := runtime.Schedules(owner).Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: fmt.Sprint(i), At: time.Now().Add(lead)})
		if err == nil {
			i++
		} else if lead *= 2; !strings.Contains(err.Error(), "in the future") {
			t.Fatal(err)
		}
	}
	var listed []journal.Schedule
	awaitAll := func(what string, holds func(journal.ScheduledTime) bool) {
		t.Helper()
		awaitCondition(t, what, 200*time.Millisecond, func() bool {
			var err error
			if listed, _, err = runtime.Schedules(owner).List(t.Context(), owner, admin.Page{}); err != nil || len(listed) != count {
				t.Fatalf("listed %d schedules: %v", len(listed), err)
			}
			return !slices.ContainsFunc(listed, func(one journal.Schedule) bool {
				if one.Status == "paused" || len(one.Recent) > 1 {
					t.Fatalf("got %+v", one)
				}
				return len(one.Recent) == 0 || !holds(one.Recent[0])
			})
		})
	}
	runs := func() []journal.Summary {
		found, err := runtime.Runs().List(t.Context(), journal.Query{})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}

	// A worker that publishes no Specs can start none of the Runs, and must not pause their schedules.
	kill := serveUntilKilled(t, dir, "worker.yaml")
	awaitAll("the worker has tried each schedule", func(one journal.ScheduledTime) bool { return strings.Contains(one.Reason, "does not publish") })
	kill()
	for range 2 {
		before, kill := len(runs()), serveUntilKilled(t, dir, "runtime.yaml", "runtime.yaml")
		awaitCondition(t, "another Run starts", 2*time.Millisecond, func() bool { return len(runs()) >= min(before+3, count) })
		kill()
		t.Logf("killed after %d Runs", len(runs()))
	}
	defer serveUntilKilled(t, dir, "runtime.yaml", "runtime.yaml")()
	awaitAll("each Run completes", func(one journal.ScheduledTime) bool { return one.Status == "completed" })
	if got := len(runs()); got != count {
		t.Errorf("%d schedules started %d Runs", count, got)
	}
}

// openAdmin returns a runtime that executes no Runs, like that of the command "runtime schedules".
func openAdmin(t *testing.T, file string) *deployment.Runtime {
	t.Helper()
	d, err := deployment.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	runtime, _, err := d.Admin(t.Context(), zap.NewNop(), false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(runtime.Shutdown)
	return runtime
}

// serveUntilKilled starts a process for each configuration file, and returns the function that sends them SIGKILL.
func serveUntilKilled(t *testing.T, dir string, files ...string) (kill func()) {
	t.Helper()
	var started []*exec.Cmd
	for _, file := range files {
		cmd := exec.CommandContext(t.Context(), "runtime", "serve", "--config", file)
		cmd.Dir, cmd.Stderr = dir, t.Output()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() }) // if the test has failed, the process must stop writing before it returns
		started = append(started, cmd)
	}
	return func() {
		for _, cmd := range started {
			_ = cmd.Process.Signal(os.Kill)
		}
		for _, cmd := range started {
			if err := cmd.Wait(); cmd.ProcessState.Exited() {
				t.Errorf("the process exited before it was killed: %v", err)
			}
		}
	}
}

func awaitCondition(t *testing.T, what string, interval time.Duration, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !holds(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
