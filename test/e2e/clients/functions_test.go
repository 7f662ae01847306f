package clients_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

// Each client runs the example of its README, its tests without a server, and then its scenario for functions, in a project
// that "runtime init" made. Meanwhile it runs the manual's programs, such as the FastAPI backend, which start their own
// runtime. The Python client also compares its signatures with pydantic-ai's.
func TestFunctions(t *testing.T) {
	testenv.Program(t, "git")
	t.Parallel()
	installClientTools(t)
	zod := filepath.Join(npm.Install(t, "agentclients", os.DirFS("testdata/agents")), "node_modules", "zod", "index.js")
	for _, client := range []struct {
		name, language, manual string
		scripts                []string
		install                func(t *testing.T, source, project string) (interpreter string)
	}{
		{"python", "python", "manual.py", []string{"signatures.py", "results.py", "functions.py"}, installPythonClient},
		{"typescript", "js", "manual.mjs", []string{"signatures.mjs", "functions.mjs"}, installTypeScriptClient},
	} {
		t.Run(client.name, func(t *testing.T) {
			t.Parallel()
			source := filepath.Join(t.TempDir(), "clients", client.name)
			run(t, "", "sh", "-c", `mkdir -p "$2" && tar -C "$1" --exclude node_modules --exclude dist -c . | tar -C "$2" -x`, "sh", testenv.Path("clients", client.name), source)
			project := t.TempDir()
			interpreter := client.install(t, source, project)
			execute := func(t *testing.T, name, code string, environment []string) string {
				t.Helper()
				script := filepath.Join(project, name)
				testfail.On(t, os.WriteFile(script, []byte(code), 0o600))
				command := exec.CommandContext(t.Context(), interpreter, script)
				command.Dir = project
				command.Env = slices.Concat(environment, []string{"PYTHONPATH=" + project, "ZOD=" + zod})
				output, err := command.CombinedOutput()
				if err != nil {
					t.Fatalf("%s: %v\n%s", name, err, output)
				}
				return string(output)
			}
			read := func(t *testing.T, name string) string {
				return harness.ReadFile(t, filepath.Join("clients", client.name, name))
			}
			t.Run("manual", func(t *testing.T) {
				t.Parallel()
				binary := filepath.Join(t.TempDir(), "runtime")
				testfail.On(t, os.Symlink(testenv.RuntimeBinary(t), binary))
				execute(t, client.manual, read(t, client.manual), append(os.Environ(), "PSYCH_RUNTIME="+binary, "DOCS="+testenv.Path("docs")))
			})
			t.Run("scenario", func(t *testing.T) {
				t.Parallel()
				environment := serveNewProject(t)
				example := harness.Fenced(read(t, "README.md"), client.language)[0]
				if got := execute(t, "readme"+filepath.Ext(client.manual), example, environment); !strings.Contains(got, "shipped") {
					t.Errorf("the README's example printed %q", got)
				}
				for _, name := range client.scripts {
					execute(t, name, read(t, name), environment)
				}
			})
		})
	}
}

// callsInInput is a model whose input lists its calls, as in [["pay", {"amount": 5}]]. It then repeats their results.
func callsInInput(request mcptest.ModelRequest) mcptest.ModelAnswer {
	var input string
	var results []string
	for _, message := range request.Messages {
		switch message.Role {
		case "user":
			input = message.Content
			results = nil
		case "tool":
			results = append(results, message.Content)
		}
	}
	if len(results) > 0 {
		return mcptest.Say(strings.Join(results, "\n"))
	}
	var listed [][2]json.RawMessage
	if _, list, found := strings.Cut(input, "[["); found {
		_ = json.NewDecoder(strings.NewReader("[[" + list)).Decode(&listed) // other text gets the default call
	}
	if len(listed) == 0 {
		listed = [][2]json.RawMessage{{[]byte(`"find_order"`), []byte(`{"order":7}`)}}
	}
	var calls []mcptest.ModelCall
	for i, call := range listed {
		name := "client__" + strings.Trim(string(call[0]), `"`)
		calls = append(calls, mcptest.ModelCall{ID: fmt.Sprint("c", i), Name: name, Arguments: string(call[1])})
	}
	return mcptest.Ask(calls...)
}

// serveNewProject makes a project, applies the README's one edit, and serves it on two nodes. It returns the environment
// of a client. A request to RESTART_URL kills both nodes and starts them again.
func serveNewProject(t *testing.T) []string {
	directory := t.TempDir()
	binary := testenv.RuntimeBinary(t)
	output, err := exec.CommandContext(t.Context(), binary, "init", directory).Output()
	testfail.On(t, err)
	run(t, directory, "sh", "-c", `echo "client_tools: true" >> agent.yaml`)
	model := mcptest.NewModel(t)
	model.AnswerWith(callsInInput)

	ports := []string{reservedPort(t), reservedPort(t)}
	var nodes []*exec.Cmd
	kill := func() {
		for _, node := range nodes {
			_ = node.Process.Kill()
			_ = node.Wait() // it reports the signal
		}
		nodes = nil
	}
	restart := func() {
		kill()
		for _, port := range ports {
			node := exec.CommandContext(t.Context(), binary, "serve")
			node.Dir = directory
			node.Stderr = t.Output()
			node.Env = append(os.Environ(), "PSYCH_PORT="+port, "OPENAI_BASE_URL="+model.URL(), "OPENAI_API_KEY=test-key")
			if err := node.Start(); err != nil {
				t.Error(err)
				return
			}
			nodes = append(nodes, node)
			awaitListener(t, "127.0.0.1:"+port)
		}
	}
	t.Cleanup(kill)
	restart()
	control := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { restart() }))
	t.Cleanup(control.Close)
	return append(os.Environ(),
		"PSYCH_URL=http://127.0.0.1:"+ports[0],
		"OTHER_URL=http://127.0.0.1:"+ports[1],
		"RESTART_URL="+control.URL,
		"PSYCH_TOKEN="+regexp.MustCompile(`psych_\S+`).FindString(string(output)),
	)
}

// reservedPort returns a port that no other test can take while a node restarts.
func reservedPort(t *testing.T) string {
	return strconv.Itoa(int(testenv.ReservePort(t, "127.0.0.1").Port()))
}

func awaitListener(t *testing.T, address string) {
	for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(50 * time.Millisecond) {
		if connection, err := new(net.Dialer).DialContext(t.Context(), "tcp", address); err == nil {
			_ = connection.Close()
			return
		}
	}
	t.Errorf("nothing listens on %s", address)
}
