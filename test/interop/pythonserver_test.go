package interop_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/spec"
)

// scriptedAgent runs one call at a time, each in its own durable Run.
type scriptedAgent struct {
	*psych.Runtime
	version spec.Version
}

// newScriptedAgent returns an agent with one server, "s". If it has a launcher, its name is "s" too.
func newScriptedAgent(t *testing.T, server spec.Server, config *launcher.Config, mcp psych.MCP) scriptedAgent {
	mcp.Elicitation, mcp.ConnectTimeout = true, 2*time.Minute
	options := psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), Store: harness.NewStore(t), MCP: &mcp, Approvals: harness.NoApprovals}
	if server.Name, server.Preload = "s", new(true); config != nil {
		server.Launcher = "s"
		options.Launchers, options.Tenants = map[string]launcher.Config{"s": *config}, map[string]psych.Tenant{"acme": {Launchers: []string{"s"}}}
	}
	return scriptedAgent{harness.Start(t, options), harness.Agent(t, nil, server)}
}

// call makes a call, written as "TOOL ARGUMENTS", and accepts each of its forms with the next answer.
func (a scriptedAgent) call(t *testing.T, call string, answers ...string) (finished journal.ToolCallFinished) {
	t.Helper()
	run, err := a.Start(harness.Timeout(t, 3*time.Minute), harness.Acme, a.version, harness.Script([]string{call}))
	for ; ; answers = answers[1:] {
		must(t, err)
		var wait journal.Suspended
		for record := range run.Records() {
			switch entry := record.Entry.(type) {
			case journal.Suspended:
				wait = entry
			case journal.ToolCallFinished:
				finished = entry
			case journal.RunFinished:
				if entry.State != journal.StateCompleted || len(answers) > 0 {
					t.Errorf("%s: the Run finished as %s (%+v) with the unused answers %s", call, entry.State, entry.Error, answers)
				}
				return finished
			}
		}
		if wait.Input == nil || len(answers) == 0 {
			t.Fatalf("%s: unexpected wait %+v", call, wait)
		}
		requests, parseErr := elicitation.Parse(wait.Input.Requests)
		must(t, parseErr)
		response := fmt.Sprintf(`{%q:{"action":"accept","content":%s}}`, requests[0].Key, answers[0])
		must(t, a.Runs().Answer(t.Context(), run.ID(), wait.CallID, "ann", json.RawMessage(response)))
		run, err = a.Resume(harness.Timeout(t, time.Minute), run.ID())
	}
}

// expect checks a call's outcome, and that its result contains want.
func (a scriptedAgent) expect(t *testing.T, call string, outcome journal.Outcome, want string, answers ...string) {
	t.Helper()
	got := a.call(t, call, answers...)
	if got.Outcome != outcome || !strings.Contains(got.Result, want) {
		t.Errorf("%s: got %s %.600q, want %s with %q", call, got.Outcome, got.Result, outcome, want)
	}
}

// sandboxed returns a launcher for one of an environment's programs. A virtual environment contains its own path, so
// it is mounted there.
func sandboxed(t *testing.T, env venv.Env, program string, arguments ...string) *launcher.Config {
	testenv.Program(t, "bwrap")
	config := &launcher.Config{
		Command: append([]string{env.Program(program)}, arguments...), Env: map[string]launcher.Value{},
		Mounts: []launcher.Mount{{Source: string(env)}, {Source: pythonFile(""), Target: "/app"}},
	}
	for _, variable := range venv.Offline() {
		name, value, _ := strings.Cut(variable, "=")
		config.Env[name] = launcher.Value{Value: value}
	}
	return config
}

