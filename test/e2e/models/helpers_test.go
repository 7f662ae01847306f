package models_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

const operatorKey = "sk-operator-0123456789"

var modelAcme = messages.Scope{Tenant: "acme"}

// dialect is a provider and the API that a user configures for it.
type dialect struct {
	name     string
	provider mcptest.Provider
	api      string
	// reasons is true if the provider's responses with tool calls carry reasoning state.
	reasons, textOnly bool
}

var dialects = []dialect{
	{name: "openai", provider: mcptest.OpenAI, api: "openai"},
	{name: "responses", provider: mcptest.OpenAIResponses, api: "openai-responses", reasons: true},
	{name: "switch", provider: mcptest.OpenAIResponses, api: "openai", reasons: true},
	{name: "azure", provider: mcptest.Azure, api: "openai"},
	{name: "anthropic", provider: mcptest.Anthropic, api: "anthropic", reasons: true},
	{name: "gemini", provider: mcptest.Gemini, api: "openai", reasons: true},
	{name: "deepseek", provider: mcptest.DeepSeek, api: "openai", reasons: true, textOnly: true},
	{name: "openrouter", provider: mcptest.OpenRouter, api: "openai", reasons: true},
	{name: "mistral", provider: mcptest.Mistral, api: "openai"},
	{name: "xai", provider: mcptest.XAI, api: "openai", reasons: true},
	{name: "vllm", provider: mcptest.VLLM, api: "openai", textOnly: true},
}

func eachDialect(t *testing.T, test func(*testing.T, dialect)) {
	for _, d := range dialects {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			test(t, d)
		})
	}
}

func (d dialect) start(t *testing.T, answers ...mcptest.ModelAnswer) *mcptest.Model {
	mock := mcptest.NewModel(t, answers...)
	mock.Enforce(d.provider)
	mock.RequireKey(operatorKey)
	return mock
}

func (d dialect) credentialHeader() string {
	if d.provider == mcptest.Azure {
		return "api-key"
	}
	return ""
}

func (d dialect) model(mock *mcptest.Model) psych.Model {
	e := psych.Endpoint{
		BaseURL: mock.URL(), CredentialHeader: d.credentialHeader(),
		Key: func(context.Context) (secret.Text, error) { return secret.NewText(operatorKey), nil },
	}
	return d.modelAt(e)
}

func (d dialect) modelAt(e psych.Endpoint) psych.Model {
	return map[string]psych.Model{"openai": e.OpenAI(), "openai-responses": e.OpenAIResponses(), "anthropic": e.Anthropic()}[d.api]
}

func (d dialect) yaml(mock *mcptest.Model) string {
	return fmt.Sprintf("{api: %s, base_url: %q, credential: model-key, credential_header: %q}", d.api, mock.URL(), d.credentialHeader())
}

func accepted(mock *mcptest.Model) (requests []mcptest.ModelRequest) {
	for _, request := range mock.Requests() {
		if request.Rejected == "" {
			requests = append(requests, request)
		}
	}
	return requests
}

func last[T any](list []T) T { return list[len(list)-1] }

func modelCall(name, arguments string) mcptest.ModelCall {
	return mcptest.ModelCall{Name: name, Arguments: arguments}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t testing.TB, text string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("missing %q in %.3000s", want, text)
		}
	}
}

func newModelRuntime(t *testing.T, options psych.Options) *psych.Runtime {
	t.Helper()
	rt, err := psych.New(options)
	check(t, err)
	t.Cleanup(func() { _ = rt.Close(context.Background()) })
	return rt
}

// lookupTool returns a host tool named lookup.
func lookupTool(result func() string) []psych.HostTool {
	return []psych.HostTool{psych.NewTool("lookup", "Looks something up.",
		func(context.Context, messages.Scope, struct{}) (string, error) { return result(), nil }).ReadOnly()}
}

// run executes a Spec, given as YAML, to its end.
func run(t *testing.T, rt *psych.Runtime, scope messages.Scope, agent, input string, options ...psych.StartOption) (psych.Result, error) {
	version, err := spec.Parse("agent.yaml", []byte(agent))
	if err != nil {
		return psych.Result{}, err
	}
	started, err := rt.Start(t.Context(), scope, version, input, options...)
	if err != nil {
		return psych.Result{}, err
	}
	return started.Wait(t.Context())
}

// deployment is a directory with a configuration and its secrets.
type deployment struct {
	t   *testing.T
	dir string
}

func deploy(t *testing.T, configuration string) deployment {
	d := deployment{t, t.TempDir()}
	d.write("runtime.yaml", configuration+"\nsecrets: {file: secrets.yaml}\n")
	d.write("secrets.yaml", `{"*": {"*": {model-key: `+operatorKey+`}}, acme: {"*": {own-key: sk-acme}}}`)
	return d
}

func (d deployment) write(name, content string) {
	check(d.t, os.WriteFile(filepath.Join(d.dir, name), []byte(content), 0o600))
}

// command runs the binary in a new process, checks its exit code and returns all its output.
func (d deployment) command(exitCode int, args ...string) string {
	d.t.Helper()
	cmd := exec.CommandContext(d.t.Context(), testenv.RuntimeBinary(d.t), append(args, "--config", "runtime.yaml")...)
	cmd.Dir = d.dir
	output, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != exitCode {
		d.t.Fatalf("runtime %v: %v, want exit code %d\n%s", args, err, exitCode, output)
	}
	if strings.Contains(string(output), operatorKey) {
		d.t.Errorf("runtime %v printed the key:\n%s", args, output)
	}
	return string(output)
}
