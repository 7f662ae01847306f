package client

import (
	"bytes"
	"errors"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/base/lazyregexp"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

const (
	cutByFilter = "the response was cut off by the endpoint's content filter"
	// Gemini often withholds all of a response that recites a source. That filter has not objected to the request.
	cutForRecitation = cutByFilter + " for reciting a source"
)

// isRefusal reports whether err is a content filter's decision in the form of an error, such as Azure's status
// 400 with the code content_filter.
func isRefusal(err error) bool {
	rejection, ok := errors.AsType[*provider.Rejection](err)
	return ok && rejection.Class == provider.Refused
}

// isBlocked reports whether err is a content filter's decision with an HTTP error status. A filter that stops a response
// which has already started reports that within the stream instead.
func isBlocked(err error) bool {
	rejection, ok := errors.AsType[*provider.Rejection](err)
	return ok && rejection.Class == provider.Refused && rejection.HasStatus()
}

// isGuardrailError reports whether err is the error into which LiteLLM turns a guardrail's intervention.
func isGuardrailError(err error) bool {
	rejection, ok := errors.AsType[*provider.Rejection](err)
	return ok && strings.Contains(strings.ToLower(rejection.Message), "violated guardrail policy")
}

// isFilteredWithoutOutput reports whether a response ended with a content filter's finish reason before any text or call.
// The cause is then probably in the request. LiteLLM reports Claude's refusals in this way.
func isFilteredWithoutOutput(response *model.Response) bool {
	return response.Cut == cutByFilter && response.Text == "" && len(response.ToolCalls) == 0
}

// dropRefusedCalls removes the tool calls of a refused response, so that none is made. The parts go with them, because
// providers reject reasoning whose call is missing.
func dropRefusedCalls(response *model.Response) {
	if response.Refusal != "" && len(response.ToolCalls) > 0 {
		response.ToolCalls = nil
		response.Parts = nil
	}
}

// guardrailDecoder adds the decisions of Amazon Bedrock Guardrails to the decoder of any API. Bedrock replaces blocked
// content with a fixed message and a normal finish reason, so it looks like an answer. The only sign is an extra member in
// one of the events, which this decoder turns into a refusal.
type guardrailDecoder struct {
	Decoder
	intervened bool
	// masked is set if the guardrail has anonymized personal data, and blocked if it has blocked content. Both come
	// from the guardrail's trace, which Bedrock sends only if the request enables it.
	masked, blocked bool
	// over reports that the stream's last event has arrived.
	over bool
}

var (
	maskAction  = lazyregexp.New(`"action"\s*:\s*"ANONYMIZED"`)
	blockAction = lazyregexp.New(`"action"\s*:\s*"BLOCKED"`)
)

// Take implements [endpoint.Answer].
func (d *guardrailDecoder) Take(data []byte, onText func(string)) (over bool, failed *endpoint.Fault) {
	// This looks for "amazon-bedrock-" in every chunk. It omits "ama" because bytes.Contains is several times faster if
	// the first byte is rare.
	if bytes.Contains(data, []byte("zon-bedrock-")) {
		event := gjson.ParseBytes(data)
		for _, object := range []gjson.Result{event, event.Get("message"), event.Get("response")} {
			trace := object.Get("amazon-bedrock-trace").Raw
			d.intervened = d.intervened || object.Get("amazon-bedrock-guardrailAction").Str == "INTERVENED"
			d.masked = d.masked || maskAction.MatchString(trace)
			d.blocked = d.blocked || blockAction.MatchString(trace)
		}
	}
	over, failed = d.Decoder.Take(data, onText)
	d.over = over && failed == nil
	return over, failed
}

// refused reports whether the guardrail's action counts as a refusal. Every intervention does, unless the trace shows
// that the guardrail only masked personal data.
func (d *guardrailDecoder) refused() bool { return d.intervened && (d.blocked || !d.masked) }

// GuardrailIntervened implements [Decoder].
func (d *guardrailDecoder) GuardrailIntervened() bool {
	return d.intervened || d.Decoder.GuardrailIntervened()
}

// Finished implements [endpoint.Answer]. A blocked response needs no finish reason.
func (d *guardrailDecoder) Finished() bool { return d.Decoder.Finished() || (d.over && d.refused()) }

// Response implements [Decoder].
func (d *guardrailDecoder) Response() model.Response {
	response := d.Decoder.Response()
	if d.refused() {
		response.Refusal = "an Amazon Bedrock guardrail intervened"
	}
	return response
}
