//testenv:gate This package starts other processes in most tests.

package commands_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/mcptest"
)

// TestMain doubles as a stdio server with one tool that reports how it was started, and one that counts its calls.
func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != "stdio" {
		os.Exit(m.Run())
	}
	server := mcp.NewServer(&mcp.Implementation{Name: "test", Version: "1"}, nil)
	mcp.AddTool(server, &mcp.Tool{Name: "find", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}},
		func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
			text := strings.ToUpper(os.ExpandEnv("$API_KEY|$PORT|$FROM_FILE|$OPENAI_API_KEY|")) + os.Args[2]
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: text}}}, nil, nil
		})
	visits := 0
	mcp.AddTool(server, &mcp.Tool{Name: "visit"}, func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
		visits++
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprint("visit number ", visits)}}}, nil, nil
	})
	_ = server.Run(context.Background(), &mcp.StdioTransport{})
}

var callFind = mcptest.Ask(mcptest.ModelCall{Name: "desk__find", Arguments: "{}"})

func lastMessage(model *mcptest.Model) string {
	requests := model.Requests()
	messages := requests[len(requests)-1].Messages
	return messages[len(messages)-1].Content
}

func TestInit_RunsWithoutEditing(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	p.env = append(p.env, "TZ=Pacific/Auckland")
	contains(t, p.run(2, "run"), "runtime init")
	contains(t, p.run(0, "init"), "Created .gitignore, agent.yaml, runtime.yaml, secrets.yaml and tokens.yaml.\n")
	if info, err := os.Stat(filepath.Join(p.dir, "secrets.yaml")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("secrets.yaml: %v, %v", info, err)
	}
	contains(t, p.run(2, "run"), "OPENAI_API_KEY", "environment variable")
	model := p.useModel(mcptest.Say("first"), mcptest.Say("second"), mcptest.Say("third"))
	omits(t, p.run(0, "check", "."), "warning")
	contains(t, p.run(0, "run"), "first")
	p.stdin = "piped"
	p.run(0, "run")
	contains(t, lastMessage(model), "piped")
	contains(t, lastMessage(model), `"time_zone":"Pacific/Auckland"`)
	contains(t, p.run(0, "schedules", "create", "agent.yaml", "--input", "Hi", "--cron", "0 8 * * *"), `"time_zone":"Pacific/Auckland"`, `"overlap":"queue"`)
	contains(t, p.run(2, "run", "--input", "flag", "--time-zone", "Tokyo"), "--time-zone: unknown time zone")
	p.run(0, "run", "--input", "flag", "--time-zone", "Asia/Tokyo")
	contains(t, lastMessage(model), "flag", `"time_zone":"Asia/Tokyo"`)
}

func TestInit_EachProviderRunsWithoutEditing(t *testing.T) {
	t.Parallel()
	for _, provider := range []string{"openai", "anthropic", "gemini", "openrouter", "ollama"} {
		p := newProject(t, nil)
		model := mcptest.NewModel(t, mcptest.Say("Hello from "+provider))
		prefix := strings.ToUpper(provider)
		url := model.URL()
		if provider == "anthropic" {
			url = model.AnthropicURL()
		}
		if provider == "ollama" {
			omits(t, p.run(0, "init", "--provider", provider), "API_KEY")
		} else {
			model.RequireKey("sk-test")
			p.env = append(p.env, prefix+"_API_KEY=sk-test")
			contains(t, p.run(0, "init"), "because "+prefix+"_API_KEY is set")
		}
		omits(t, p.run(0, "check", "."), "warning")
		p.env = append(p.env, prefix+"_BASE_URL="+url)
		contains(t, p.run(0, "run", "--input", "Hi"), "Hello from "+provider)
	}
}

