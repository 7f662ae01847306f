// Package client runs a model request against a provider's API and adapts the request when
// the provider rejects it.
//
// Endpoints that share an API differ in what they accept, and neither their address nor a
// model's ID identifies them reliably. A [Client] therefore reads a rejection, changes the
// request and sends it again. It remembers a change only after the changed request has
// succeeded, and only for the same tenant, model and settings.
package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/endpoint"
)

// maxAdaptations limits how often a rejected request is changed and sent again. The limit is raised by one for
// each tool in the request.
const maxAdaptations = 16

// API is one wire format at one endpoint.
type API struct {
	// Name is part of the Origin of stored state and must not change.
	Name     string
	Endpoint *endpoint.Endpoint
	// Encode returns the request body without ExtraBody, and a constructor for the decoder
	// of each attempt.
	Encode func(Request) (Object, func() Decoder, error)
	// EncodeTool returns the definition of a tool. The client caches the result.
	EncodeTool func(model.Tool) Object
	// Rules are the adaptations that are specific to this API, in order of precedence.
	Rules []Rule
	// NativeCache specifies that cache markers are part of the API, and not a gateway's extension.
	NativeCache bool
}

// Decoder assembles one response.
type Decoder interface {
	endpoint.Answer
	// ContentBytes is provided by [Meter].
	ContentBytes() int
	// Response returns the finished response.
	Response() model.Response
}

// Request is a request that is ready to encode. It contains only the state, media, tools
// and settings that are to be sent.
type Request struct {
	model.Request
	// EncodedTools has one element for each of Tools.
	EncodedTools []EncodedTool
	Quirks       Quirk
	// Origin is the prefix of Part.Origin for state from this endpoint, API and model.
	Origin string
	// CacheControl is the value of each prompt cache marker, or nil to send none.
	CacheControl Object
}

// Client sends requests to one endpoint. It is safe for concurrent use.
type Client struct {
	primary, alternate   *API
	address              string
	images, cacheMarkers *bool
	cacheTTL             time.Duration
	logger               *zap.Logger
	fixes                fixCache
	tools                toolCache
}

// New returns a client of the primary API. It uses alternate, which may be nil, for
// requests with [AlternateAPI].
func New(options endpoint.Options, primary, alternate *API) *Client {
	address, _, _ := strings.Cut(options.BaseURL, "?")
	return &Client{
		primary: primary, alternate: alternate, address: strings.TrimSuffix(address, "/"),
		images: options.Images, cacheMarkers: options.CacheMarkers, cacheTTL: options.CacheTTL, logger: cmp.Or(options.Logger, zap.NewNop()),
	}
}

// Reach implements [model.Reacher].
func (c *Client) Reach(ctx context.Context) error { return c.primary.Endpoint.Reach(ctx) }

// Generate implements [model.Port].
func (c *Client) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	s := c.newSession(request, provider.KeyFrom(ctx) != nil)
	current, err := s.encode(s.firstPlan())
	if err != nil {
		return model.Response{}, err
	}
	var decoder Decoder
	call := &endpoint.Call{
		Begin:  func() endpoint.Answer { decoder = current.newDecoder(); return decoder },
		OnText: onText, OnReset: request.OnReset, Attempts: request.Attempts,
	}
	for remaining := maxAdaptations + len(request.Tools); ; remaining-- {
		if call.Body, call.Open = current.body.text, nil; len(current.body.splices) > 0 {
			call.Open, call.Length = current.body.open, current.body.length()
		}
		err := current.api.Endpoint.Send(ctx, call)
		if err == nil {
			s.remember(current.plan)
			return current.finish(decoder.Response()), nil
		}
		rejection, ok := errors.AsType[*provider.Rejection](err)
		if !ok || rejection.Class != provider.Invalid || remaining == 0 {
			return model.Response{}, err
		}
		if current = s.adapt(current, rejection); current == nil || !call.Reset() {
			return model.Response{}, err
		}
		c.logger.Warn("model endpoint rejected a request; retrying with a change", zap.String("tenant", request.Tenant),
			zap.String("model", request.Model), zap.String("change", current.plan.change))
	}
}

// adapt tries the remedies for a rejection in order, and returns the first resulting request whose body
// differs from the rejected one. It returns nil if there is none.
func (s *session) adapt(rejected *encoded, rejection *provider.Rejection) *encoded {
	for _, remedy := range s.retryPlans(rejected, rejection) {
		if next, err := s.encode(remedy); err == nil && !bytes.Equal(next.body.text, rejected.body.text) {
			return next
		}
	}
	return nil
}
