package windows

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
)

// The demo checks its own results, and fails if one is wrong.
func TestDemo(t *testing.T) {
	p := newProject(t)
	p.run("runtime demo", "takes over the Run", "made exactly once")
}

func TestTutorial(t *testing.T) {
	p := newProject(t)
	address := testenv.LoopbackAddress(t)
	page := strings.ReplaceAll(harness.ReadFile(t, "docs/guides/tutorial.md"), "127.0.0.1:7070", address)
	steps := harness.Fenced(page, "sh")
	p.start(strings.TrimRight(steps[0], "&\n"), address)
	p.run(strings.Join(steps[1:], ""), "exit status 3", "order 1042 was refunded", "Order 1042 is refunded.")
}

func TestInit_ServeAndBackup(t *testing.T) {
	p := newProject(t)
	printed := strings.Fields(p.run("runtime init --provider openai", "\n  $env:OPENAI_API_KEY = \"...\"\n  runtime run"))
	token := printed[len(printed)-1]
	model := mcptest.NewModel(t, mcptest.Say("Many things."), mcptest.Say("Many things."))
	withModel := "export OPENAI_API_KEY=sk-test OPENAI_BASE_URL=" + model.URL() + "; "
	p.run(withModel+`runtime run --input "What can you do?"`, "Many things.")

	address := testenv.ReservePort(t, "127.0.0.1")
	interrupt := p.start(withModel+fmt.Sprintf("PSYCH_PORT=%d runtime serve --watch", address.Port()), address.String())
	origin := "http://" + address.String()
	page, _ := p.request("GET", origin+"/console/", token, "")
	script := regexp.MustCompile(`src="(?:/console/)?([^"]+\.js)"`).FindStringSubmatch(page)
	if script == nil {
		t.Fatalf("the console has no script:\n%s", page)
	}
	_, header := p.request("GET", origin+"/console/"+script[1], token, "")
	p.expect(header.Get("Content-Type"), "javascript")
	run, _ := p.request("POST", origin+"/v1/runs", token, `{"spec":"agent","input":"Over HTTP","wait":true}`)
	p.expect(run, "Many things.")

	p.run("sed -i 's/^name: agent/name: edited/' agent.yaml")
	harness.Eventually(t, "the edit applies", func() bool {
		specs, _ := p.request("GET", origin+"/v1/specs", token, "")
		return strings.Contains(specs, `"edited"`)
	})

	p.run(`runtime backup '`+p.windowsDir+`\my backup'`, "copied")
	testfail.On(t, interrupt())
	p.run("rm *.db*; cp 'my backup'/* .; runtime restored; runtime vacuum; runtime runs ls", "What can you do?", "Over HTTP")
}

func TestStdioServer(t *testing.T) {
	p := newProject(t)
	p.write("runtime.yaml", fmt.Sprintf(`
store: 'sqlite:%[1]s\psych.db'
model: {api: scripted, script: script.yaml}
launchers:
  local: {command: ['%[1]s\server.exe', -stdiotest.serve], sandbox: false, env: {GREETING: hello from Windows}}
tenants:
  acme: {launchers: [local]}
`, p.windowsDir))
	p.write("agent.yaml", "name: a\r\nmodel: m\r\nmcp_servers: [{name: local, transport: stdio, launcher: local}]\r\n")
	p.write("script.yaml", `
turns:
  - tool_calls: [{name: local__env, arguments: {q: GREETING}}, {name: local__env, arguments: {q: HOME}}, {name: local__linger}]
  - text: Done.
`)
	p.run("runtime run --scope acme --input Hello", "hello from Windows", p.windowsDir+`\temp`, "Done.")
	p.run(`test -z "$(ls temp)"`) // the server's home directory must be gone
	p.run("rm server.exe; ! runtime run --scope acme --input Hello", "server.exe")
}

func TestErrors_NameTheirCause(t *testing.T) {
	p := newProject(t)
	p.write("runtime.yaml", "egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}")
	p.run("! runtime probe http://"+testenv.LoopbackAddress(t)+"/mcp", "the connection was refused")
}
