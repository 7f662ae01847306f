//go:build linux && !race

package modelservers_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

const (
	attachmentName = "prices.csv"
	scope          = "--scope=acme/ann"
)

// project runs the runtime command in a directory.
type project struct {
	t          *testing.T
	dir        string
	transcript io.Writer
}

// run returns a command's standard output. Only the exit statuses of a failed and a suspended Run are tolerated.
func (p project) run(input string, args ...string) string {
	cmd := command(p.t, p.dir, testenv.RuntimeBinary(p.t), args...)
	cmd.Env = append(cmd.Env, "PATH="+os.Getenv("PATH"))
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), p.transcript
	output, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.ExitCode() != 1 && exit.ExitCode() != 3) {
		p.t.Fatalf("runtime %q: %v", args, err)
	}
	return string(output)
}

// send runs one message, approves every call that waits, and returns the Run's ID and its last record.
func (p project) send(message string, flags ...string) (string, journal.RunFinished) {
	p.run("", append([]string{"run", scope, "--out=out", "--input", message}, flags...)...)
	id := regexp.MustCompile(`run_\w+`).FindString(p.run("", "runs", "ls", "--limit=1"))
	for range maxTurns + 1 {
		var entries []journal.Entry
		var seen int64
		waiting := map[string]bool{}
		for line := range strings.Lines(p.run("", "runs", "records", id)) {
			var record journal.Record
			check(p.t, json.Unmarshal([]byte(line), &record))
			entries = append(entries, record.Entry)
			seen = record.Seq
			switch entry := record.Entry.(type) {
			case journal.Suspended:
				waiting[entry.CallID] = true
			case journal.ToolCallFinished:
				delete(waiting, entry.CallID)
			case journal.RunFinished:
				checkClean(p.t, entries, entry)
				return id, entry
			}
		}
		for call := range waiting {
			p.run("", "runs", "approve", id, "--call", call, "--seen", strconv.FormatInt(seen, 10), "--by=test")
		}
		p.run("", "runs", "resume", id, "--out=out")
	}
	p.t.Fatalf("the Run %q did not finish", id)
	return "", journal.RunFinished{}
}

// checkClean checks that a Run completed or reached its turn limit, that each call has one outcome, and that no built-in
// tool accepted malformed arguments. The recorder checks the calls of servers' tools.
func checkClean(t *testing.T, entries []journal.Entry, end journal.RunFinished) {
	if end.State != "completed" && (end.Error == nil || end.Error.Kind != failure.KindTurnLimit) {
		t.Errorf("the Run ended as %s: %+v", end.State, end.Error)
	}
	outcomes, arguments := map[string]int{}, map[string][]byte{}
	for _, entry := range entries {
		switch entry := entry.(type) {
		case journal.ModelCallFinished:
			for _, call := range entry.ToolCalls {
				outcomes[call.CallID] += 0
			}
		case journal.ToolCallStarted:
			outcomes[entry.CallID] += 0
			arguments[entry.CallID] = entry.Arguments
		case journal.ToolCallFinished:
			outcomes[entry.CallID]++
			if tool, row := toolkind.BuiltIn(entry.Name); row != nil && entry.Outcome == journal.OutcomeOK && entry.ParentCallID == "" {
				if err := validate(tool.InputSchema, arguments[entry.CallID]); err != nil {
					t.Errorf("%s accepted the malformed arguments %s: %v", entry.Name, arguments[entry.CallID], err)
				}
			}
		}
	}
	for id, count := range outcomes {
		if count != 1 {
			t.Errorf("the call %s has %d outcomes", id, count)
		}
	}
}

// perform performs a task in dir, which holds the agent's project, and writes what happens to transcript.
func perform(t *testing.T, k task, dir string, transcript io.Writer) (got outcome) {
	p := project{t, dir, transcript}
	for name, content := range k.memory {
		p.run(content, "memory", "put", "agent", name, scope)
	}
	var flags []string
	if k.attachment != "" {
		writeFile(t, filepath.Join(dir, attachmentName), k.attachment)
		flags = []string{"--attach", attachmentName}
	}
	for _, message := range k.messages {
		id, end := p.send(message, flags...)
		got.answer, flags = end.Text, []string{"--continue", id}
		_, err := fmt.Fprintf(transcript, "answer   %s\n", end.Text)
		check(t, err)
	}
	if len(k.remembered) > 0 {
		got.memory = p.run("", "memory", "get", "agent", "MEMORY.md", scope)
	}
	got.files = byBaseName(readTree(t, filepath.Join(dir, "out")))
	return got
}

func byBaseName(files map[string]string) map[string]string {
	named := map[string]string{}
	for path, content := range files {
		named[filepath.Base(path)] += content
	}
	return named
}
