package interop_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// supergateway serves a stdio server over HTTP, with and without sessions. It reports the server's exit and its own timeout
// as JSON-RPC errors.
func TestLargePeer_Supergateway(t *testing.T) {
	testenv.LargePeer(t, "needs supergateway")
	python := pythonEnv(t, "mcp1").Program("python")
	installed := npm.Install(t, "supergateway", os.DirFS("testdata/supergateway"))
	node := testenv.Program(t, "node")
	if !venv.Isolate(t) {
		return
	}
	for _, stateful := range []bool{false, true} {
		t.Run(fmt.Sprint("stateful=", stateful), func(t *testing.T) {
			address := testenv.ReservePort(t, "127.0.0.1")
			log := filepath.Join(t.TempDir(), "log")
			config, err := json.Marshal(map[string]any{
				"host": "127.0.0.1",
				"port": address.Port(),
				"mcpServers": map[string]any{"shop": map[string]any{
					"command":         python,
					"args":            []string{pythonFile("shop_server.py"), "stdio", ""},
					"env":             map[string]string{"LOG": log},
					"outputTransport": "streamableHttp",
					"stateful":        stateful,
					"requestTimeout":  10_000,
				}},
			})
			must(t, err)
			file := filepath.Join(t.TempDir(), "servers.json")
			must(t, os.WriteFile(file, config, 0o600))
			gateway := listen(t, address, func() *exec.Cmd {
				return exec.CommandContext(t.Context(), node, filepath.Join(installed, "node_modules", ".bin", "supergateway"), "--config", file)
			})

			agent := newScriptedAgent(t, spec.Server{URL: gateway.Origin() + "/shop/mcp"}, nil, psych.MCP{})
			agent.expect(t, "s__decline {}", journal.OutcomeError, "the card was declined")
			agent.expect(t, "s__stall {}", journal.OutcomeUnknown, "Request timed out after 10000 ms (requestTimeout)")
			agent.expect(t, "s__crash {}", journal.OutcomeUnknown, "MCP server process failed")
			ran, err := os.ReadFile(log)
			must(t, err)
			if strings.Count(string(ran), "stall") != 1 || strings.Count(string(ran), "crash") != 1 {
				t.Errorf("the server's log is %s", ran)
			}
		})
	}
}

// ContextForge federates an HTTP server. It reports a lost connection and its own timeout as tool errors.
func TestLargePeer_ContextForge(t *testing.T) {
	testenv.LargePeer(t, "needs ContextForge")
	env := pythonEnv(t, "contextforge")
	pythonEnv(t, "mcp1")
	if !venv.Isolate(t) {
		return
	}
	shop := servePython(t, "mcp1", "shop_server.py", "json", "")
	origin, token := serveContextForge(t, env)
	registration := fmt.Sprintf(`{"name":"shop","url":%q,"transport":"STREAMABLEHTTP"}`, shop.Origin()+"/mcp")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, origin+"/gateways", strings.NewReader(registration))
	must(t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		t.Fatalf("the registration got %s: %s", response.Status, body)
	}

	secrets := harness.Secrets{"acme": {"token": token}}
	agent := newScriptedAgent(t, spec.Server{URL: origin + "/mcp", Credential: "token"}, nil, psych.MCP{Secrets: secrets})
	agent.expect(t, "s__shop-decline {}", journal.OutcomeError, "the card was declined")
	agent.expect(t, "s__shop-stall {}", journal.OutcomeUnknown, "Tool invocation")
	agent.expect(t, "s__shop-crash {}", journal.OutcomeUnknown, "Server disconnected without sending a response")
	if shop.Ran("stall") != 1 || shop.Ran("crash") != 1 {
		t.Errorf("the writes ran %d and %d times", shop.Ran("stall"), shop.Ran("crash"))
	}
	// The server is down now, so this write is not executed.
	agent.expect(t, "s__shop-decline {}", journal.OutcomeError, "Tool invocation failed")
}

// serveContextForge starts the gateway with a timeout of ten seconds, and returns its origin and its admin's token.
func serveContextForge(t *testing.T, env venv.Env) (origin, token string) {
	directory := t.TempDir()
	settings := []string{
		"JWT_SECRET_KEY=" + rand.Text() + rand.Text(),
		"AUTH_ENCRYPTION_SECRET=" + rand.Text() + rand.Text(),
		"DATABASE_URL=sqlite:///" + filepath.Join(directory, "gateway.db"),
		"SSRF_ALLOW_LOCALHOST=true",
		"TOOL_TIMEOUT=10",
	}
	command := func(arguments ...string) *exec.Cmd {
		command := env.Command(t, "python", arguments...)
		command.Dir = directory
		command.Env = append(command.Env, settings...)
		return command
	}
	address := testenv.ReservePort(t, "127.0.0.1")
	gateway := listen(t, address, func() *exec.Cmd {
		return command("-m", "uvicorn", "mcpgateway.main:app", "--host", "127.0.0.1", "--port", strconv.Itoa(int(address.Port())))
	})
	printed, err := command("-m", "mcpgateway.utils.create_jwt_token", "--username", "admin@example.com", "--admin", "--exp", "60").Output()
	must(t, err)
	return gateway.Origin(), strings.TrimSpace(string(printed))
}
