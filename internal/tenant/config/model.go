package config

import (
	"cmp"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/spec"
)

// The values of [Model.API].
const (
	// APIOpenAI is chat completions, of OpenAI or of any compatible endpoint.
	APIOpenAI = "openai"
	// APIOpenAIResponses is OpenAI's Responses API.
	APIOpenAIResponses = "openai-responses"
	// APIAnthropic is Anthropic's Messages API.
	APIAnthropic = "anthropic"
	// APIScripted replays responses from a file.
	APIScripted = "scripted"
)

// The values of [Model.Auth].
const (
	// AuthAWS signs requests with AWS credentials, for Amazon Bedrock.
	AuthAWS = "aws"
	// AuthGoogle sends a Google access token, for Vertex AI.
	AuthGoogle = "google"
	// AuthAzure sends a Microsoft Entra ID token, for Azure OpenAI and Microsoft Foundry.
	AuthAzure = "azure"
)

// Model is a model endpoint.
type Model struct {
	// API is the protocol. The default is openai, unless base_url ends in /responses or /messages.
	API string `yaml:"api"`
	// BaseURL is an absolute http or https URL. The default is the API's public endpoint.
	BaseURL string `yaml:"base_url"`
	// Credential is the name of the process-wide secret that holds the API key, if any.
	Credential string `yaml:"credential"`
	// Script is the file of a scripted model's responses.
	Script string `yaml:"script"`
	// Headers are added to every request and must not contain secrets.
	Headers map[string]string `yaml:"headers"`
	// CredentialHeader is the header that carries the API key. The default is the API's standard header.
	CredentialHeader string `yaml:"credential_header"`
	// ClientCertificate names the process-wide secret that holds a PEM certificate chain
	// for mutual TLS.
	ClientCertificate string `yaml:"client_certificate"`
	// ClientKey names the secret that holds the PEM private key, if it is separate.
	ClientKey string `yaml:"client_key"`
	// FirstByteTimeout limits the wait for a response to start; 0 means 10 minutes.
	FirstByteTimeout time.Duration `yaml:"first_byte_timeout"`
	// IdleTimeout limits a pause within a response; 0 means 60 seconds, or 5 minutes on
	// the Responses API, but 6 minutes while the model may be reasoning or writing a tool call.
	IdleTimeout time.Duration `yaml:"idle_timeout"`
	// Images specifies whether the endpoint's models accept images. If it is nil, images
	// are sent until a model rejects them.
	Images *bool `yaml:"images"`
	// Prices holds prices per million tokens, by model ID or by a prefix followed by "*".
	Prices map[string]Price `yaml:"prices"`
	// CacheMarkers specifies whether requests have cache_control markers, which Claude needs to cache a prompt.
	// By default the anthropic API always gets them, and the others if the model ID names Claude.
	// The value false also omits the cache breakpoints of GPT-5.6 and later.
	CacheMarkers *bool `yaml:"cache_markers"`
	// CacheTTL is the lifetime of Claude's prompt cache: 5m, which is the default, or 1h.
	CacheTTL time.Duration `yaml:"cache_ttl"`
	// InlineReasoning specifies whether reasoning in tags such as `<think>` is removed from the start of a response's text.
	// The default is true.
	InlineReasoning *bool `yaml:"inline_reasoning"`
	// Queue specifies whether requests wait in a shared queue once the provider keeps responding with 429. If it is
	// false, each request backs off separately. The default is true.
	Queue *bool `yaml:"queue"`
	// SendUser sends a keyed hash of each Run's Scope, so that the provider can tell users apart. It requires
	// secrets.identity_key.
	SendUser bool `yaml:"send_user"`
	// Auth is the cloud identity to use instead of an API key: aws, google or azure.
	Auth string `yaml:"auth"`
	// AuthCredential names the process-wide secret that holds the identity as JSON. The default is the
	// vendor's credential chain.
	AuthCredential string `yaml:"auth_credential"`
	// Region is the AWS signing region. The default is the region in base_url, or else AWS_REGION.
	Region string `yaml:"region"`
}

var publicEndpoints = map[string]string{
	APIOpenAI:          "https://api.openai.com/v1",
	APIOpenAIResponses: "https://api.openai.com/v1",
	APIAnthropic:       "https://api.anthropic.com",
}

// WhyNot implements strictyaml.Explainer.
func (Model) WhyNot(field string) string {
	switch field {
	case "api_key", "key", "token":
		return "the configuration must not contain secrets; refer to one by name with credential"
	case "model", "name":
		return "set the model ID in the Spec"
	}
	if isModelSetting(field) {
		return "set it under model in the Spec, as in model: {model: MODEL_ID, " + field + ": VALUE}"
	}
	return ""
}

