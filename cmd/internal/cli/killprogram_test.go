package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

const killedProgramCalls = 6

// Killing the process also kills the model's program. The program's calls get outcomes as usual, its own
// outcome is unknown, and the Run continues without repeating a call.
func TestResume_CompletesRunKilledDuringProgram(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "bwrap")
	h := newKillFixture(t)
	h.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		label := request.Messages[0].Content
		for _, message := range request.Messages {
			switch message.Role {
			case "user":
				label = message.Content
			case "tool":
				return mcptest.Say("read: " + message.Content)
			}
		}
		return mcptest.Ask(mcptest.ModelCall{ID: "p", Name: "run_code", Arguments: fmt.Sprintf(
			`{"code":"import subprocess\nsubprocess.Popen(['/usr/bin/sleep', '%s'])\nfor n in range(%d): await desk__write(q=f'%s call {n + 1}')\nawait asyncio.sleep(60)"}`,
			killedMark, killedProgramCalls, label)})
	})
	type victim struct{ dir, label, id string }
	var victims []victim
	// Four records precede the program's calls: the start, the turn, the model's response and the program's
	// start.
	for records := 4; records <= 4+2*killedProgramCalls; records++ {
		one := victim{label: fmt.Sprint("killed at ", records)}
		one.dir = directoryOf(t, map[string]string{
			"agent.yaml": "name: agent\nmodel: {model: m}\nmcp_servers:\n  - {name: desk, url: '" + h.server.URL() + "'}\ncode_execution: {approvals: suspend}\n",
			"runtime.yaml": "approvals: {selectors: []}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}\n" +
				"store: 'sqlite:runs.db'\nmodel: {api: openai, base_url: '" + h.model.URL() + "'}\n",
		})
		one.id = h.startAndKill(t, one.dir, one.label, records)
		victims = append(victims, one)
	}
	for _, one := range victims {
		said := command(t, one.dir, "runs", "resume", one.id, "--config", "runtime.yaml")
		if !strings.HasPrefix(said, "read: The call was sent and its outcome is not known") {
			t.Errorf("%s: resume printed %q", one.label, said)
		}
		h.checkProgramRecords(t, one.label, command(t, one.dir, "runs", "records", one.id, "--config", "runtime.yaml"))
	}
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		left := processesOf(t, killedMark)
		if left == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d processes are left of programs whose host was killed", left)
		}
	}
}

// killedMark appears in the command line of each program's child process.
var killedMark = fmt.Sprintf("61.%d", os.Getpid())

func processesOf(t *testing.T, mark string) (count int) {
	t.Helper()
	commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range commands {
		if text, err := os.ReadFile(path); err == nil && bytes.Contains(text, []byte("sleep\x00"+mark)) {
			count++
		}
	}
	return count
}

// checkProgramRecords compares a killed program's records with the calls that the server received.
func (h *killFixture) checkProgramRecords(t *testing.T, label, records string) {
	t.Helper()
	outcomes := map[string]string{}
	for line := range strings.Lines(records) {
		record := gjson.Parse(line)
		if record.Get("type").String() != "tool_call_finished" {
			continue
		}
		id := record.Get("call_id").String()
		if outcomes[id] != "" {
			t.Errorf("%s: the call %s has two outcomes", label, id)
		}
		outcomes[id] = record.Get("outcome").String()
	}
	if outcomes["p"] != "unknown" {
		t.Errorf("%s: the program is %q", label, outcomes["p"])
	}
	for n := 1; n <= killedProgramCalls; n++ {
		outcome := outcomes[fmt.Sprint("p/", n)]
		times, _ := h.writes(fmt.Sprintf("%s call %d", label, n))
		if times > 1 || outcome == "ok" && times != 1 || outcome == "" && times > 0 || outcome != "" && outcome != "ok" && outcome != "unknown" {
			t.Errorf("%s: call %d wrote %d times and ended %q", label, n, times, outcome)
		}
	}
}
