package cli

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// killTurns is the number of turns with a call in the killed Run. killRecords is its number of records: the
// start, four per turn with a call, two for the final response, and the end.
const (
	killTurns   = 8
	killRecords = 1 + 4*killTurns + 2 + 1
)

// turnStart returns the number of the record that starts a turn. Turns are counted from 0.
func turnStart(turn int) int { return 2 + 4*turn }

// killFixture provides a server with a write tool, and a model that calls it once per turn.
type killFixture struct {
	server *mcptest.Server
	model  *mcptest.Model

	mu sync.Mutex
	// wrote counts the tool's executions by argument.
	wrote map[string]int
	// killAt is the record at which the current process will be killed. killed is closed when that process has exited.
	killAt int
	killed chan struct{}
}

func newKillFixture(t *testing.T) *killFixture {
	h := &killFixture{wrote: map[string]int{}}
	h.server = mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{
		Name: "write", Annotations: `{"destructiveHint":false}`, InputSchema: `{"type":"object","properties":{"q":{"type":"string"}}}`,
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			what := gjson.GetBytes(call.Arguments, "q").String()
			h.mu.Lock()
			defer h.mu.Unlock()
			h.wrote[what]++
			return mcptest.Text("wrote " + what)
		},
	}))
	h.model = mcptest.NewModel(t)
	h.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		label, turn, open := "", 0, map[string]bool{}
		for _, message := range request.Messages {
			switch message.Role {
			case "user":
				label = message.Content
			case "assistant":
				turn++
				for _, call := range message.ToolCalls {
					open[call.ID] = true
				}
			case "tool":
				delete(open, message.ToolCallID)
			}
		}
		if len(open) > 0 {
			t.Errorf("the model's history has no results for %v", open)
		}
		h.awaitDueKill(turn)
		if turn == killTurns {
			return mcptest.Say("done")
		}
		return mcptest.Ask(mcptest.ModelCall{
			ID: fmt.Sprint("call_", turn), Name: "desk__write", Arguments: fmt.Sprintf(`{"q":"%s turn %d"}`, label, turn),
		})
	})
	return h
}

// awaitDueKill holds the model's response if the process is to be killed at an earlier record. A busy machine can delay
// the signal, and the process would otherwise finish its Run in the meantime.
func (h *killFixture) awaitDueKill(turn int) {
	h.mu.Lock()
	isDue := h.killAt > 0 && h.killAt <= turnStart(turn)
	killed := h.killed
	h.mu.Unlock()
	if isDue {
		<-killed
	}
}

// writes returns how often the write tool ran with the given argument, and whether the server received a call
// with that argument.
func (h *killFixture) writes(what string) (times int, asked bool) {
	for _, request := range h.server.Requests(mcptest.CallOf("write")) {
		asked = asked || strings.Contains(string(request.Params), `"`+what+`"`)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.wrote[what], asked
}

// sameWriteOnly lets a Run make its further writes after one has had an unknown outcome.
const sameWriteOnly = `rules: [{name: after-unknown, when: "unknown_args.exists(earlier, earlier.q == args.q)", then: ask}]` + "\n"

// directory returns a working directory with a Spec and a configuration.
func (h *killFixture) directory(t *testing.T, store string) string {
	t.Helper()
	return directoryOf(t, map[string]string{
		"agent.yaml": "name: agent\nmodel: {model: m}\nmcp_servers:\n  - {name: desk, url: '" + h.server.URL() + "'}\n",
		"runtime.yaml": sameWriteOnly + "approvals: {selectors: []}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n" +
			"store: '" + store + "'\ntoken_store: memory\nmodel: {api: openai, base_url: '" + h.model.URL() + "'}\n",
	})
}

// startAndKill starts a Run in a subprocess, kills it after it has printed the given number of records, and
// returns the Run's ID.
func (h *killFixture) startAndKill(t *testing.T, directory, label string, records int) (id string) {
	t.Helper()
	killed := make(chan struct{})
	defer close(killed)
	h.mu.Lock()
	h.killAt = records
	h.killed = killed
	h.mu.Unlock()

	ctx, cancel := context.WithTimeout(t.Context(), testenv.HangTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "runtime", "run", "agent.yaml", "--config", "runtime.yaml", "--input", label, "--json")
	cmd.Dir = directory
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(stdout)
	lines.Buffer(nil, 1<<20)
	for told := 1; lines.Scan(); told++ {
		id = gjson.Get(lines.Text(), "run_id").String()
		if told == records {
			_ = cmd.Process.Kill()
		}
	}
	err = cmd.Wait()
	if ctx.Err() != nil {
		t.Fatalf("the process did not print record %d in time: %s", records, stderr.String())
	}
	// The final response and the Run's end are stored in one commit. A process that has printed either has no work left,
	// so it may exit before the signal arrives.
	if err == nil && records > turnStart(killTurns) {
		return id
	}
	if ended, ok := errors.AsType[*exec.ExitError](err); !ok || ended.Exited() {
		t.Fatalf("the process was not killed at record %d: %v, %s", records, err, stderr.String())
	}
	return id
}

// Whichever record the process is killed at, another process completes the Run. No call is repeated, and each
// has exactly one outcome.
func TestResume_CompletesRunKilledAtAnyRecord(t *testing.T) {
	t.Parallel()
	t.Run("in a file", func(t *testing.T) {
		testenv.Heavy(t, "computes for a long time")
		t.Parallel()
		killAtAnyRecord(t, "sqlite:runs.db")
	})
	t.Run("in PostgreSQL", func(t *testing.T) {
		t.Parallel()
		killAtAnyRecord(t, postgrestest.Start(t).Database())
	})
}

func killAtAnyRecord(t *testing.T, store string) {
	h := newKillFixture(t)
	// Kill all processes before resuming any Run, so that their leases expire together.
	type victim struct{ dir, label, id string }
	var victims []victim
	for records := 1; records <= killRecords; records++ {
		one := victim{dir: h.directory(t, store), label: fmt.Sprint("killed at ", records)}
		one.id = h.startAndKill(t, one.dir, one.label, records)
		victims = append(victims, one)
	}
	for _, one := range victims {
		if said := command(t, one.dir, "runs", "resume", one.id, "--config", "runtime.yaml"); said != "done\n" {
			t.Errorf("%s: resume printed %q", one.label, said)
		}
		h.checkRecords(t, one.label, command(t, one.dir, "runs", "records", one.id, "--config", "runtime.yaml"))
	}
}

// command runs a command that must succeed and returns its standard output.
func command(t *testing.T, directory string, arguments ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "runtime", arguments...)
	cmd.Dir = directory
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v: %v, %s", arguments, err, stderr.String())
	}
	return stdout.String()
}

