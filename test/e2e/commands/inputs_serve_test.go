package commands_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// serve starts "runtime serve" on a free port, and returns its origin and what it printed while starting.
func (p *project) serve() (origin, output string) {
	cmd := exec.CommandContext(p.t.Context(), testenv.RuntimeBinary(p.t), "serve")
	cmd.Dir, cmd.Env = p.dir, append([]string{"PSYCH_PORT=0"}, p.env...)
	log, err := cmd.StderrPipe()
	check(p.t, err)
	check(p.t, cmd.Start())
	p.t.Cleanup(func() { _ = cmd.Wait() })
	for lines := bufio.NewScanner(log); !strings.HasSuffix(output, "note: serving\n"); output += lines.Text() + "\n" {
		if !lines.Scan() {
			p.t.Fatalf("serve exited:\n%s", output)
		}
	}
	return "http://" + regexp.MustCompile(`interface is at (\S+)`).FindStringSubmatch(output)[1], output
}

// fetch returns the status and body of a request, which is a POST if it has a body.
func fetch(t *testing.T, url, token, body string) string {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	check(t, err)
	request.Close, request.Header = true, http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	check(t, err)
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	check(t, err)
	return response.Status + "\n" + string(text)
}

var printedToken = regexp.MustCompile(`psych_\w+`)

func TestServe_WorksAfterInit(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	contains(t, p.run(2, "serve"), "runtime init")
	token := printedToken.FindString(p.run(0, "init"))
	p.useModel(mcptest.Say("hello there"))
	origin, output := p.serve()
	contains(t, origin, "http://127.0.0.1:")
	contains(t, output, "publishing 1 Spec: agent", origin+"/console/")
	omits(t, output+p.read("tokens.yaml")+p.read("secrets.yaml"), token)
	contains(t, fetch(t, origin+"/console/", "", ""), "200 OK")
	contains(t, fetch(t, origin+"/v1/specs", "", ""), "401 Unauthorized")
	contains(t, fetch(t, origin+"/v1/runs", token, `{"spec": "agent", "input": "hi", "wait": true}`), "hello there")

	command := regexp.MustCompile(`runtime (token .*)`).FindStringSubmatch(output)[1]
	second := strings.TrimSpace(p.run(0, strings.Fields(command)...))
	contains(t, fetch(t, origin+"/v1/specs", second, ""), "200 OK", `"agent"`)

	p.env = append(p.env, "PSYCH_PORT="+origin[strings.LastIndex(origin, ":")+1:])
	contains(t, p.run(2, "serve"), "change http.listen in runtime.yaml")
}

func TestInit_KeepsExistingTokensFile(t *testing.T) {
	t.Parallel()
	p := newProject(t, map[string]string{"tokens.yaml": "[]"})
	if output := p.run(0, "init"); printedToken.MatchString(output) || p.read("tokens.yaml") != "[]" {
		t.Errorf("init created a token:\n%s", output)
	}
}

func TestServe_PublishesSpecsOfProjectDirectory(t *testing.T) {
	t.Parallel()
	p := newProject(t, map[string]string{
		"second.yml": "name: second\nmodel: m", "mcp.json": `{"mcpServers": {}}`, "prod.yaml": "store: sqlite:a.db\ntenants: {a: {allow: }}",
		"package.json": `{"name": "app", "version": "1", "private": true}`, "compose.yaml": "services: {}\nvolumes:\n  data:",
	})
	p.run(0, "init")
	p.useModel()
	p.write("runtime.yaml", strings.Replace(p.read("runtime.yaml"), "specs: agent.yaml", "specs: .", 1))
	_, output := p.serve()
	contains(t, output, "publishing 2 Specs: agent, second")
	contains(t, p.run(0, "check", "runtime.yaml"), "  second.yml", "skipped compose.yaml")

	p.write("second.yml", "name: second\nmodel: m\nlimits:\n  max_turns: [")
	contains(t, p.run(2, "serve"), "second.yml:")

	// In a directory of its own, a file that is not a Spec remains an error.
	p.write("specs/typo.yaml", "nmae: a") //nolint:misspell // the mistake under test
	p.write("runtime.yaml", strings.Replace(p.read("runtime.yaml"), "specs: .", "specs: specs", 1))
	contains(t, p.run(2, "serve"), "typo.yaml:1")
}

func TestInit_BrokenServersLeaveOthersUsable(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	check(t, err)
	remote := mcptest.NewServer(t)
	p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(`{"mcpServers": {
		"desk": {"command": %q, "args": ["stdio", "works"]}, "absent": {"command": "no-such-program"},
		"argument": {"command": %[1]q, "args": ["stdio", "${IN_ARGUMENT}"]}, "env": {"command": %[1]q, "env": {"API_KEY": "${IN_ENV}"}},
		"header": {"url": %q, "headers": {"Authorization": "Bearer ${IN_HEADER}"}}}}`, self, remote.URL())})
	causes := []string{"no-such-program", "IN_ARGUMENT", "IN_ENV", "IN_HEADER"}
	contains(t, p.run(0, "init", "--from", "mcp.json"), causes...)
	model := p.useModel(callFind, mcptest.Say("done"))
	contains(t, p.run(0, "run"), causes...)
	contains(t, lastMessage(model), "works")
	contains(t, p.run(0, "check", "."), causes...)
	contains(t, p.run(0, "check"), "IN_ENV", "IN_HEADER")
	agent := p.read("agent.yaml")
	p.write("agent.yaml", strings.ReplaceAll(agent, "optional: true", "optional: false"))
	contains(t, p.run(2, "check", "."), "secrets.yaml:", "is not set")
	p.write("agent.yaml", agent)
	p.env = append(p.env, "IN_ENV=a", "IN_HEADER=b")
	contains(t, p.run(0, "check", "."), `launcher "absent" cannot start`, `launcher "argument" cannot start`)

	p.write("runtime.yaml", strings.ReplaceAll(p.read("runtime.yaml"), "optional: true", "optional: false"))
	contains(t, p.run(2, "check", "."), "launchers.argument.command[2]: environment variable IN_ARGUMENT is not set")
}