func TestInit_ModelSelectsProvider(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	contains(t, p.run(2, "init", "--provider", "antropic"), `unknown provider "antropic"; use one of openai, anthropic`)
	contains(t, p.run(0, "init", "--model", "claude-x"), "claude-x through Anthropic", "ANTHROPIC_API_KEY=... runtime run")
	contains(t, p.read("runtime.yaml"), "api: anthropic", "https://api.anthropic.com")
	contains(t, p.run(0, "init", "other", "--provider", "openrouter", "--model", "claude-x"), "looks like a model ID of Anthropic")
}

func TestInit_FailureChangesNothing(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ file, content, want string }{
		{"secrets.yaml", "mine", "already exists"},
		{"mcp.json", "{\n\"a\": hunter2}", "invalid JSON at line 2"},
		{"mcp.json", "[]", "expected a JSON object"},
		{"mcp.json", "{}", "has no servers"},
		{"mcp.json", `{"servers": {"a": {"url": "${env:HOST}/mcp"}}}`, "HOST is not set"},
	} {
		p, args := newProject(t, map[string]string{test.file: test.content}), []string{"init"}
		if test.file == "mcp.json" {
			args = append(args, "--from", test.file)
		}
		contains(t, p.run(2, args...), test.want)
		if entries, _ := os.ReadDir(p.dir); len(entries) != 1 || p.read(test.file) != test.content {
			t.Errorf("the directory changed: %v", entries)
		}
	}
}

func TestInit_ImportsRemoteServers(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		file    string
		headers map[string]string
	}{
		"open": {`{"mcpServers": {"desk": {"type": "streamable-http", "url": %q}}}`, map[string]string{"Authorization": ""}},
		"claude": {
			`{"mcpServers": {"desk": {"type": "http", "url": %q, "headers": {"Authorization": "Bearer ${TOKEN}", "X-Region": "${REGION:-eu}", "Accept": "*/*"}}}}`,
			map[string]string{"Authorization": "Bearer hunter2", "X-Region": "eu"},
		},
		"without an optional key": {
			`{"mcpServers": {"desk": {"url": %q, "headers": {"Authorization": "${KEY:-}", "X-Region": "eu"}}}}`,
			map[string]string{"Authorization": "", "X-Region": "eu"},
		},
		"cursor": {
			`{"mcpServers": {"desk": {"url": %q, "headers": {"X-API-Key": "hunter4 #\"\\", "X-Pair": "a=${env:TOKEN}", "X-Version": 2}}}}`,
			map[string]string{"X-API-Key": `hunter4 #"\`, "X-Pair": "a=hunter2", "X-Version": "2"},
		},
		"vscode": {
			"\ufeff" + `{"mcp": { /* a */ "inputs": [{"id": "api-key"},], // b
			"servers": {"desk": {"url": %q, "headers": {"Authorization": "Basic ${input:api-key}"},},}}} // c`,
			map[string]string{"Authorization": "Basic hunter3"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find", Annotations: `{"readOnlyHint":true}`}))
			p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(test.file, server.URL())})
			contains(t, p.run(2, "check", "mcp.json"), "runtime init --from mcp.json")
			p.run(0, "init", "--from", "mcp.json")
			omits(t, p.read("agent.yaml")+p.read("runtime.yaml"), "hunter")
			p.env = append(p.env, "TOKEN=hunter2", "MCP_API_KEY=hunter3")
			p.useModel(callFind, mcptest.Say("done"))
			p.run(0, "run")
			call := server.WaitFor(mcptest.CallOf("find"), 1)[0]
			for header, want := range test.headers {
				if got := call.Header.Get(header); got != want {
					t.Errorf("%s = %q, want %q", header, got, want)
				}
			}
		})
	}
}