// isModelSetting reports whether key is a setting of a Spec's model, such as temperature.
func isModelSetting(key string) bool {
	for field := range reflect.TypeFor[spec.Model]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); name != "" && name == key {
			return key != "endpoint" // in a configuration, that is more likely meant to be base_url
		}
	}
	return false
}

func (m *Model) fillDefaults() {
	if m.API == "" {
		address, err := url.Parse(m.BaseURL)
		switch {
		case err == nil && strings.HasSuffix(strings.TrimSuffix(address.Path, "/"), "/responses"):
			m.API = APIOpenAIResponses
		case err == nil && strings.HasSuffix(strings.TrimSuffix(address.Path, "/"), "/messages"):
			m.API = APIAnthropic
		default:
			m.API = APIOpenAI
		}
	}
	m.BaseURL = cmp.Or(m.BaseURL, publicEndpoints[m.API])
}

// endpointName matches the names that a Spec can select.
var endpointName = lazyregexp.New(`^[a-zA-Z_][a-zA-Z0-9_.-]{0,127}$`)

func validateModels(models map[string]Model, found *strictyaml.Problems) {
	for name, m := range models {
		path := strictyaml.Join("$.models", name)
		switch {
		case name == "default":
			found.Add(path, `the endpoint name "default" is reserved; configure that endpoint under model`)
		case !endpointName.MatchString(name):
			found.Add(path, `endpoint name %.80q must be 1 to 128 letters, digits, "_", "." or "-", and start with a letter or "_"`, name)
		default:
			m.validateAt(path, found)
		}
	}
}

// validateAt validates the endpoint at a document path, such as "$.model".
func (m Model) validateAt(path string, found *strictyaml.Problems) {
	m.validatePrices(path, found)
	switch m.API {
	case "", APIOpenAI, APIOpenAIResponses, APIAnthropic:
		m.validateHTTP(path, found)
	case APIScripted:
		m.validateScripted(path, found)
	default:
		found.Add(path+".api", "unknown model API %.80q; use openai, openai-responses, anthropic or scripted", m.API)
	}
}

func (m Model) validateScripted(path string, found *strictyaml.Problems) {
	if m.Script == "" {
		found.Add(path, "the scripted model requires script, the file of its responses")
	}
	if m.BaseURL != "" {
		found.Add(path+".base_url", "the scripted model has no endpoint")
	}
	if m.Credential != "" {
		found.Add(path+".credential", "the scripted model needs no credential")
	}
	for field, set := range map[string]bool{
		"headers":            m.Headers != nil,
		"credential_header":  m.CredentialHeader != "",
		"images":             m.Images != nil,
		"first_byte_timeout": m.FirstByteTimeout != 0,
		"idle_timeout":       m.IdleTimeout != 0,
		"client_certificate": m.ClientCertificate != "",
		"client_key":         m.ClientKey != "",
		"auth":               m.Auth != "",
		"auth_credential":    m.AuthCredential != "",
		"region":             m.Region != "",
		"cache_markers":      m.CacheMarkers != nil,
		"cache_ttl":          m.CacheTTL != 0,
		"inline_reasoning":   m.InlineReasoning != nil,
		"queue":              m.Queue != nil,
		"send_user":          m.SendUser,
	} {
		if set {
			found.Add(path+"."+field, "%s does not apply to the scripted model", field)
		}
	}
}

func (m Model) validateHTTP(path string, found *strictyaml.Problems) {
	report := func(field, problem string) {
		if problem != "" {
			found.Add(path+"."+field, "%s.%s %s", strings.TrimPrefix(path, "$."), field, problem)
		}
	}
	if m.Script != "" {
		found.Add(path+".script", "only the scripted model has a script; write api: scripted for it")
	}
	if m.BaseURL != "" {
		report("base_url", endpointProblem(m.BaseURL))
	}
	if m.Credential != "" {
		report("credential", spec.CredentialFault(m.Credential))
	}
	if m.CredentialHeader != "" {
		report("credential_header", headerNameProblem(m.CredentialHeader))
	}
	m.validateCertificate(report)
	m.validateAuth(report)
	if m.FirstByteTimeout < 0 {
		report("first_byte_timeout", "must not be negative")
	}
	if m.IdleTimeout < 0 {
		report("idle_timeout", "must not be negative")
	}
	switch {
	case m.CacheTTL == 0:
	case m.CacheTTL != 5*time.Minute && m.CacheTTL != time.Hour:
		report("cache_ttl", "must be 5m or 1h")
	case m.CacheMarkers != nil && !*m.CacheMarkers:
		report("cache_ttl", "has no effect with cache_markers: false")
	}
	m.validateHeaders(path+".headers", found)
}

