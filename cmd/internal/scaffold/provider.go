package scaffold

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/internal/tenant/config"
)

// The model IDs of a new project. Take each from its vendor's newest SDK.
const (
	// DefaultModel is OpenAI's, and also that of the examples in help texts. A test names the pages of the manual that
	// must change with it.
	DefaultModel    = "gpt-6.2-sol"
	anthropicModel  = "claude-sonnet-5-6"
	geminiModel     = "gemini-4-hydrogen"
	openRouterModel = "openai/" + DefaultModel
	ollamaModel     = "gemma4"
)

// Provider is a model endpoint that a new project can use.
type Provider struct {
	// Name is the value of --provider, and Title the name in a sentence.
	Name, Title string
	// Key is the environment variable with the API key, or "" if the provider needs none.
	Key string

	// otherKey is a variable that replaces Key if it is set and Key is not.
	otherKey string
	// api is "" if the URL selects the API.
	api string
	// url is the endpoint, unless the environment variable urlVariable has another. If it is empty, that variable is required.
	url, urlVariable string
	model            string
	// identifiesUsers is set if the provider documents a field for the end user.
	identifiesUsers bool
	// translatesMarkers is set if the provider converts cache_control markers to the form that each model needs.
	translatesMarkers bool
	// models matches the well-known model IDs that belong to this provider. No two providers match the same ID.
	models *regexp.Regexp
}

// providers is in the order of preference, in case several API keys are set.
var providers = []Provider{
	{
		Name:  "openai",
		Title: "OpenAI",
		Key:   "OPENAI_API_KEY",
		// This URL ends in /responses, which selects the Responses API. Another server may lack that API, so a URL such
		// as http://localhost:8000/v1 gets Chat Completions.
		url:             "https://api.openai.com/v1/responses",
		urlVariable:     "OPENAI_BASE_URL",
		model:           DefaultModel,
		identifiesUsers: true,
		models:          regexp.MustCompile(`^(ft:)?(gpt-\d|o\d(-|:|$))`),
	},
	{
		Name:            "anthropic",
		Title:           "Anthropic",
		Key:             "ANTHROPIC_API_KEY",
		api:             config.APIAnthropic,
		url:             "https://api.anthropic.com",
		urlVariable:     "ANTHROPIC_BASE_URL",
		model:           anthropicModel,
		identifiesUsers: true,
		models:          regexp.MustCompile(`^claude-`),
	},
	{
		Name:        "gemini",
		Title:       "Gemini",
		Key:         "GEMINI_API_KEY",
		otherKey:    "GOOGLE_API_KEY",
		url:         "https://generativelanguage.googleapis.com/v1beta/openai",
		urlVariable: "GEMINI_BASE_URL",
		model:       geminiModel,
		models:      regexp.MustCompile(`^(models/)?gemini-`),
	},
	{
		Name:              "openrouter",
		Title:             "OpenRouter",
		Key:               "OPENROUTER_API_KEY",
		url:               "https://openrouter.ai/api/v1",
		urlVariable:       "OPENROUTER_BASE_URL",
		model:             openRouterModel,
		identifiesUsers:   true,
		translatesMarkers: true,
		// Hugging Face's IDs, which vLLM uses, also have a slash, but they mostly have capitals.
		models: regexp.MustCompile(`^~?(openrouter|openai|anthropic|google|meta-llama|mistralai|deepseek|qwen|x-ai|moonshotai|z-ai)/[^A-Z]+$`),
	},
	{
		Name:        "ollama",
		Title:       "Ollama",
		url:         "http://127.0.0.1:11434/v1",
		urlVariable: "OLLAMA_BASE_URL",
		model:       ollamaModel,
		// Other providers host these families too, but only Ollama names them as "qwen3" or with a tag, as "qwen3-coder:30b".
		models: regexp.MustCompile(`^(llama|qwen|gemma|phi|granite|mistral|deepseek|gpt-oss)(\d[\d.]*|[\w.-]*:[\w.-]+)$`),
	},
}

// ProviderNames returns the values of --provider.
func ProviderNames() (names []string) {
	for _, provider := range providers {
		names = append(names, provider.Name)
	}
	return names
}

func findProvider(isWanted func(Provider) bool) (Provider, bool) {
	i := slices.IndexFunc(providers, isWanted)
	if i < 0 {
		return Provider{}, false
	}
	return providers[i], true
}

