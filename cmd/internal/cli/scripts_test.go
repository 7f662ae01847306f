package cli

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	// By default, the race detector sleeps for a second when a program exits.
	if err := os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0"); err != nil {
		panic(err)
	}
	testscript.Main(m, map[string]func(){"runtime": func() { Main(deployment.Host{}) }, "shop": shopMain})
}

// accessScripts check who may do what, or that a secret stays hidden, so the gate runs them.
var accessScripts = []string{"admin_tenants", "byother", "check_redacted", "check_roles", "secrets", "settings", "token"}

// TestScripts runs each script in testdata against its own servers.
func TestScripts(t *testing.T) {
	testenv.Gate(t, "starts many processes")
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("there are no scripts: %v", err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		stores := map[string]func(t *testing.T) string{"": func(*testing.T) string { return "memory" }}
		switch name {
		case "durable", "program_waits":
			stores = map[string]func(t *testing.T) string{
				" in a file": func(*testing.T) string { return "sqlite:runs.db" }, " in PostgreSQL": inPostgres,
			}
		case "oauth_postgres":
			stores[""] = inPostgres
		case "cluster":
			stores[""] = inCluster
		}
		for where, store := range stores {
			t.Run(name+where, func(t *testing.T) {
				if !slices.Contains(accessScripts, name) {
					testenv.Heavy(t, "starts many processes")
				}
				t.Parallel()
				if strings.HasPrefix(name, "program") {
					testenv.Program(t, "bwrap")
				}
				runScript(t, file, name, "STORE="+store(t))
			})
		}
	}
}

func inPostgres(t *testing.T) string { return postgrestest.Start(t).Database() }

// inCluster returns a database in which two nodes hold leases. One has an unreachable control endpoint, and
// the other has none.
func inCluster(t *testing.T) string {
	url := inPostgres(t)
	leases, err := postgres.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = leases.Close() }()
	for _, one := range []membership.Member{
		{ID: "a", Node: "dead", Address: "dead.example.com:7701", Control: testenv.LoopbackAddress(t)},
		{ID: "b", Node: "mute", Address: "mute.example.com:7701"},
	} {
		if _, err := leases.Join(t.Context(), one, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
	return url
}

// runScript runs a script with the given environment variables, plus those that name the script's mock servers
// and model.
func runScript(t *testing.T, file, name string, variables ...string) {
	variables = append(variables, startPeers(t, name)...)
	testscript.Run(t, testscript.Params{
		Files: []string{file},
		Setup: func(env *testscript.Env) error { env.Vars = append(env.Vars, variables...); return nil },
		Cmds:  commands,
	})
}

// databaseWord is part of the test database's password.
const databaseWord = "sesame"

var commands = map[string]func(*testscript.TestScript, bool, []string){
	"exits": exits,
	"json":  jsonField,
	"last":  lastField,
	"fill":  fill,
	"tells": tells,
	"take":  take,
}

// exits CODE COMMAND... runs a command and checks its exit code. After a failure, the last line of standard
// error must be the error message.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE COMMAND...")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		ended, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			ts.Fatalf("%v", err)
		}
		got = ended.ExitCode()
	}
	for _, secret := range []string{deskToken, modelKey, recordsSecret, tokenKey, "access-", "refresh-", databaseWord} {
		if strings.Contains(ts.ReadFile("stdout")+ts.ReadFile("stderr"), secret) {
			ts.Fatalf("%s prints a secret", strings.Join(args[1:], " "))
		}
	}
	if got != want {
		ts.Fatalf("%s exits with %d, not %d", strings.Join(args[1:], " "), got, want)
	}
	lines := strings.Split(strings.TrimSuffix(ts.ReadFile("stderr"), "\n"), "\n")
	if last := lines[len(lines)-1]; want != 0 && !strings.HasPrefix(last, "runtime: ") {
		ts.Fatalf("standard error does not end with an error message: %q", last)
	}
}

// json PATH VALUE checks the value at a gjson path in standard output, which must have one JSON value per
// line. "..0.x" is field x of the first line.
func jsonField(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 2 {
		ts.Fatalf("usage: json PATH VALUE")
	}
	wantField(ts, strings.Join(outputLines(ts), "\n"), args[0], args[1], neg)
}

// last PATH VALUE is like json, but for the last line only.
func lastField(ts *testscript.TestScript, neg bool, args []string) {
	if len(args) != 2 {
		ts.Fatalf("usage: last PATH VALUE")
	}
	lines := outputLines(ts)
	wantField(ts, lines[len(lines)-1], args[0], args[1], neg)
}

// take NAME PATH sets a variable to the value at a path in the first line of standard output.
func take(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: take NAME PATH")
	}
	value := gjson.Get(outputLines(ts)[0], args[1]).String()
	if value == "" {
		ts.Fatalf("there is no %s", args[1])
	}
	ts.Setenv(args[0], value)
}

// outputLines returns the lines of standard output, each of which must be JSON.
func outputLines(ts *testscript.TestScript) []string {
	lines := strings.Split(strings.TrimSuffix(ts.ReadFile("stdout"), "\n"), "\n")
	for _, line := range lines {
		if !gjson.Valid(line) {
			ts.Fatalf("this line is not JSON: %s", line)
		}
	}
	return lines
}

func wantField(ts *testscript.TestScript, text, path, want string, neg bool) {
	if got := gjson.Get(text, path).String(); (got == want) == neg {
		ts.Fatalf("%s is %q", path, got)
	}
}

// fill FILE... expands ${NAME} in the script's files.
func fill(ts *testscript.TestScript, neg bool, args []string) {
	for _, file := range args {
		filled := os.Expand(ts.ReadFile(file), ts.Getenv)
		ts.Check(os.WriteFile(ts.MkAbs(file), []byte(filled), 0o600))
	}
}

// tells TEXT... checks that standard error contains the texts in order.
func tells(ts *testscript.TestScript, neg bool, args []string) {
	rest := ts.ReadFile("stderr")
	for _, text := range args {
		_, after, found := strings.Cut(rest, text)
		if !found {
			ts.Fatalf("%q does not follow in:\n%s", text, rest)
		}
		rest = after
	}
}
