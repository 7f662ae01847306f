package spec

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/extrabody"
)

// Model selects a model and its settings. Endpoints are defined by the deployment.
type Model struct {
	// Model is the model's ID at its endpoint.
	Model string `yaml:"model"`
	// Endpoint names one of the deployment's endpoints; "" and "default" are the default one.
	Endpoint string `yaml:"endpoint"`
	// Temperature (0 to 2) and TopP (0 to 1) are left to the provider when nil.
	Temperature *float64 `yaml:"temperature"`
	TopP        *float64 `yaml:"top_p"`
	// MaxOutputTokens limits each response; 0 is the endpoint's default.
	MaxOutputTokens int `yaml:"max_output_tokens"`
	// ReasoningEffort is none, minimal, low, medium, high, xhigh or max; "" is the
	// provider's default.
	ReasoningEffort string `yaml:"reasoning_effort"`
	// ContextTokens is the size of the context window. If it is 0, history is compacted
	// only after the provider has rejected a request as too large.
	ContextTokens int `yaml:"context_tokens"`
	// ExtraBody is an object whose members are added to each request to Endpoint.
	ExtraBody JSON `yaml:"extra_body"`
	// Fallback lists the models to try, in order, when this one fails. It is a pointer so
	// that Model is comparable.
	Fallback *[]Fallback `yaml:"fallback"`
}

// Fallback is an alternative model. An empty field has the value of the primary [Model].
type Fallback struct {
	// Endpoint and Model replace those of the primary model.
	Endpoint string `yaml:"endpoint"`
	Model    string `yaml:"model"`
}

const (
	defaultEndpoint = "default"
	maxFallbacks    = 8
	maxTokens       = 1_000_000_000
)

var reasoningEfforts = []string{"none", "minimal", "low", "medium", "high", "xhigh", "max"}

// Candidates returns the primary model followed by its fallbacks, with inherited fields
// filled in. The default endpoint is "".
func (m Model) Candidates() []Fallback {
	chain := append([]Fallback{{}}, m.fallbacks()...)
	for i, fallback := range chain {
		chain[i] = Fallback{Endpoint: cmp.Or(fallback.Endpoint, m.Endpoint), Model: cmp.Or(fallback.Model, m.Model)}
		if chain[i].Endpoint == defaultEndpoint {
			chain[i].Endpoint = ""
		}
	}
	return chain
}

func (m Model) fallbacks() []Fallback {
	if m.Fallback == nil {
		return nil
	}
	return *m.Fallback
}

func (m Model) clone() Model {
	m.Temperature = copied(m.Temperature)
	m.TopP = copied(m.TopP)
	if m.Fallback != nil {
		m.Fallback = new(slices.Clone(*m.Fallback))
	}
	return m
}

func (m Model) canonical() object {
	candidates := m.Candidates()
	o := object{"model": m.Model}
	put(o, "endpoint", candidates[0].Endpoint, "")
	putPointer(o, "temperature", m.Temperature)
	putPointer(o, "top_p", m.TopP)
	put(o, "max_output_tokens", m.MaxOutputTokens, 0)
	put(o, "reasoning_effort", m.ReasoningEffort, "")
	put(o, "context_tokens", m.ContextTokens, 0)
	put(o, "extra_body", cmp.Or(m.ExtraBody, "{}"), "{}")
	var fallbacks []object
	for _, candidate := range candidates[1:] {
		fallbacks = append(fallbacks, object{"endpoint": cmp.Or(candidate.Endpoint, defaultEndpoint), "model": candidate.Model})
	}
	putList(o, "fallback", fallbacks)
	return o
}

func (m Model) validate(found *strictyaml.Problems) {
	if strings.TrimSpace(m.Model) == "" {
		found.Add("$.model.model", "model is required, for example model: gpt-6.2-sol")
	}
	Fallback{Endpoint: m.Endpoint, Model: m.Model}.validate("$.model", found)
	if t := m.Temperature; t != nil && !(*t >= 0 && *t <= 2) {
		found.Add("$.model.temperature", "temperature must be from 0 to 2")
	}
	if p := m.TopP; p != nil && !(*p >= 0 && *p <= 1) {
		found.Add("$.model.top_p", "top_p must be from 0 to 1")
	}
	if m.MaxOutputTokens < 0 || m.MaxOutputTokens > maxTokens {
		found.Add("$.model.max_output_tokens", "max_output_tokens must be from 1 to %d", maxTokens)
	}
	switch {
	case m.ContextTokens < 0 || m.ContextTokens > maxTokens:
		found.Add("$.model.context_tokens", "context_tokens must be from 1 to %d", maxTokens)
	case m.ContextTokens > 0 && m.ContextTokens <= m.MaxOutputTokens:
		found.Add("$.model.context_tokens", "context_tokens must be greater than max_output_tokens, which is part of the context window")
	}
	if m.ReasoningEffort != "" && !slices.Contains(reasoningEfforts, m.ReasoningEffort) {
		found.Add("$.model.reasoning_effort", "reasoning_effort %.40q must be one of %s", m.ReasoningEffort, strings.Join(reasoningEfforts, ", "))
	}
	if m.ExtraBody.validate("$.model.extra_body", found) {
		var members map[string]json.RawMessage
		_ = json.Unmarshal([]byte(m.ExtraBody), &members) // validated above
		for _, name := range slices.Sorted(maps.Keys(members)) {
			if err := extrabody.Check(name, members[name]); err != nil {
				found.Add(strictyaml.Join("$.model.extra_body", name), "%v", err)
			}
		}
	}
	if len(m.fallbacks()) > maxFallbacks {
		found.Add("$.model.fallback", "fallback must have at most %d entries", maxFallbacks)
	}
	for i, fallback := range m.fallbacks() {
		path := strictyaml.Index("$.model.fallback", i)
		if fallback == (Fallback{}) {
			found.Add(path, "a fallback must name an endpoint, a model, or both")
		}
		fallback.validate(path, found)
	}
}

func (f Fallback) validate(path string, found *strictyaml.Problems) {
	if len(f.Model) > maxModel || strings.TrimSpace(f.Model) != f.Model || !printable(f.Model, "") {
		found.Add(path+".model", "the model's name must be one line of at most %d bytes without surrounding spaces", maxModel)
	}
	if f.Endpoint != "" && !namePattern.MatchString(f.Endpoint) {
		found.Add(path+".endpoint", "endpoint must be a name under models in the configuration, not a URL; a name %s", nameRule)
	}
}