// Servers on mcp and fastmcp run over HTTP, and over stdio in the sandbox. The test covers pydantic schemas, images,
// resources, and elicitation in both protocol generations.
func TestPythonServers_ToolsResourcesAndElicitation(t *testing.T) {
	t.Parallel()
	for script, requirements := range map[string]string{"sdk1_server.py": "mcp1", "sdk2_server.py": "mcp2", "fastmcp_server.py": "mcp2"} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			// HTTP is first, because that process compiles the modules, which the sandbox cannot store.
			const form, booked = `{"name":"Ann","seats":4,"note":"late"}`, "Ann for 4"
			t.Run("http", func(t *testing.T) {
				url := servePython(t, requirements, script, "features", "http").Origin() + "/mcp"
				agent := newScriptedAgent(t, spec.Server{URL: url, Resources: true}, nil, psych.MCP{})
				useFeatures(t, agent)
				agent.expect(t, `s__book {}`, journal.OutcomeOK, booked, form)
				agent = newScriptedAgent(t, spec.Server{URL: url, LegacyProtocol: true}, nil, psych.MCP{})
				agent.expect(t, `s__book_inline {}`, journal.OutcomeOK, booked, form)
			})
			t.Run("stdio", func(t *testing.T) {
				config := sandboxed(t, pythonEnv(t, requirements), "python", "/app/"+script, "features", "stdio")
				agent := newScriptedAgent(t, spec.Server{Resources: true}, config, psych.MCP{})
				useFeatures(t, agent)
				if requirements == "mcp2" {
					agent.expect(t, `s__book {}`, journal.OutcomeOK, booked, form)
				}
				config.LegacyProtocol = true
				agent = newScriptedAgent(t, spec.Server{Session: spec.SessionRun}, config, psych.MCP{})
				agent.expect(t, `s__book_inline {}`, journal.OutcomeOK, booked, form)
			})
		})
	}
}

func useFeatures(t *testing.T, agent scriptedAgent) {
	const ok, refused = journal.OutcomeOK, journal.OutcomeRefused
	agent.expect(t, `s__echo {"text":"größe\n\u2028"}`, ok, "größe\n\u2028")
	agent.expect(t, `s__order {"part":{"name":"a","parts":[{"name":"b","size":"large"}]},"due":"2030-01-02","box":[2,3]}`, ok, "a large 2030-01-02 (2, 3)")
	agent.expect(t, `s__order {"part":{"name":"größe","parts":[{"name":"b"}]},"due":null}`, ok, "größe small None (1, 1)")
	agent.expect(t, `s__order {"part":{"name":"a","parts":[{"name":"b","size":"huge"}]}}`, refused, "size")
	agent.expect(t, `s__primes {"below":8}`, ok, "7")
	agent.expect(t, `s__primes {"below":2}`, ok, "[]")
	agent.expect(t, `s__nothing {}`, ok, "")
	agent.expect(t, `s__picture {}`, ok, "image/png")
	agent.expect(t, `s__list_resources {}`, ok, "users://{user}/profile")
	agent.expect(t, `s__read_resource {"uri":"doc://manual"}`, ok, "Turn it off and on.")
	agent.expect(t, `s__read_resource {"uri":"doc://logo"}`, ok, "image/png")
	agent.expect(t, `s__read_resource {"uri":"users://ann/profile"}`, ok, "Profile of ann")
	agent.expect(t, `s__read_resource {"uri":"doc://missing"}`, journal.OutcomeError, "doc://missing")
}

// FastMCP's in-memory OAuth provider serves a dynamic registration with scopes, a consent and a refresh.
func TestFastMCP_RegistersAuthorizesAndRefreshes(t *testing.T) {
	t.Parallel()
	server, consent := servePython(t, "mcp2", "fastmcp_server.py", "features", "oauth"), &harness.Consent{}
	entry := spec.Server{URL: server.Origin() + "/mcp", OAuth: &spec.OAuth{Grant: spec.GrantAuthorizationCode}}
	agent := newScriptedAgent(t, entry, nil, psych.MCP{Redirect: consent})
	agent.expect(t, `s__expire {}`, journal.OutcomeOK, "expired")
	agent.expect(t, `s__echo {"text":"refreshed"}`, journal.OutcomeOK, "refreshed")
	var grants []string
	for _, request := range server.Requests() {
		if strings.HasPrefix(request.Path, "/token") {
			grants = append(grants, request.Form().Get("grant_type"))
		}
	}
	if got := strings.Join(grants, " "); got != "authorization_code refresh_token" {
		t.Errorf("the token requests were %q", got)
	}
}

