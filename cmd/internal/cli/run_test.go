package cli

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

func temporaryFile(t *testing.T, name, content string) string {
	path := filepath.Join(t.TempDir(), name)
	testfail.On(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// runArguments returns the start of a command line that runs an agent. Its Spec has the given further lines.
func runArguments(t *testing.T, store, specLines string) []string {
	endpoint := mcptest.NewModel(t, mcptest.Say("done"))
	return runArgumentsAt(t, endpoint.URL(), store, specLines)
}

func runArgumentsAt(t *testing.T, modelURL, store, specLines string) []string {
	config := fmt.Sprintf("store: %q\nmodel: {base_url: %q}\negress: {allow_cidrs: [127.0.0.1/32], allow_http: true}", store, modelURL)
	return []string{"run", temporaryFile(t, "agent.yaml", "name: a\nmodel: m\n"+specLines), "--config", temporaryFile(t, "runtime.yaml", config)}
}

// standardErrorOf runs a command that must succeed.
func standardErrorOf(t *testing.T, in io.Reader, args []string) string {
	t.Helper()
	var errs bytes.Buffer
	if code := execute(args, in, io.Discard, &errs); code != 0 {
		t.Fatalf("%q exits with %d: %s", args, code, &errs)
	}
	return errs.String()
}

const unusedInputNote = "note: the agent does not get standard input"

func TestRun_NotesAPipeWithoutReadingIt(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("Windows does not report the size of a pipe")
	}
	for name, test := range map[string]struct {
		before, during string
		closed         bool
		notes          int
	}{
		"a fast writer":            {before: "a diff", notes: 1},
		"a writer that has exited": {before: "a diff", closed: true, notes: 1},
		"a slow writer":            {during: "a diff", notes: 1},
		"empty and open":           {},
		"empty and closed":         {closed: true},
	} {
		reader, writer, err := os.Pipe()
		testfail.On(t, err)
		fmt.Fprint(writer, test.before)
		if test.closed {
			testfail.On(t, writer.Close())
		}
		endpoint := mcptest.NewModel(t)
		endpoint.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
			fmt.Fprint(writer, test.during)
			return mcptest.Say("done")
		})
		printed := standardErrorOf(t, reader, append(runArgumentsAt(t, endpoint.URL(), "memory", ""), "--input", "Review"))
		if !test.closed {
			testfail.On(t, writer.Close())
		}
		left, err := io.ReadAll(reader)
		testfail.On(t, err)
		testfail.On(t, reader.Close())
		if string(left) != test.before+test.during || strings.Count(printed, unusedInputNote) != test.notes {
			t.Errorf("%s: it leaves %q, and prints %s", name, left, printed)
		}
	}
}

func TestRun_NotesOnlyUnusedInput(t *testing.T) {
	t.Parallel()
	diff := temporaryFile(t, "diff.txt", "a diff")
	for _, test := range []struct {
		input string
		flags []string
		notes bool
	}{
		{diff, []string{"--input", "Review"}, true},
		{diff, []string{"--input", "Review", "--attach", temporaryFile(t, "style.txt", "rules")}, true},
		{diff, []string{"--input", "Review", "--attach", diff}, false},
		{diff, []string{"--input", "Review", "--json"}, false},
		{diff, []string{"--input", "-", "--instructions", "Review"}, false},
		{temporaryFile(t, "empty", ""), []string{"--input", "Review"}, false},
		{os.DevNull, []string{"--input", "Review"}, false},
	} {
		file, err := os.Open(test.input)
		testfail.On(t, err)
		printed := standardErrorOf(t, file, append(runArguments(t, "memory", ""), test.flags...))
		testfail.On(t, file.Close())
		if strings.Contains(printed, unusedInputNote) != test.notes {
			t.Errorf("%q < %s prints %s", test.flags, test.input, printed)
		}
	}
}

func TestRun_DoesNotNoteAFileThatTheShellReads(t *testing.T) {
	t.Parallel()
	file, err := os.Open(temporaryFile(t, "tasks.txt", "a\nb\n"))
	testfail.On(t, err)
	defer file.Close()
	for range 2 {
		line := make([]byte, 2)
		_, err := file.Read(line)
		testfail.On(t, err)
		printed := standardErrorOf(t, file, append(runArguments(t, "memory", ""), "--input", string(line)))
		if strings.Contains(printed, unusedInputNote) {
			t.Errorf("after %q, it prints %s", line, printed)
		}
	}
}

func TestRun_DoesNotNoteAPipeThatTheShellReads(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reveals another process's input")
	}
	endpoint := mcptest.NewModel(t)
	endpoint.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("done") })
	for script, want := range map[string]int{
		`printf 'a\nb\nc\n' | while read line; do "$@" --input "$line"; done`: 0,
		`printf 'a diff' | "$@" --input Review`:                               1,
	} {
		arguments := append([]string{"-c", script, "sh", testenv.RuntimeBinary(t)}, runArgumentsAt(t, endpoint.URL(), "memory", "")...)
		printed, err := exec.CommandContext(t.Context(), "sh", arguments...).CombinedOutput()
		if err != nil || strings.Count(string(printed), unusedInputNote) != want {
			t.Errorf("%s: got %v and %s", script, err, printed)
		}
	}
}

func TestIdempotencyKey_NeedsAStore(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{{"run", "--input", "Hi"}, {"chat"}} {
		for _, test := range []struct {
			store, key     string
			code, requests int
		}{
			{"memory", "k", 2, 0},
			{"memory", "", 0, 1},
			{"sqlite:" + filepath.Join(t.TempDir(), "psych.db"), "k", 0, 1},
		} {
			endpoint := mcptest.NewModel(t, mcptest.Say("done"))
			files := runArgumentsAt(t, endpoint.URL(), test.store, "")[1:]
			var errs bytes.Buffer
			code := execute(slices.Concat(command, files, []string{"--idempotency-key", test.key}), strings.NewReader("Hi\n"), io.Discard, &errs)
			isRejected := strings.Contains(errs.String(), "--idempotency-key needs a store")
			if code != test.code || isRejected != (code != 0) || len(endpoint.Requests()) != test.requests {
				t.Errorf("%s with %+v exits with %d after %d requests: %s", command[0], test, code, len(endpoint.Requests()), &errs)
			}
		}
	}
}

func TestRun_PrintsWarningsBeforeTheLastJSONRecord(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t)
	server.On(mcptest.Any, mcptest.Status(404, "text/plain", "gone"))
	optional := fmt.Sprintf("mcp_servers: [{name: desk, url: %q, optional: true}]", server.URL())
	arguments := func() []string { return append(runArguments(t, "memory", optional), "--input", "Hi", "--json") }
	const warning = "runtime: warning: a turn ran without the server desk"
	if printed := standardErrorOf(t, strings.NewReader(""), arguments()); strings.Count(printed, warning) != 1 {
		t.Errorf("standard error has %q", printed)
	}

	merged, err := os.Create(filepath.Join(t.TempDir(), "merged"))
	testfail.On(t, err)
	defer merged.Close()
	execute(arguments(), strings.NewReader(""), merged, merged)
	printed, err := os.ReadFile(merged.Name())
	testfail.On(t, err)
	lines := strings.Split(strings.TrimSpace(string(printed)), "\n")
	if gjson.Get(lines[len(lines)-1], "state").Str != "completed" {
		t.Errorf("the merged streams are %s", printed)
	}
}