// checkRecords compares a Run's records with the calls that the server received.
func (h *killFixture) checkRecords(t *testing.T, label, records string) {
	t.Helper()
	outcomes, seq, last := map[string]string{}, int64(0), ""
	for line := range strings.Lines(records) {
		seq++
		record := gjson.Parse(line)
		if record.Get("seq").Int() != seq {
			t.Errorf("record %d is %s", seq, line)
		}
		if last = record.Get("type").String(); last == "tool_call_finished" {
			id := record.Get("call_id").String()
			if outcomes[id] != "" {
				t.Errorf("the call %s has two outcomes", id)
			}
			outcomes[id] = record.Get("outcome").String()
		}
	}
	if last != "run_finished" || len(outcomes) != killTurns {
		t.Errorf("the log ends with %s and has the outcomes %v", last, outcomes)
	}
	for turn := range killTurns {
		outcome := outcomes[fmt.Sprint("call_", turn)]
		times, asked := h.writes(fmt.Sprintf("%s turn %d", label, turn))
		switch {
		case times > 1:
			t.Errorf("turn %d wrote %d times", turn, times)
		case outcome == "ok" && times != 1, outcome != "ok" && outcome != "unknown":
			t.Errorf("turn %d wrote %d times and ended %s", turn, times, outcome)
		case times == 0 && (asked || outcome != "unknown"):
			t.Errorf("turn %d did not write, received: %v, outcome: %s", turn, asked, outcome)
		}
	}
}

func TestServe_RecoversRunOfKilledProcess(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	h := newKillFixture(t)
	dir := h.directory(t, "sqlite:psych.db")
	id := h.startAndKill(t, dir, "killed", 12)
	serving := exec.Command("runtime", "serve", "--config", "runtime.yaml")
	serving.Dir = dir
	var stderr bytes.Buffer
	serving.Stderr = &stderr
	if err := serving.Start(); err != nil {
		t.Fatal(err)
	}
	records := command(t, dir, "runs", "records", id, "--config", "runtime.yaml", "--follow")
	h.checkRecords(t, "killed", records)
	if err := serving.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := serving.Wait(); err != nil || !strings.HasSuffix(stderr.String(), "runtime: note: stopping; waiting up to 30s for calls in flight\n") {
		t.Errorf("exit: %v, stderr: %s", err, stderr.String())
	}
}

// resume explains that it waits for the owner's lease, and can be interrupted.
func TestResume_ReportsWaitForLease(t *testing.T) {
	t.Parallel()
	h := newKillFixture(t)
	dir := h.directory(t, "sqlite:psych.db")
	id := h.startAndKill(t, dir, "killed", 12)
	cmd := exec.Command("runtime", "runs", "resume", id, "--config", "runtime.yaml")
	cmd.Dir = dir
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	said := bufio.NewReader(stderr)
	if line, err := said.ReadString('\n'); err != nil || !strings.HasPrefix(line, "runtime: note: another process owns this run; waiting ") {
		t.Errorf("stderr = %q, %v", line, err)
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if line, err := said.ReadString('\n'); err != nil || line != "runtime: interrupted\n" {
		t.Errorf("last line = %q, %v", line, err)
	}
	if ended, ok := errors.AsType[*exec.ExitError](cmd.Wait()); !ok || ended.ExitCode() != exitInterrupted {
		t.Errorf("exit: %v", ended)
	}
}
