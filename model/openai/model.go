package openai

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/endpoint"
)

// Options configures the endpoint. BaseURL is the URL without /chat/completions or
// /responses, such as https://api.openai.com/v1.
type Options = endpoint.Options

// Model is one endpoint. It is safe for concurrent use.
type Model struct {
	client *client.Client
}

var (
	chatDialect = endpoint.Dialect{Path: "/chat/completions", Credential: "Authorization", Scheme: "Bearer "}
	// A Responses stream starts immediately and is then silent while the model reasons.
	responsesDialect = endpoint.Dialect{Path: "/responses", Credential: "Authorization", Scheme: "Bearer ", Idle: 5 * time.Minute}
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
	chat := &client.API{Name: "chat", Endpoint: target, Encode: encodeChat, EncodeTool: chatTool, Rules: chatRules, OtherFileForm: true}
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

func responsesAPI(options Options) (*client.API, error) {
	encode := encodeResponses
	if base, deployment := azureResponses(options.BaseURL); deployment != "" {
		options.BaseURL = base
		encode = func(r client.Request) (client.Object, func() client.Decoder, error) {
			r.Model = deployment
			return encodeResponses(r)
		}
	}
	target, err := endpoint.New(options, responsesDialect)
	if err != nil {
		return nil, err
	}
	return &client.API{Name: "responses", Endpoint: target, Encode: encode, EncodeTool: responsesTool, Rules: responsesRules}, nil
}

// Generate implements [model.Port].
func (m *Model) Generate(ctx context.Context, request model.Request, onText func(piece string)) (model.Response, error) {
	return m.client.Generate(ctx, request, onText)
}

// Reach implements [model.Reacher].
func (m *Model) Reach(ctx context.Context) error { return m.client.Reach(ctx) }
