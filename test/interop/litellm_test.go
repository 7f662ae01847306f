package interop_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/venv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

const proxyKey = "sk-proxy-0123456789-0123456789-0123456789"

// encryptedReasoning asks the Responses API for reasoning state. When LiteLLM translates from Chat Completions, it sends this
// only if its configuration does.
const encryptedReasoning = "reasoning.encrypted_content"

// proxiedModel is a provider's mock behind LiteLLM, and the API through which the runtime reaches it.
type proxiedModel struct {
	api      func(psych.Endpoint) psych.Model
	provider mcptest.Provider
	// model is the name by which LiteLLM selects its translation.
	model string
	// reasons is set if reasoning state must return to the provider.
	reasons bool
}

var proxiedModels = map[string]proxiedModel{
	"chat-openai":             {psych.Endpoint.OpenAI, mcptest.OpenAI, "openai/gpt-5", false},
	"chat-anthropic":          {psych.Endpoint.OpenAI, mcptest.Anthropic, "anthropic/claude-sonnet-4-6", true},
	"chat-deepseek":           {psych.Endpoint.OpenAI, mcptest.DeepSeek, "deepseek/deepseek-reasoner", true},
	"chat-responses":          {psych.Endpoint.OpenAI, mcptest.OpenAIResponses, "openai/responses/gpt-5", false},
	"chat-responses-included": {psych.Endpoint.OpenAI, mcptest.OpenAIResponses, "openai/responses/gpt-5", true},
	"messages-openai":         {psych.Endpoint.Anthropic, mcptest.OpenAIResponses, "openai/gpt-5", true},
	"responses-openai":        {psych.Endpoint.OpenAIResponses, mcptest.OpenAIResponses, "openai/gpt-5", true},
	"responses-anthropic":     {psych.Endpoint.OpenAIResponses, mcptest.Anthropic, "anthropic/claude-sonnet-4-6", true},
	"messages-anthropic":      {psych.Endpoint.Anthropic, mcptest.Anthropic, "anthropic/claude-sonnet-4-6", true},
}

// LiteLLM is a proxy in front of our provider mocks, in a network namespace that has only loopback. proxiedModels pairs each
// of the runtime's APIs with a mock, also with and without the request for encrypted reasoning. The test covers parallel
// tool calls, reasoning state, usage, retries, a broken stream, a rejected key and a full context window.
func TestLargePeer_LiteLLM(t *testing.T) {
	testenv.LargePeer(t, "needs LiteLLM")
	env := pythonEnv(t, "litellm")
	if !venv.Isolate(t) {
		return
	}
	// The runtime does the retrying, so the proxy must neither retry nor take a failing model out of service.
	config := "general_settings: {master_key: " + proxyKey + "}\nrouter_settings: {num_retries: 0, disable_cooldowns: true}\nmodel_list:\n"
	mocks := map[string]*mcptest.Model{}
	for name, proxied := range proxiedModels {
		mock := mcptest.NewModel(t)
		mock.Enforce(proxied.provider)
		mock.RequireKey("sk-provider")
		base := mock.URL()
		if proxied.provider == mcptest.Anthropic {
			base = mock.AnthropicURL()
		}
		mocks[name] = mock
		settings := "api_key: sk-provider, max_retries: 0"
		if name == "chat-responses-included" {
			settings += ", extra_body: {include: [" + encryptedReasoning + "]}"
		}
		config += fmt.Sprintf("- {model_name: %s, litellm_params: {model: %s, api_base: %q, %s}}\n", name, proxied.model, base, settings)
	}
	file, address := filepath.Join(t.TempDir(), "config.yaml"), testenv.ReservePort(t, "127.0.0.1")
	must(t, os.WriteFile(file, []byte(config), 0o600))
	proxy := listen(t, address, func() *exec.Cmd {
		return env.Command(t, "litellm", "--config", file, "--host", "127.0.0.1", "--port", strconv.Itoa(int(address.Port())))
	})
	for name, proxied := range proxiedModels {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			base := proxy.Origin()
			if !strings.HasPrefix(name, "messages") {
				base += "/v1"
			}
			endpoint := psych.Endpoint{BaseURL: base, Key: func(context.Context) (secret.Text, error) { return secret.NewText(proxyKey), nil }}
			useProxiedModel(t, name, proxied.api(endpoint), mocks[name], proxied.reasons)
		})
	}
}