var awsRegion = lazyregexp.New(`^[a-z]+(-[a-z]+)+-\d+$`)

func (m Model) validateAuth(report func(field, problem string)) {
	switch {
	case m.Auth == "":
	case m.Auth != AuthAWS && m.Auth != AuthGoogle && m.Auth != AuthAzure:
		report("auth", "must be aws, google or azure; for an API key, use credential")
	case m.Credential != "":
		report("credential", "cannot be combined with auth; to read the cloud identity from a secret, use auth_credential")
	case m.BaseURL == "": // the default would send the cloud's credential to another company
		report("auth", "requires base_url, the address of the cloud's endpoint")
	}
	switch {
	case m.AuthCredential == "":
	case m.Auth == "":
		report("auth_credential", "requires auth")
	default:
		report("auth_credential", spec.CredentialFault(m.AuthCredential))
	}
	switch {
	case m.Region == "":
	case m.Auth != AuthAWS:
		report("region", "requires auth: aws; other endpoints have their region in base_url")
	case !awsRegion.MatchString(m.Region):
		report("region", "must be an AWS region such as us-east-1")
	}
}

func (m Model) validateCertificate(report func(field, problem string)) {
	switch {
	case m.ClientCertificate == "" && m.ClientKey != "":
		report("client_key", "requires client_certificate")
	case m.ClientCertificate == "":
	case strings.HasPrefix(strings.ToLower(m.BaseURL), "http:"):
		report("client_certificate", "requires an https base_url")
	default:
		report("client_certificate", spec.CredentialFault(m.ClientCertificate))
		if m.ClientKey != "" {
			report("client_key", spec.CredentialFault(m.ClientKey))
		}
	}
}

// validateHeaders never quotes a value, which may be a misplaced secret.
func (m Model) validateHeaders(path string, found *strictyaml.Problems) {
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		lower := strings.ToLower(name)
		problem := ""
		switch {
		case carriesKey(name), strings.EqualFold(name, m.CredentialHeader):
			problem = "carries a key, and the configuration holds no secrets; use credential and credential_header"
		case seen[lower]:
			problem = "is set twice; header names are case-insensitive"
		case !httpguts.ValidHeaderFieldValue(m.Headers[name]):
			problem = "has a control character in its value"
		}
		seen[lower] = true
		problem = cmp.Or(headerNameProblem(name), problem)
		if problem != "" {
			found.Add(strictyaml.Join(path, name), "header %.80q %s", name, problem)
		}
	}
}

// headerNameProblem returns why an endpoint cannot set a header, or "".
func headerNameProblem(name string) string {
	switch strings.ToLower(name) {
	case "host", "connection", "content-length", "content-type", "transfer-encoding", "accept-encoding":
		return "is reserved for the HTTP client"
	}
	if !httpguts.ValidHeaderFieldName(name) {
		return "is not a valid HTTP header name"
	}
	return ""
}

// carriesKey reports whether providers read an API key from a header or query parameter.
func carriesKey(name string) bool {
	return slices.Contains([]string{"authorization", "x-api-key", "x-goog-api-key", "api-key", "api_key", "key"}, strings.ToLower(name))
}

// endpointProblem returns why raw is not a valid endpoint URL, or "". The text follows the field's name in an
// error message.
func endpointProblem(raw string) string {
	lower := strings.ToLower(raw)
	if !strings.HasPrefix(lower, "https://") && !strings.HasPrefix(lower, "http://") {
		return "must begin with https:// or http://"
	}
	parsed, err := url.Parse(raw)
	switch {
	case err != nil:
		return "is not a URL"
	case parsed.Hostname() == "":
		return "has no host"
	case parsed.User != nil:
		return "must not contain a user name or password; name a credential instead"
	case strings.Contains(raw, "#"):
		return "must not have a fragment"
	case parsed.ForceQuery, strings.Contains(parsed.RawQuery, " "):
		return "must not have an empty query, or spaces in its query"
	case slices.ContainsFunc(slices.Collect(maps.Keys(parsed.Query())), carriesKey):
		return "must not have a key in its query; use credential and credential_header"
	case !egress.ValidEndpoint(raw):
		return "has an invalid host"
	default:
		return ""
	}
}