// FastMCP speaks both generations of the protocol, but keeps the values of ctx.set_state only in a session.
func TestFastMCP_KeepsStateOnlyWithLegacyProtocol(t *testing.T) {
	t.Parallel()
	url := servePython(t, "mcp2", "fastmcp_server.py", "features", "http").Origin() + "/mcp"
	for legacy, want := range map[bool]string{false: "call 1\ncall 1", true: "call 1\ncall 2"} {
		server := spec.Server{URL: url, Session: spec.SessionConversation, LegacyProtocol: legacy}
		agent := newScriptedAgent(t, server, nil, psych.MCP{})
		run, err := agent.Start(t.Context(), harness.Acme, agent.version, harness.Steps("s__count {}", "s__count {}"))
		must(t, err)
		result, err := agent.Wait(harness.Timeout(t, 3*time.Minute), run.ID())
		must(t, err)
		warned := strings.Contains(strings.Join(result.Warnings, " "), "legacy_protocol")
		if result.Text != want || warned == legacy {
			t.Errorf("legacy_protocol %t: got %q with the warnings %q", legacy, result.Text, result.Warnings)
		}
	}
}

// mcp-server-git and mcp-server-time each get calls that succeed or fail.
func TestPythonReferenceServers_RunInSandbox(t *testing.T) {
	t.Parallel()
	env := pythonEnv(t, "mcp1")
	clock := newScriptedAgent(t, spec.Server{}, sandboxed(t, env, "mcp-server-time"), psych.MCP{})
	clock.expect(t, `s__convert_time {"source_timezone":"UTC","time":"12:00","target_timezone":"Asia/Tokyo"}`, journal.OutcomeOK, "T21:00:00+09:00")
	clock.expect(t, `s__get_current_time {"timezone":"Nowhere/Town"}`, journal.OutcomeError, "Nowhere/Town")

	repository := t.TempDir()
	must(t, os.WriteFile(filepath.Join(repository, "notes.txt"), []byte("hello\n"), 0o600))
	for _, arguments := range []string{"init", "add .", "-c user.name=test -c user.email=test@example.com commit -m first"} {
		command := exec.CommandContext(t.Context(), testenv.Program(t, "git"), strings.Fields(arguments)...)
		command.Dir = repository
		must(t, command.Run())
	}
	config := sandboxed(t, env, "mcp-server-git", "--repository", "/repo")
	config.Mounts = append(config.Mounts, launcher.Mount{Source: repository, Target: "/repo"})
	git := newScriptedAgent(t, spec.Server{}, config, psych.MCP{})
	git.expect(t, `s__git_log {"repo_path":"/repo","start_timestamp":null}`, journal.OutcomeOK, "first")
	git.expect(t, `s__git_show {"repo_path":"/repo","revision":"HEAD"}`, journal.OutcomeOK, "+hello")
	git.expect(t, `s__git_create_branch {"repo_path":"/repo","branch_name":"b"}`, journal.OutcomeError, "could not be obtained") // the mount is read-only
}

// The entry is the one in the server's README. Its further arguments make uvx install the server from downloaded wheels.
// UV_OFFLINE would have no effect here, because a launcher does not inherit the runtime's environment.
func TestInit_ImportsEntryThatUsesUVX(t *testing.T) {
	t.Parallel()
	uv := venv.UV(t)
	wheels := venv.Wheels(t, pythonFile("mcp1.txt"))
	directory := t.TempDir()
	must(t, os.WriteFile(filepath.Join(directory, "mcp.json"), fmt.Appendf(nil, `{"mcpServers":{"time":{
		"command":"uvx", "args":["--python","/usr/bin/python3","--no-config","--offline","--no-index",
		"--find-links",%q,"--cache-dir",%q,"mcp-server-time"]}}}`, wheels, t.TempDir()), 0o600))
	var output []byte
	for _, arguments := range []string{"init --from mcp.json", "probe stdio:time --config runtime.yaml"} {
		command := exec.CommandContext(t.Context(), testenv.RuntimeBinary(t), strings.Fields(arguments)...)
		command.Dir, command.Env = directory, append(os.Environ(), "PATH="+filepath.Dir(uv)+":"+os.Getenv("PATH"))
		var err error
		output, err = command.CombinedOutput()
		if err != nil {
			t.Fatalf("runtime %s: %v\n%s", arguments, err, output)
		}
	}
	if !strings.Contains(string(output), "convert_time") {
		t.Errorf("probe printed:\n%s", output)
	}
}
