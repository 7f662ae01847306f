package anthropic

import (
	"context"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// Options configures the endpoint. BaseURL is the URL without /v1/messages, such as
// https://api.anthropic.com.
type Options = endpoint.Options

// Model is a client of one endpoint of the Messages API, and can call any model that it serves. It is safe for
// concurrent use.
type Model struct {
	client *client.Client
}

// dialect holds the path and headers of the Messages API. Its version has not changed since 2023.
var dialect = endpoint.Dialect{
	Path:       "/v1/messages",
	Header:     map[string]string{"Anthropic-Version": "2023-06-01"},
	Credential: "X-Api-Key",
}

var (
	_ model.Port    = (*Model)(nil)
	_ model.Reacher = (*Model)(nil)
)

// New returns a client of the Messages API. It opens no connection, and fails with
// failure.SpecInvalid if the options are invalid.
func New(options Options) (*Model, error) {
	target, err := endpoint.New(options, dialect)
	if err != nil {
		return nil, err
	}
	api := &client.API{
		Name:        "messages",
		Endpoint:    target,
		Encode:      encode,
		Header:      header,
		EncodeTool:  encodeTool,
		Rules:       rules,
		Guesses:     guesses,
		Effort:      sentEffort,
		UserField:   "metadata.user_id",
		NativeCache: true,

		DeclaresLaterTool: client.IsClaude,
	}
	return &Model{client.New(options, api, nil)}, nil
}

// Generate implements [model.Port].
func (m *Model) Generate(ctx context.Context, request model.Request, onText func(piece string)) (model.Response, error) {
	return m.client.Generate(ctx, request, onText)
}

// Reach implements [model.Reacher].
func (m *Model) Reach(ctx context.Context) error { return m.client.Reach(ctx) }
