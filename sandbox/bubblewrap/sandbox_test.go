//go:build linux

package bubblewrap_test

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// ordinary is an unprivileged user. If the suite runs as root, it runs again as this user.
const (
	ordinary     = 60123
	asOrdinary   = "PSYCH_TEST_AS_ORDINARY"
	ownSecret    = "PSYCH_TEST_SECRET"
	secretOfHost = "the secret of the host"
)

// runTimeout ends a program that no limit has stopped.
const runTimeout = 3 * time.Minute

// usable returns a working sandbox. If there is none, it skips the test, or fails it in CI.
func usable(t *testing.T, options bubblewrap.Options) *bubblewrap.Sandbox {
	t.Helper()
	testenv.Gate(t, "needs bwrap")
	made := bubblewrap.New(options)
	if err := made.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	return made
}

// asUsers runs a test as the current user and, if that is root, as an unprivileged user too.
func asUsers(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	testenv.Gate(t, "needs bwrap")
	t.Setenv(ownSecret, secretOfHost)
	if os.Getenv(asOrdinary) != "" || os.Geteuid() != 0 {
		test(t)
		return
	}
	t.Run("as root", test)
	t.Run("as an ordinary user", func(t *testing.T) {
		program := copyTestBinary(t)
		name, _, _ := strings.Cut(t.Name(), "/")
		again := exec.CommandContext(t.Context(), program, "-test.run=^"+name+"$", "-test.v")
		again.Dir = filepath.Dir(program)
		again.Env = append(os.Environ(), asOrdinary+"=1", "HOME="+again.Dir, "TMPDIR="+again.Dir)
		again.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ordinary, Gid: ordinary}}
		output, err := again.CombinedOutput()
		if err != nil || !strings.Contains(string(output), "--- PASS: "+name) {
			t.Errorf("%v\n%s", err, progressLines.ReplaceAll(output, nil))
		}
	})
}

// progressLines matches the lines of a verbose test that would bury its failures.
var progressLines = regexp.MustCompile(`(?m)^ *(=== (RUN|PAUSE|CONT)|--- PASS).*\n`)

// copyTestBinary copies the test binary to where an unprivileged user can run it.
func copyTestBinary(t *testing.T) string {
	t.Helper()
	directory, err := os.MkdirTemp("", "ordinary")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(directory) })
	if err := os.Chown(directory, ordinary, ordinary); err != nil {
		t.Fatal(err)
	}
	own, err := os.Open("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	defer own.Close()
	path := filepath.Join(directory, "test")
	program, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o755)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(program, own); err != nil {
		t.Fatal(err)
	}
	if err := program.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

// caller responds to a program's calls and records their names.
type caller struct {
	mu     sync.Mutex
	names  []string
	answer func(call sandbox.Call) sandbox.Answer
}

func (c *caller) ask(call sandbox.Call) {
	c.mu.Lock()
	c.names = append(c.names, call.Name)
	c.mu.Unlock()
	if call.Name == "never" {
		return
	}
	if c.answer != nil {
		call.Answer(c.answer(call))
		return
	}
	call.Answer(sandbox.Answer{Text: call.Name, Structured: call.Arguments})
}

func run(t *testing.T, in *bubblewrap.Sandbox, code string, bindings ...string) (sandbox.Result, *caller) {
	t.Helper()
	calls := &caller{}
	return runWith(t, in, code, calls, bindings...), calls
}

func runWith(t *testing.T, in *bubblewrap.Sandbox, code string, calls *caller, bindings ...string) sandbox.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	defer cancel()
	result, err := in.Run(ctx, sandbox.Program{Code: code, Bindings: bindings}, calls.ask)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func TestRun_CallsToolsAndReturnsValue(t *testing.T) {
	in := usable(t, bubblewrap.Options{})
	for name, test := range map[string]struct {
		code, value, stdout, traceback string
	}{
		"its last expression":   {code: "x = 20\nx + 22", value: "42"},
		"a return":              {code: "for i in range(9):\n    if i == 7:\n        return i", value: "7"},
		"a return of nothing":   {code: "return"},
		"nothing":               {code: "", value: ""},
		"non-JSON value":        {code: "{1, 2}", value: `"{1, 2}"`},
		"a print":               {code: "print('hello')", stdout: "hello\n"},
		"a name":                {code: "await a__tool(q='x')", value: `{"q":"x"}`},
		"any name":              {code: "await call_tool('a__b-c', {'q': 1})", value: `{"q":1}`},
		"any name, by keywords": {code: "await call_tool('a__b-c', q=1)", value: `{"q":1}`},
		"any name, as in MCP":   {code: "await call_tool('a__b-c', arguments={'q': 1})", value: `{"q":1}`},
		"a search":              {code: "await list_tools(search='x')", value: `{"search":"x"}`},
		"a schema":              {code: "await get_tool_info('a__tool')", value: `{"name":"a__tool"}`},
		"concurrent calls": {
			code:  "sum(r['n'] for r in await asyncio.gather(*[a__tool(n=n) for n in range(200)]))",
			value: "19900",
		},
		"an exception":           {code: "def f():\n    raise ValueError('no')\nf()", traceback: "Traceback (most recent call last):\n  File \"program.py\", line 3, in <module>\n    f()\n  File \"program.py\", line 2, in f\n    raise ValueError('no')\nValueError: no\n"},
		"syntax error":           {code: "if", traceback: "SyntaxError: invalid syntax"},
		"an exit":                {code: "print('a'); exit()", stdout: "a\n"},
		"an exit with a message": {code: "exit('no more')", traceback: "SystemExit: no more"},
		"functions and globals": {
			code: "n = 0\ndef more():\n    global n\n    n += 1\nmore(); more()\nn", value: "2",
		},
		"no JSON as arguments": {
			code:  "try:\n    await a__tool(q={1})\nexcept ToolError as error:\n    return error.kind",
			value: `"InvalidArguments"`,
		},
		"files and other programs": {
			code: `import shutil, sqlite3, subprocess
open("a", "w").write("x")
shutil.copy2("a", "b")
with sqlite3.connect("c") as base:
    base.execute("create table t (x)")
    base.execute("insert into t values (1)")
[open("b").read(), sqlite3.connect("c").execute("select x from t").fetchall(), subprocess.run("echo hi", shell=True, capture_output=True, text=True).stdout]`,
			value: `["x",[[1]],"hi\n"]`,
		},
		"a name that shadows a builtin": {code: "[print.__name__, await call_tool('print')]", value: `["print",{}]`},
	} {
		t.Run(name, func(t *testing.T) {
			result, _ := run(t, in, test.code, "a__tool", "a__b-c", "print")
			if string(result.Value) != test.value || result.Stdout != test.stdout || result.OK() != (test.traceback == "") ||
				!strings.Contains(result.Traceback, test.traceback) || result.Died != "" || result.Limit != "" || result.Stderr != "" {
				t.Errorf("%+v", result)
			}
		})
	}
}

