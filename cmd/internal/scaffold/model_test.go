package scaffold

import (
	"os"
	"slices"
	"strings"
	"testing"

	_ "github.com/psych-systems/psych-go/approval/cel" // the configuration has a rule with a condition
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

func TestProject_UsesResponsesAPIOnlyWithOpenAI(t *testing.T) {
	for baseURL, want := range map[string]string{
		"":                                 config.APIOpenAIResponses,
		"http://127.0.0.1:11434/v1":        config.APIOpenAI,
		"https://example.com/v1/responses": config.APIOpenAIResponses,
	} {
		t.Setenv("OPENAI_BASE_URL", baseURL)
		parsed, err := config.Parse(ConfigFile, (&Project{Model: DefaultModel, Tenant: "local", Provider: providers[0]}).config())
		if err != nil {
			t.Fatal(err)
		}
		if parsed.Model.API != want {
			t.Errorf("with OPENAI_BASE_URL=%q, the API is %s, want %s", baseURL, parsed.Model.API, want)
		}
	}
}

func TestProject_ChooseProvider(t *testing.T) {
	for _, test := range []struct{ provider, model, variables, want string }{
		{"", "", "", "openai " + DefaultModel + " because no provider's API key is set"},
		{"", "", "GEMINI_API_KEY", "gemini " + geminiModel + " because GEMINI_API_KEY is set"},
		{"", "", "OPENROUTER_API_KEY ANTHROPIC_API_KEY", "anthropic " + anthropicModel + " because ANTHROPIC_API_KEY"},
		{"", "", "GOOGLE_API_KEY", "gemini " + geminiModel + " because GOOGLE_API_KEY is set"},
		{"", "", "GOOGLE_API_KEY OPENROUTER_API_KEY", "openrouter"},
		{"", "gemini-x", "OPENAI_BASE_URL GOOGLE_API_KEY", "gemini"},
		{"", "", "OPENAI_BASE_URL ANTHROPIC_API_KEY", "openai " + DefaultModel + " because OPENAI_BASE_URL"},
		{"Ollama", "", "OPENAI_API_KEY", "ollama " + ollamaModel},
		{"openai", "claude-x", "ANTHROPIC_API_KEY", "openai claude-x"},
		{"", "claude-x", "OPENAI_API_KEY", "anthropic claude-x because of the model's name"},
		{"", "claude-x", "OPENAI_BASE_URL", "openai claude-x because OPENAI_BASE_URL"},
		{"", "claude-x", "OPENAI_BASE_URL ANTHROPIC_API_KEY", "anthropic"},
		{"", "o3", "ANTHROPIC_API_KEY", "openai"},
		{"", "ft:gpt-4o:acme::7p", "ANTHROPIC_API_KEY", "openai"},
		{"", "gemini-x", "", "gemini"},
		{"", "anthropic/claude-x", "", "openrouter"},
		{"", "qwen/qwen3:free", "", "openrouter"},
		{"", "qwen3", "", "ollama"},
		{"", "gpt-oss:20b", "", "ollama"},
		{"", "my-finetune", "ANTHROPIC_API_KEY", "openai my-finetune because the model's name is not well known"},
		// These resemble well-known IDs, but belong to vLLM, Bedrock, Mistral, DeepSeek and Groq.
		{"", "meta-llama/Llama-3.1-8B", "", "openai"},
		{"", "anthropic.claude-v2:1", "", "openai"},
		{"", "mistral-large-latest", "", "openai"},
		{"", "deepseek-chat", "", "openai"},
		{"", "llama3-70b-8192", "", "openai"},
	} {
		project := &Project{Model: test.model}
		reason, err := project.ChooseProvider(test.provider, func(name string) string {
			if slices.Contains(strings.Fields(test.variables), name) {
				return "set"
			}
			return ""
		})
		got := project.Provider.Name + " " + project.Model + " " + reason
		if err != nil || !strings.HasPrefix(got, test.want) {
			t.Errorf("%+v: got %q, %v", test, got, err)
		}
		isSurprising := test.provider == "" && project.Provider.Name != "openai"
		if strings.Contains(strings.Join(project.Notes, "\n"), "--provider openai") != isSurprising {
			t.Errorf("%+v: got the notes %q", test, project.Notes)
		}
	}
}

func TestProviders_RecognizeTheirDefaultModel(t *testing.T) {
	for _, provider := range providers {
		if owner, _ := providerOfModel(provider.model); owner.Name != provider.Name {
			t.Errorf("%s is taken for a model of %q", provider.model, owner.Name)
		}
	}
}

func TestProject_UsesGoogleKeyOnlyWithoutGeminiKey(t *testing.T) {
	for _, test := range []struct{ provider, variables, want string }{
		{"", "GOOGLE_API_KEY", "GOOGLE_API_KEY"},
		{"gemini", "GOOGLE_API_KEY", "GOOGLE_API_KEY"},
		{"", "GOOGLE_API_KEY GEMINI_API_KEY", "GEMINI_API_KEY"},
		{"gemini", "", "GEMINI_API_KEY"},
		{"anthropic", "GOOGLE_API_KEY", "ANTHROPIC_API_KEY"},
	} {
		project := &Project{Tenant: "local"}
		_, err := project.ChooseProvider(test.provider, func(name string) string {
			if slices.Contains(strings.Fields(test.variables), name) {
				return "set"
			}
			return ""
		})
		if got := string(project.config()); err != nil || !strings.Contains(got, "credential: "+test.want) {
			t.Errorf("%+v: %v\n%s", test, err, got)
		}
	}
}

func TestProject_SetsCacheMarkersOnlyForOpenRouter(t *testing.T) {
	for _, provider := range providers {
		project := &Project{Tenant: "local", Provider: provider}
		got := string(project.config())
		if strings.Contains(got, "cache_markers: true") != (provider.Name == "openrouter") {
			t.Errorf("%s:\n%s", provider.Name, got)
		}
	}
}

func TestProject_ExplainsCacheTTLOnlyForClaude(t *testing.T) {
	for id, isClaude := range map[string]bool{anthropicModel: true, "anthropic/claude-x": true, DefaultModel: false, openRouterModel: false} {
		project := &Project{Tenant: "local", Model: id}
		if _, err := project.ChooseProvider("", func(string) string { return "" }); err != nil {
			t.Fatal(err)
		}
		got := string(project.config())
		if strings.Contains(got, "\n  # cache_ttl: 1h\nstore:") != isClaude {
			t.Errorf("%s:\n%s", id, got)
		}
	}
}

func TestProject_KeepsAGatewaysKeyFromTheVendor(t *testing.T) {
	t.Setenv("OPENAI_BASE_URL", "https://gateway.example.com/v1")
	p := &Project{Tenant: "local"}
	if _, err := p.ChooseProvider("openai", os.Getenv); err != nil {
		t.Fatal(err)
	}
	if parsed, err := config.Parse(ConfigFile, p.config()); err != nil || parsed.Model.BaseURL != "https://gateway.example.com/v1" {
		t.Fatalf("got %+v, %v", parsed.Model, err)
	}
	t.Setenv("OPENAI_BASE_URL", "")
	if parsed, err := config.Parse(ConfigFile, p.config()); err == nil {
		t.Errorf("without the variable, the endpoint is %s", parsed.Model.BaseURL)
	}
}
