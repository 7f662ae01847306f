package models_test

import (
	"fmt"
	"maps"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

var trackOrder = mcptest.Ask(modelCall("get_tracking_code", `{"order":1043}`))

func repeatResult(request mcptest.ModelRequest) mcptest.ModelAnswer {
	if m := last(request.Messages); m.Role == "tool" {
		return mcptest.Say("The code is " + m.Content)
	}
	return trackOrder
}

func TestDoctor_PassesOnEveryDialect(t *testing.T) {
	t.Parallel()
	eachDialect(t, func(t *testing.T, d dialect) {
		mock := d.start(t)
		mock.AnswerWith(repeatResult)
		output := deploy(t, "model: "+d.yaml(mock)).command(0, "doctor", "--model", "m", "--json", "--log-level", "error")
		if got := gjson.Get(output, "[ok,model.#.ok]").Raw; got != "[true,[true,true,true,true]]" || len(accepted(mock)) != 3 {
			t.Errorf("after %d requests: %s", len(accepted(mock)), output)
		}
	})
}

func TestDoctor_NamesFailedStep(t *testing.T) {
	t.Parallel()
	for want, answers := range map[string][]mcptest.ModelAnswer{
		"request .*Incorrect API key":     {mcptest.ModelFailure(401, "Incorrect API key "+operatorKey)},
		"tool call .*did not call":        {mcptest.Say("I have no tools.")},
		"tool call .*invalid call":        {mcptest.Ask(modelCall("other", "{}")), mcptest.Say("Sorry.")},
		"tool result .*template is wrong": append([]mcptest.ModelAnswer{trackOrder}, slices.Repeat([]mcptest.ModelAnswer{mcptest.ModelFailure(400, "The template is wrong")}, 12)...),
		"tool result .*did not repeat":    {trackOrder, mcptest.Say("It is 42.")},
	} {
		output := deploy(t, "model: "+dialects[0].yaml(mcptest.NewModel(t, answers...))).command(1, "doctor", "--model", "m")
		if !regexp.MustCompile("failed +" + want).MatchString(output) {
			t.Errorf("output does not match %q:\n%s", want, output)
		}
	}
}

func TestDoctor_SelectsEndpointAndTenantKey(t *testing.T) {
	t.Parallel()
	mock := mcptest.NewModel(t)
	mock.AnswerWith(repeatResult)
	cli := deploy(t, fmt.Sprintf(`models:
  main: {base_url: %[1]q, credential: model-key, headers: {X-Title: Support}}
  unused: {base_url: %[1]q, credential: absent}
approvals: {selectors: ["@read-only"]}
tenants:
  acme: {specs: [support], model_credentials: {main: own-key}}
  other: {models: [unused]}`, mock.URL()))
	cli.command(0, "doctor", "--model", "m", "--endpoint", "main", "--scope", "acme")
	if request := last(mock.Requests()); request.Token() != "sk-acme" || request.Header.Get("X-Title") != "Support" {
		t.Errorf("headers = %v", request.Header)
	}
	contains(t, cli.command(1, "doctor", "--model", "m", "--endpoint", "main", "--scope", "other"), `"main"`)
	contains(t, cli.command(2, "doctor", "--model", "m"), "one of: main, unused")
	contains(t, cli.command(2, "doctor", "--model", "m", "--endpoint", "unused"), "models.unused.credential")
	contains(t, cli.command(2, "doctor", "--endpoint", "main"), "--model")
}

// Each documented endpoint is checked with its origin replaced by a mock's. Providers
// without a mock of their own use the generic one.
func TestDocs_ModelConfigurationsWork(t *testing.T) {
	t.Parallel()
	var page []byte
	for _, name := range []string{"guides/models.md", "guides/cloud-models.md", "reference/models.md"} {
		text, err := os.ReadFile("../../../docs/" + name)
		check(t, err)
		page = append(page, text...)
	}
	remaining := map[string]mcptest.Provider{
		"openai": mcptest.OpenAIResponses, "azure": mcptest.Azure, "anthropic": mcptest.Anthropic, "gemini": mcptest.Gemini,
		"deepseek": mcptest.DeepSeek, "openrouter": mcptest.OpenRouter, "mistral": mcptest.Mistral, "xai": mcptest.XAI,
		"vllm": mcptest.VLLM, "bedrock": "", "ollama": "",
	}
	for _, match := range regexp.MustCompile("(?s)```yaml\n((name|models?):.*?)```").FindAllSubmatch(page, -1) {
		if string(match[2]) == "name" {
			_, err := spec.Parse("models.md", match[1])
			check(t, err)
			continue
		}
		parsed, err := config.Parse("models.md", match[1])
		check(t, err)
		for name, endpoint := range parsed.Models {
			if provider, listed := remaining[name]; listed {
				delete(remaining, name)
				t.Run(name, func(t *testing.T) { checkDocumented(t, string(match[1]), name, endpoint, provider) })
			}
		}
	}
	if len(remaining) > 0 {
		t.Errorf("no configuration for %v", slices.Sorted(maps.Keys(remaining)))
	}
}

func checkDocumented(t *testing.T, block, name string, endpoint config.Model, provider mcptest.Provider) {
	mock := mcptest.NewModel(t)
	mock.AnswerWith(repeatResult)
	base := mock.URL()
	if provider != "" {
		mock.Enforce(provider)
		documented, err := url.Parse(endpoint.BaseURL)
		check(t, err)
		base = mock.AnthropicURL() + strings.Replace(documented.RequestURI(), "DEPLOYMENT", "test", 1)
	}
	if !strings.Contains(block, endpoint.BaseURL) {
		t.Fatal("the example must spell out base_url, or this test would contact the real provider")
	}
	block = strings.ReplaceAll(block, endpoint.BaseURL, base)
	if endpoint.Credential != "" {
		mock.RequireKey(operatorKey)
		block = strings.ReplaceAll(block, endpoint.Credential, "model-key")
	}
	deploy(t, block).command(0, "doctor", "--model", "m", "--endpoint", name)
}