func TestRun_ToolErrorKeepsKind(t *testing.T) {
	in := usable(t, bubblewrap.Options{})
	calls := &caller{answer: func(sandbox.Call) sandbox.Answer {
		return sandbox.Answer{Kind: "McpServerUnreachable", Text: "the connection timed out"}
	}}
	result := runWith(t, in, "try:\n    await a__b()\nexcept ToolError as error:\n    [error.kind, error.message, error.name, str(error)]\n"+
		"    return [error.kind, error.message, error.name]", calls, "a__b")
	if string(result.Value) != `["McpServerUnreachable","the connection timed out","a__b"]` {
		t.Errorf("%+v", result)
	}
	result = runWith(t, in, "await a__b()", calls, "a__b")
	if result.Traceback != "Traceback (most recent call last):\n  File \"program.py\", line 1, in <module>\n    await a__b()\n"+
		"ToolError: a__b: McpServerUnreachable: the connection timed out\n" {
		t.Errorf("%+v", result)
	}
}

// A result that Python cannot decode fails only its own call.
func TestRun_UndecodableResultFailsOnlyItsCall(t *testing.T) {
	in := usable(t, bubblewrap.Options{})
	answers := map[string]sandbox.Answer{
		"deep":    {Structured: []byte(strings.Repeat("[", 5000) + strings.Repeat("]", 5000))},
		"long":    {Structured: []byte(strings.Repeat("7", 10_000))},
		"broken":  {Structured: []byte("{"), Text: "the text"},
		"odd":     {Text: "\xff \x00\u2028"},
		"useful":  {Structured: []byte(`[1e400,"\ud800"]`)},
		"nothing": {},
	}
	calls := &caller{answer: func(call sandbox.Call) sandbox.Answer { return answers[call.Name] }}
	result := runWith(t, in, `
async def kind(name):
    try:
        return len(await call_tool(name))
    except ToolError as error:
        return error.kind
[await kind(name) for name in ("deep", "long", "broken", "odd", "useful", "nothing")]`, calls)
	if string(result.Value) != `["McpProtocolError","McpProtocolError",8,4,2,0]` {
		t.Errorf("%s %+v", result.Value, result)
	}
}

// Unfinished tasks end with the program, and a late result is dropped.
func TestRun_DropsLateResult(t *testing.T) {
	in := usable(t, bubblewrap.Options{})
	var late sandbox.Call
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	result, err := in.Run(ctx, sandbox.Program{Code: "task = asyncio.create_task(call_tool('a'))\nawait asyncio.sleep(0.1)\n'over'"},
		func(call sandbox.Call) { late = call })
	if err != nil || string(result.Value) != `"over"` {
		t.Fatalf("%+v, %v", result, err)
	}
	late.Answer(sandbox.Answer{Text: "late"})
}

func TestRun_StopsWhenContextIsDone(t *testing.T) {
	in := usable(t, bubblewrap.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	result, err := in.Run(ctx, sandbox.Program{Code: "await call_tool('a')"}, func(sandbox.Call) { cancel() })
	if err != nil || result.Limit != sandbox.LimitWall {
		t.Errorf("%+v, %v", result, err)
	}
}

func TestRun_WaitsForFreeSlot(t *testing.T) {
	in := usable(t, bubblewrap.Options{Programs: 1})
	first, asked := make(chan sandbox.Call), make(chan sandbox.Result)
	go func() {
		result, _ := in.Run(context.Background(), sandbox.Program{Code: "await call_tool('a')"}, func(call sandbox.Call) { first <- call })
		asked <- result
	}()
	held := <-first
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := in.Run(ctx, sandbox.Program{}, func(sandbox.Call) {}); err == nil {
		t.Error("two ran at once")
	}
	held.Answer(sandbox.Answer{Text: "x"})
	if result := <-asked; !result.OK() {
		t.Errorf("%+v", result)
	}
}
