package openai

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// Options configures the endpoint. BaseURL is the URL without /chat/completions or
// /responses, such as https://api.openai.com/v1.
type Options = endpoint.Options

// Model is a client of one OpenAI-compatible endpoint, and can call any model that it serves. It is safe for concurrent
// use.
type Model struct {
	client *client.Client
}

var (
	chatDialect = endpoint.Dialect{Path: "/chat/completions", Credential: "Authorization", Scheme: "Bearer "}
	// A Responses stream starts immediately, and is then silent while the model reasons. Its idle timeout is therefore
	// longer.
	responsesDialect = endpoint.Dialect{
		Path:       "/responses",
		Credential: "Authorization",
		Scheme:     "Bearer ",
		Idle:       5 * time.Minute,
	}
)

var (
	_ model.Port    = (*Model)(nil)
	_ model.Reacher = (*Model)(nil)
)

// New returns a client of the chat completions API. It switches to the Responses API for a
// model that requires it. New opens no connection, and fails with failure.SpecInvalid if
// the options are invalid.
func New(options Options) (*Model, error) {
	responses, err := responsesAPI(options)
	if err != nil {
		return nil, err
	}
	target, err := endpoint.New(options, chatDialect)
	if err != nil {
		return nil, err
	}
	encode := encodeChat
	if googleURL.MatchString(options.BaseURL) {
		encode = encodeGoogleChat
	}
	chat := &client.API{
		Name:            "chat",
		Endpoint:        target,
		Encode:          encode,
		EncodeTool:      chatTool,
		EncodeShortTool: shortChatTool,
		Rules:           chatRules,
		UserField:       "user",
		OtherFileForm:   true,
		NoErrorFlag:     true,

		DeclaresLaterTool: cachesUpToMarker,
	}
	return &Model{client.New(options, chat, responses)}, nil
}

// NewResponses is like [New], but uses the Responses API for every model.
func NewResponses(options Options) (*Model, error) {
	responses, err := responsesAPI(options)
	if err != nil {
		return nil, err
	}
	return &Model{client.New(options, responses, nil)}, nil
}

// responsesAPI describes the Responses API of an endpoint. For an Azure deployment, the URL and the model ID differ from
// those of its chat API; see [azureResponses].
func responsesAPI(options Options) (*client.API, error) {
	base, deployment := azureResponses(options.BaseURL)
	if deployment != "" {
		options.BaseURL = base
	}
	encode := func(r client.Request) (client.Object, func() client.Decoder, error) {
		return encodeResponses(r, deployment)
	}
	target, err := endpoint.New(options, responsesDialect)
	if err != nil {
		return nil, err
	}
	return &client.API{
		Name:            "responses",
		Endpoint:        target,
		Encode:          encode,
		EncodeTool:      responsesTool,
		EncodeShortTool: shortResponsesTool,
		Rules:           responsesRules,
		UserField:       "safety_identifier",
		NoErrorFlag:     true,

		DeclaresLaterTool: cachesUpToMarker,
	}, nil
}

// Generate implements [model.Port].
func (m *Model) Generate(ctx context.Context, request model.Request, onText func(piece string)) (model.Response, error) {
	return m.client.Generate(ctx, request, onText)
}

// Reach implements [model.Reacher].
func (m *Model) Reach(ctx context.Context) error { return m.client.Reach(ctx) }

// firstResponsesVersion is the first of Azure's dated API versions that has the Responses API. Only previews have it.
const firstResponsesVersion = "2025-03-01-preview"

// azureDeployment matches the URL of an Azure deployment, without its query. The first group is the URL up to and
// including /openai, and the second is the deployment's name.
var azureDeployment = lazyregexp.New(`^(.+/openai)/deployments/([^/#]+)/?$`)

// azureResponses returns the base URL of the Responses API for an Azure deployment, and the deployment's name. That
// API has no route under a deployment, and takes the name as the model ID. For other URLs, the name is "".
//
//	/openai/deployments/NAME?api-version=2025-04-01-preview  becomes  /openai?api-version=2025-04-01-preview
//	/openai/deployments/NAME?api-version=2024-10-21          becomes  /openai/v1
func azureResponses(baseURL string) (base, deployment string) {
	address, query, _ := strings.Cut(baseURL, "?")
	match := azureDeployment.FindStringSubmatch(address)
	if match == nil {
		return "", ""
	}
	base = match[1]
	deployment, _ = url.PathUnescape(match[2]) // "" if it is invalid, which endpoint.New reports
	values, _ := url.ParseQuery(query)         // a malformed pair is not the version
	version := values.Get("api-version")
	versionHasResponses := version >= firstResponsesVersion && strings.HasSuffix(version, "-preview")
	if !versionHasResponses {
		base += "/v1"
		isVersion := func(pair string) bool { return strings.HasPrefix(pair, "api-version=") }
		query = strings.Join(slices.DeleteFunc(strings.Split(query, "&"), isVersion), "&")
	}
	if query != "" {
		base += "?" + query
	}
	return base, deployment
}