func TestInit_ImportsStdioServer(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	check(t, err)
	p := newProject(t, map[string]string{
		".env": "# c\nexport FROM_FILE='a b' # c\nPORT=1\nEMPTY= # c\n",
		".vscode/mcp.json": fmt.Sprintf(`{"servers": {"desk": {"command": %q, "args": ["stdio", "${workspaceFolderBasename}"],
			"envFile": "${workspaceFolder}/.env", "env": {"API_KEY": "hunter2", "PORT": 80, "OPTIONAL": "${UNSET:-}"}}}}`, self),
	})
	contains(t, p.run(0, "init", "--from", ".vscode/mcp.json"), "sandbox: false")
	omits(t, p.read("agent.yaml")+p.read("runtime.yaml"), "hunter")
	model := p.useModel(callFind, mcptest.Say("done"))
	checked := p.run(0, "check", ".")
	contains(t, checked, "results show [redacted] for API_KEY, FROM_FILE;")
	if strings.Count(checked, "runtime:") != 1 {
		t.Errorf("check prints more than that note:\n%s", checked)
	}
	p.run(0, "run")
	contains(t, lastMessage(model), "HUNTER2|80|A B||"+filepath.Base(p.dir))
}

func TestInit_ReportsWhatItChanges(t *testing.T) {
	t.Parallel()
	p := newProject(t, map[string]string{"mcp.json": `{"mcpServers": {
		"a b": {"url": "https://example.com/sse", "autoApprove": []}, "a/b": {"url": "https://example.com/?key=hunter2"},
		"off": {"command": "x", "disabled": true}, "socket": {"type": "ws", "url": "https://example.com"},
		"typo": {"command": ["x"]}, "prompt": {"command": "${command:pick}"}}}`})
	contains(t, p.run(0, "init", "new", "--from", "mcp.json"), "2 servers: a_b, a_b-2", `"autoApprove" was not imported`,
		"move that to a header", `"off": skipped`, `"socket": skipped`, "command has the wrong type", "is not supported")
	contains(t, p.read("new/agent.yaml"), "transport: sse")
	p.run(0, "check", "new")
}

func TestInit_PrintedApprovalCommandWorks(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
	p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(`{"mcpServers": {"desk": {"url": %q}}}`, server.URL())})
	p.run(0, "init", "--from", "mcp.json")
	p.useModel(callFind, mcptest.Say("all done"))
	output := p.run(3, "run")
	for _, command := range []string{"runs approve", "runs resume"} {
		output = p.run(0, strings.Fields(output[strings.LastIndex(output, command):])...)
	}
	contains(t, output, "all done")
}

func TestInit_CommandsNeedNoConfigFlag(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"psych.db", "other.db"} {
		server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find"}))
		p := newProject(t, map[string]string{"mcp.json": fmt.Sprintf(`{"mcpServers": {"desk": {"url": %q}}}`, server.URL())})
		p.run(0, "init", "--from", "mcp.json")
		p.write("runtime.yaml", strings.ReplaceAll(p.read("runtime.yaml"), "psych.db", store))
		contains(t, p.run(0, "tools"), "find")
		contains(t, p.run(0, "tools", "agent.yaml"), "find")
		contains(t, p.run(0, "probe", server.URL()), "find")
		p.useModel(callFind, mcptest.Say("all done"))
		_, command, _ := strings.Cut(p.run(3, "run", "agent.yaml", "--input", "go"), "runs approve")
		id := strings.Fields(command)[0]
		contains(t, p.run(0, "runs", "ls"), id)
		p.run(0, "runs", "approve", id, "--by", "ann")
		contains(t, p.run(0, "runs", "resume", id), "all done")
	}
}

func TestInit_SkipsServersDisabledInClaude(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	dir, err := filepath.EvalSymlinks(p.dir)
	check(t, err)
	p.write("claude.json", fmt.Sprintf(`{"mcpServers": {"a": {"command": "x"}, "b": {"command": "x"}, "c": {"command": "x"}},
		"disabledMcpServers": ["a"], "projects": {%q: {"disabledMcpServers": ["b"]},
		"/other": {"disabledMcpServers": ["c"]}, "/object": {"disabledMcpServers": {}}}}`, dir))
	contains(t, p.run(0, "init", "--from", "claude.json"), `"a": skipped: it is disabled`, `"b": skipped`, "1 server: c.")
}