// ChooseProvider sets p.Provider, and p.Model if it is empty. name is the user's choice, or "". It returns why it chose
// that provider, as a clause that starts with "because", or "" if the user did.
func (p *Project) ChooseProvider(name string, getenv func(string) string) (reason string, _ error) {
	if name == "" {
		p.Provider, reason = inferProvider(p.Model, getenv)
		// Older releases always chose OpenAI. A script that relies on that may discard standard output, but shows the notes.
		if p.Provider.Name != "openai" {
			p.Notes = append(p.Notes, fmt.Sprintf("chose %s instead of OpenAI %s; for OpenAI, pass --provider openai", p.Provider.Title, reason))
		}
	} else {
		named, found := findProvider(func(provider Provider) bool { return strings.EqualFold(provider.Name, name) })
		if !found {
			return "", fmt.Errorf("unknown provider %.40q; use one of %s; for another server with OpenAI's API, use openai and set OPENAI_BASE_URL",
				name, strings.Join(ProviderNames(), ", "))
		}
		p.Provider = named
		if owner, isKnown := providerOfModel(p.Model); isKnown && owner.Name != named.Name {
			p.Notes = append(p.Notes, fmt.Sprintf("%s looks like a model ID of %s; the IDs of %s look like %s", p.Model, owner.Title, named.Title, named.model))
		}
	}
	if !isSet(p.Provider.Key, getenv) && isSet(p.Provider.otherKey, getenv) {
		p.Provider.Key = p.Provider.otherKey
	}
	if isSet(p.Provider.urlVariable, getenv) {
		// The user has a gateway. If a later shell lacks the variable, the gateway's key must not go to the vendor.
		p.Provider.url = ""
	}
	p.Model = cmp.Or(p.Model, p.Provider.model)
	if p.Provider.Name == "ollama" {
		p.Notes = append(p.Notes, "download the model with: ollama pull "+p.Model,
			"Ollama truncates a long prompt without an error, so set OLLAMA_CONTEXT_LENGTH for it, and the same number as model.context_tokens in "+SpecFile)
	}
	return reason, nil
}

// isSet reports whether an environment variable has a value. Its name may be "".
func isSet(name string, getenv func(string) string) bool { return name != "" && getenv(name) != "" }

func providerOfModel(model string) (Provider, bool) {
	return findProvider(func(provider Provider) bool { return provider.models.MatchString(model) })
}

// inferProvider chooses by the model ID, or by the environment if the ID is "".
func inferProvider(model string, getenv func(string) string) (_ Provider, reason string) {
	openAI := providers[0]
	hasKey := func(provider Provider) bool { return isSet(provider.Key, getenv) }
	hasOtherKey := func(provider Provider) bool { return isSet(provider.otherKey, getenv) }
	// A gateway such as LiteLLM serves every vendor's models through OpenAI's API. A user who has set its URL means that
	// gateway, unless they also have the key of the model's own vendor.
	hasGateway := getenv(openAI.urlVariable) != ""
	owner, isKnown := providerOfModel(model)
	if isKnown && (hasKey(owner) || hasOtherKey(owner) || !hasGateway) {
		return owner, "because of the model's name"
	}
	if hasGateway {
		return openAI, "because " + openAI.urlVariable + " is set"
	}
	// A key that happens to be set does not show who serves an unknown model. Such a model, as a fine-tuned one, is
	// usually behind OpenAI's API.
	if model != "" {
		return openAI, "because the model's name is not well known"
	}
	if withKey, found := findProvider(hasKey); found {
		return withKey, "because " + withKey.Key + " is set"
	}
	// GOOGLE_API_KEY also serves Google's other products, so it is the weakest sign.
	if withKey, found := findProvider(hasOtherKey); found {
		return withKey, "because " + withKey.otherKey + " is set"
	}
	return openAI, "because no provider's API key is set"
}

// endpoint returns the value of "model" in the configuration of an agent with the given model.
func (p Provider) endpoint(model string) mapping {
	var endpoint mapping
	if p.api != "" {
		endpoint.add("api", p.api)
	}
	if p.url == "" {
		endpoint.add("base_url", "${"+p.urlVariable+"}")
	} else {
		endpoint.add("base_url", "${"+p.urlVariable+":-"+p.url+"}")
	}
	if p.Key != "" {
		endpoint.add("credential", p.Key)
	}
	if p.identifiesUsers {
		endpoint.add("send_user", true)
	}
	if p.translatesMarkers {
		endpoint.add("cache_markers", true)
	}
	if client.IsClaude(model) {
		endpoint.addComment(
			"Claude's prompt cache expires after 5 minutes. If most chats have a longer pause, the next line saves money.",
			"It makes the input of a chat without such a pause up to 60% more expensive.",
			"cache_ttl: 1h",
		)
	}
	return endpoint
}
