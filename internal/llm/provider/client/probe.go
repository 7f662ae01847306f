package client

import (
	"context"
	"errors"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// probeTokens is the lowest output limit that the Responses API accepts.
const probeTokens = 16

// shortSession returns a copy of s whose request has the given tools and only a short fixed text. The copy keeps the
// cache keys of the real request, so it gets the same learned adaptations.
func (s *session) shortSession(tools []model.Tool) *session {
	short := *s
	short.extras.Purpose = provider.Probe
	short.stopsAtOutput = false // the response is short, and its end has the usage
	short.request.System = ""
	short.request.Messages = []model.Message{{Role: model.RoleUser, Text: provider.ProbeText}}
	short.request.Tools = tools
	short.request.OutputSchema = nil
	short.request.OnReset = nil
	short.request.OnReasoning = nil
	short.reasoned = false
	// A thinking budget in extra_body must stay below the output limit.
	if !gjson.GetBytes(s.request.ExtraBody, "thinking").Exists() {
		short.request.MaxOutputTokens = probeTokens
	}
	return &short
}

// checkEndpoint sends a short test request, and returns nil if the endpoint accepts it. If the test is
// interrupted (see [isInterruption]), checkEndpoint returns that error. After any other failure it returns cause, the error
// of the real request.
//
// It is called before the client guesses at a change to a rejected request, such as omitting the images. If the
// endpoint were rejecting all requests for a moment, the guess would seem to help and would be remembered.
func (s *session) checkEndpoint(ctx context.Context, cause error) error {
	short := s.shortSession(nil)
	response, _, err := short.respond(ctx, nil)
	if err == nil {
		s.userRejected = short.userRejected
		s.extra = s.extra.Add(response.Usage)
		return nil
	}
	if isInterruption(ctx, err) {
		return err
	}
	return cause
}

// isInterruption reports whether the error of a test request matters more to the caller than that of the real request:
// the endpoint is unavailable, the provider has stopped the conversation, or ctx is done.
func isInterruption(ctx context.Context, err error) bool {
	_, outage := errors.AsType[*model.Unavailable](err)
	return outage || provider.IsStop(err) || ctx.Err() != nil
}

// cutProbe is the value of Response.Cut when [probeDecoder] has stopped a response. It shows the caller that the model
// produced output. The response's text cannot show that, because the text is empty if the output was reasoning or part
// of a tool call.
const cutProbe = "the response to a probe was cancelled at its first output"

// probeDecoder stops reading a response at the model's first output of any kind, which closes the connection. It is
// used for a probe, a request that only tests whether the endpoint accepts it.
type probeDecoder struct {
	Decoder
	stopped bool
}

// Take implements [endpoint.Answer].
func (d *probeDecoder) Take(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	over, failed = d.Decoder.Take(data, onText)
	d.stopped = failed == nil && !over && !d.Decoder.Finished() && d.ContentBytes() > 0
	return over || d.stopped, failed
}

// Finished implements [endpoint.Answer].
func (d *probeDecoder) Finished() bool { return d.stopped || d.Decoder.Finished() }

// Response implements [Decoder].
func (d *probeDecoder) Response() model.Response {
	response := d.Decoder.Response()
	if d.stopped {
		response.Cut = cutProbe
	}
	return response
}