func TestInit_MemoryServerWritesAfterApproval(t *testing.T) {
	t.Parallel()
	installed := npm.Install(t, "stdio-servers", os.DirFS("../servers/testdata/servers"))
	p := newProject(t, map[string]string{"memory.jsonl": "", "mcp.json": fmt.Sprintf(
		`{"mcpServers": {"memory": {"command": "node", "args": [%q], "env": {"MEMORY_FILE_PATH": "${workspaceFolder}/memory.jsonl"}}}}`,
		filepath.Join(installed, "node_modules/@modelcontextprotocol/server-memory/dist/index.js"))})
	p.run(0, "init", "--from", "mcp.json")
	contains(t, p.run(2, "runs", "ls"), "no runs yet")
	contains(t, p.run(0, "tools"), "create_entities")
	p.useModel(mcptest.Ask(mcptest.ModelCall{
		Name: "memory__create_entities", Arguments: `{"entities": [{"name": "Lisbon", "entityType": "city", "observations": []}]}`,
	}), mcptest.Say("saved"))
	output := p.run(3, "run")
	for _, command := range []string{"runs approve", "runs resume"} {
		omits(t, p.read("memory.jsonl"), "Lisbon")
		output = p.run(0, strings.Fields(output[strings.LastIndex(output, command):])...)
	}
	contains(t, output, "saved")
	contains(t, p.read("memory.jsonl"), "Lisbon")
}

func TestInit_CommandsActAsTheTokensUser(t *testing.T) {
	t.Parallel()
	p := newProject(t, nil)
	p.run(0, "init")
	p.useModel()
	contains(t, p.read("tokens.yaml"), "tenant: local, principal: owner")
	create := []string{"schedules", "create", "agent.yaml", "--input", "Hi", "--cron", "0 8 * * *"}
	contains(t, p.run(0, create...), `"spec":"agent"`, `"tenant":"local","principal":"owner"`)
	p.write("runtime.yaml", strings.Replace(p.read("runtime.yaml"), "default_scope: local/owner\n", "", 1))
	omits(t, p.run(0, create...), "owner")

	p.write("agent.yaml", p.read("agent.yaml")+"rules: []\nskills: [skills]\n")
	contains(t, p.run(2, "run"), "set it in the configuration file")
	p.write("agent.yaml", strings.Replace(p.read("agent.yaml"), "rules: []\n", "", 1))
	p.write("skills/good/SKILL.md", "---\nname: good\ndescription: Good.\n---\nSteps")
	p.write("skills/bad/SKILL.md", "Steps")
	p.useModel(mcptest.Say("Hello."), mcptest.Say("Hello."))
	contains(t, p.run(0, "run"), "warning", "bad: skipped")
	p.write("cases/hello.yaml", "input: Hi\nexpect: ['true']\n")
	contains(t, p.run(0, "eval", "cases"), "hello")
	_, output := p.serve()
	contains(t, output, "warning", "bad: skipped")
}

func TestInit_ACloneIsCheckedAndEvaluated(t *testing.T) {
	t.Parallel()
	p := newProject(t, map[string]string{"cases/hello.yaml": `{input: Hello, expect: ['state == "completed"']}`})
	p.run(0, "init")
	for _, ignored := range []string{"secrets.yaml", "tokens.yaml"} {
		check(t, os.Remove(filepath.Join(p.dir, ignored)))
	}
	contains(t, p.run(0, "check", "."), "secrets.yaml does not exist", "tokens.yaml does not exist")
	p.useModel(mcptest.Say("Hello."))
	output := p.run(0, "eval", "cases")
	contains(t, output, "secrets.yaml does not exist")
	omits(t, output, "WARN")
}