func useProxiedModel(t *testing.T, name string, model psych.Model, mock *mcptest.Model, reasons bool) {
	lookup := psych.NewTool("lookup", "Looks something up.", func(_ context.Context, _ messages.Scope, in struct {
		Rows int `json:"rows"`
	}) (string, error) {
		return "Found:" + strings.Repeat(" row", in.Rows), nil
	}).ReadOnly()
	runtime := harness.Start(t, psych.Options{Model: model, Tools: []psych.HostTool{lookup}})
	version := harness.Agent(t, func(s *spec.Spec) {
		s.Instructions, s.Tools, s.Model = "Use the tools.", []string{"lookup"}, spec.Model{Model: name, MaxOutputTokens: 2000, ReasoningEffort: "low"}
	})
	rows := func(n int) mcptest.ModelCall {
		return mcptest.ModelCall{Name: "lookup", Arguments: fmt.Sprintf(`{"rows":%d}`, n)}
	}
	// run plays the answers, repeating the last one, and returns the requests that the provider received.
	run := func(t *testing.T, answers ...mcptest.ModelAnswer) (psych.Result, []mcptest.ModelRequest, error) {
		next := make(chan mcptest.ModelAnswer, len(answers))
		for _, answer := range answers {
			next <- answer
		}
		mock.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer {
			select {
			case answer := <-next:
				return answer
			default:
				return answers[len(answers)-1]
			}
		})
		since := len(mock.Requests())
		started, err := runtime.Start(harness.Timeout(t, 3*time.Minute), harness.Acme, version, "The task.")
		must(t, err)
		result, err := started.Wait(t.Context())
		return result, mock.Requests()[since:], err
	}
	cached := mcptest.ModelUsage{Prompt: 1000, Completion: 50, Cached: new(600)}
	completes := func(t *testing.T, answers ...mcptest.ModelAnswer) (psych.Result, []mcptest.ModelRequest) {
		result, requests, err := run(t, append(answers, mcptest.Say("The whole answer.").Costs(cached))...)
		if err != nil || result.Text != "The whole answer." {
			t.Fatalf("after %d requests, the Run finished with %q, %v", len(requests), result.Text, err)
		}
		return result, requests
	}

	t.Run("tools, reasoning and usage", func(t *testing.T) {
		result, requests := completes(t, mcptest.Say("Looking.").And(rows(1), rows(2)).Costs(cached), mcptest.Ask(rows(3)).Costs(cached))
		for turn, request := range requests {
			if request.Rejected != "" || reasons && request.Reasoning != turn {
				t.Errorf("request %d has %d reasoning states; its rejection is %q\n%s", turn, request.Reasoning, request.Rejected, request.Body)
			}
			if name == "chat-responses" && (request.Reasoning != 0 || strings.Contains(string(request.Body), encryptedReasoning)) {
				t.Errorf("LiteLLM now requests reasoning state by default; update this test and interop.md\n%s", request.Body)
			}
		}
		if final := fmt.Sprint(requests[len(requests)-1].Messages); strings.Count(final, "Found:") != 3 || !strings.Contains(final, "Looking.") {
			t.Errorf("the last request has the messages %s", final)
		}
		count := func(n *int64) int64 {
			if n == nil {
				return -1
			}
			return *n
		}
		usage := result.Usage
		if got := fmt.Sprint(count(usage.Input), count(usage.Output), count(usage.CacheRead)); got != "1200 150 1800" {
			t.Errorf("the input, output and cached tokens are %s", got)
		}
	})
	t.Run("transient errors", func(t *testing.T) {
		completes(t, mcptest.ModelBusy(1))
		completes(t, mcptest.ModelFailure(http.StatusInternalServerError, "Internal error"))
	})
	t.Run("broken stream", func(t *testing.T) { completes(t, mcptest.Say("Part of an answer that is cut.").CutAfter(5)) })
	t.Run("rejection", func(t *testing.T) {
		_, requests, err := run(t, mcptest.ModelFailure(http.StatusUnauthorized, "The key has expired"))
		if err == nil || !strings.Contains(err.Error(), "The key has expired") || len(requests) != 1 {
			t.Errorf("after %d requests, the error is %v", len(requests), err)
		}
	})
	t.Run("context window", func(t *testing.T) {
		mock.SetContextWindow(6000)
		completes(t, mcptest.Ask(rows(8000)), mcptest.Ask(rows(8000)), mcptest.Ask(rows(8000)))
	})
}
