package servers_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/spec"
	tokens "github.com/psych-systems/psych-go/tokenstore/sqlite"
)

func taskRuntimeIn(t *testing.T, directory string) *psych.Runtime {
	store, err := sqlite.Open(t.Context(), filepath.Join(directory, "journal.db"))
	check(t, err)
	o := taskOptions(store)
	o.Lease = 8 * time.Second
	grants, err := tokens.Open(t.Context(), filepath.Join(directory, "tokens.db"))
	check(t, err)
	o.MCP.TokenStore = harness.Sealed(t, grants)
	t.Cleanup(func() { _, _ = store.Close(), o.MCP.TokenStore.Close() })
	return harness.Start(t, o)
}

func TestTask_SurvivesKill(t *testing.T) {
	if url := os.Getenv("TASK_SERVER"); url != "" { // the process that is killed
		run := taskStart(t, taskRuntimeIn(t, os.Getenv("TASK_STORES")), spec.Server{Name: "s", URL: url}, "export")
		taskFirst[journal.TaskStarted](t, run)
		fmt.Println(run.ID())
		harness.Follow(t, run)
		return
	}
	t.Parallel()
	server, definition := sdkServer(t)
	directory := t.TempDir()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "TASK_SERVER="+definition.URL, "TASK_STORES="+directory)
	output, err := child.StdoutPipe()
	check(t, err)
	check(t, child.Start())
	id, err := bufio.NewReader(output).ReadString('\n')
	check(t, err)
	check(t, child.Process.Kill())
	_ = child.Wait()

	server.Order("release")
	expectResult(t, taskResume(t, taskRuntimeIn(t, directory), strings.TrimSpace(id)), "exported")
	if ran := server.Printed("ran export"); ran != 1 {
		t.Errorf("the tool ran %d times", ran)
	}
}

func TestTask_PolledInMemory(t *testing.T) {
	t.Parallel()
	server, definition := sdkServer(t)
	server.Order("release")
	expectResult(t, taskStart(t, harness.Start(t, taskOptions(nil)), definition, "export"), "exported")
	gateway := psych.ByClient("gateway", psych.Client{Tool: "s__export"})
	expectResult(t, taskStart(t, harness.Start(t, taskOptions(harness.NewStore(t))), definition, "call", gateway), "exported")
}

func TestTask_CancelledWithReleasedRun(t *testing.T) {
	t.Parallel()
	server, definition := sdkServer(t)
	runtime := harness.Start(t, taskOptions(harness.NewStore(t)))
	for _, cancel := range []func(*psych.Run){
		func(run *psych.Run) { run.Cancel() },
		func(run *psych.Run) { check(t, runtime.Runs().Cancel(t.Context(), run.ID(), "ann")) },
	} {
		run := taskStart(t, runtime, definition, "archive")
		if wait := taskFirst[journal.RetryScheduled](t, run); wait.Owner != "" || wait.Dependency != journal.DependencyTask {
			t.Fatalf("the run was not released: %+v", wait)
		}
		cancel(run)
		if end := harness.Follow(t, run).End; end.State != journal.StateAborted {
			t.Errorf("the run ended with %+v", end)
		}
	}
	if server.Order("tasks"); server.Printed("task cancelled") != 2 {
		t.Errorf("tasks: %v", server.Lines("task"))
	}
}

func TestProgress_ReachesFollower(t *testing.T) {
	t.Parallel()
	_, definition := sdkServer(t)
	got := ""
	report := psych.OnProgress(func(p psych.Progress) { got += fmt.Sprintf("%s %s %v/%v;", p.Tool, p.Message, p.Progress, p.Total) })
	expectResult(t, taskStart(t, harness.Start(t, taskOptions(nil)), definition, "steps", report), "done")
	if got != "s__steps step 1/2;s__steps step 2/2;" {
		t.Errorf("progress: %s", got)
	}
}

func TestElicitation_EachRunGetsItsOwnRequest(t *testing.T) {
	t.Parallel()
	_, definition := sdkServer(t)
	runtime := harness.Start(t, taskOptions(harness.NewStore(t)))
	for tool, session := range map[string]spec.Session{"ask": spec.SessionShared, "ask_in_task": spec.SessionShared, "ask_unrelated": spec.SessionRun} {
		definition.Session = session
		one, two := taskStart(t, runtime, definition, tool), taskStart(t, runtime, definition, tool)
		taskFirst[journal.Suspended](t, one)
		expectResult(t, taskAnswer(t, runtime, two, "two"), "two 3")
		expectResult(t, taskAnswer(t, runtime, one, "one"), "one 3")
	}
}

func TestElicitation_RejectsRequestWithAmbiguousRun(t *testing.T) {
	t.Parallel()
	_, definition := sdkServer(t)
	runtime := harness.Start(t, taskOptions(harness.NewStore(t)))
	expectResult(t, taskStart(t, runtime, definition, "count"), "1")
	if got := taskFirst[journal.ToolCallFinished](t, taskStart(t, runtime, definition, "ask_unrelated")); !strings.Contains(got.Result, "session: run") {
		t.Errorf("got %+v", got)
	}
}

func TestElicitation_OutcomeIsUnknownIfStreamClosedBeforeAnswer(t *testing.T) {
	t.Parallel()
	_, definition := sdkServer(t)
	o := taskOptions(harness.NewStore(t))
	runtime := harness.Start(t, o)
	run := taskStart(t, runtime, definition, "ask")
	taskFirst[journal.Suspended](t, run)
	check(t, runtime.Close(t.Context()))
	if got := taskFirst[journal.ToolCallFinished](t, taskAnswer(t, harness.Start(t, o), run, "late")); got.Outcome != journal.OutcomeUnknown {
		t.Errorf("got %+v", got)
	}
}
