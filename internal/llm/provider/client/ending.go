package client

import (
	"cmp"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider"
)

// StreamError returns the fault for a JSON error that the endpoint has sent inside a response with status 200, such as
// an error event in a stream.
func StreamError(document []byte) *endpoint.Fault {
	return fault("reported an error in its response", provider.ParseRejection(0, document))
}

// Unreadable returns the fault for an event that cannot be decoded.
func Unreadable() *endpoint.Fault {
	return &endpoint.Fault{Predicate: "sent a response event that cannot be read", Passing: true}
}

func fault(predicate string, rejection *provider.Rejection) *endpoint.Fault {
	return &endpoint.Fault{
		Predicate: predicate,
		Said:      rejection.Message,
		Cause:     rejection,
		Passing:   rejection.Retryable(),
		After:     rejection.RetryAfter,
	}
}

// Ending records how a response ended.
type Ending struct {
	// Resettable is set if the caller can discard the text that it has already received. A response that overflows the
	// context window then becomes an error, instead of a truncated response.
	Resettable bool
	// Done specifies that the provider has ended the response.
	Done bool
	// Cut is the reason why the response was truncated, or "" if it is complete.
	Cut string
	// Refusal is the reason why the model or a filter declined the request, or "".
	Refusal string
	paused  bool
	// endedTurn specifies that the finish reason was end_turn, and declined that it was refusal.
	endedTurn, declined bool
	// byGuardrail specifies that the finish reason names a guardrail.
	byGuardrail bool
}

// maxRefusalRunes limits the provider's text in the reason for a refusal.
const maxRefusalRunes = 500

// Refuse records the provider's explanation of a refusal. It ignores a blank one.
func (e *Ending) Refuse(explanation string) {
	e.Refusal = cmp.Or(truncate.Line(explanation, maxRefusalRunes), e.Refusal)
}

// Paused reports whether the endpoint has interrupted the response with the finish reason pause_turn. It will continue
// the response if the next request includes the content so far.
func (e *Ending) Paused() bool { return e.paused }

// EndedTurn reports whether the finish reason was end_turn, with which Anthropic's API says that the model chose to stop.
func (e *Ending) EndedTurn() bool { return e.endedTurn }

// Declined reports whether the finish reason was refusal. Claude usually refuses every later request of the conversation
// too, until the cause is removed from it.
func (e *Ending) Declined() bool { return e.declined }

// GuardrailIntervened reports whether the finish reason is that of Amazon Bedrock Guardrails or Google's Model Armor.
func (e *Ending) GuardrailIntervened() bool { return e.byGuardrail }

// Finished implements [endpoint.Answer].
func (e *Ending) Finished() bool { return e.Done }

// End records a finish reason. It accepts the reasons of every API, because gateways pass them on
// untranslated. It returns a fault if the response must be discarded. An unknown reason counts as success,
// because servers have many names for success.
func (e *Ending) End(reason string) *endpoint.Fault {
	discard := func(class provider.Class) *endpoint.Fault {
		e.Done = false
		return fault(endpoint.BrokeOff, &provider.Rejection{Class: class, Message: "finish reason " + reason})
	}
	// Gemini appends details, as in "content_filter: RECITATION".
	name, _, _ := strings.Cut(strings.ToLower(reason), ":")
	switch name {
	case "":
		return nil
	case "error", "network_error", "server_error", "insufficient_system_resource", "abort", "aborted", "cancelled", "timeout", "overloaded":
		return discard(provider.Transient)
	case "malformed_function_call", "function_call_filter", "unexpected_tool_call", "malformed_tool_use", "malformed_model_output", "repetition",
		"schema_enforcement_failed":
		return discard(provider.Malformed)
	case "model_context_window_exceeded", "model_length", "error_limit":
		if e.Resettable {
			return discard(provider.Overflow)
		}
		e.Cut = provider.CutWindow
	case "length", "max_tokens", "max_output_tokens", "token_limit":
		e.Cut = provider.CutLength
	case "content_filter", "content_filtered", "safety", "recitation", "blocklist", "prohibited_content", "spii", "sensitive",
		"guardrail_intervened", "error_toxic", "model_armor", "jailbreak", "image_safety", "image_prohibited_content", "image_recitation":
		e.Cut = cutByFilter
		e.byGuardrail = name == "guardrail_intervened" || name == "model_armor"
		if strings.Contains(strings.ToLower(reason), "recitation") {
			e.Cut = cutForRecitation
		}
		e.Refusal = cmp.Or(e.Refusal, "the endpoint's content filter stopped the response ("+truncate.Line(reason, maxRefusalRunes)+")")
	case "refusal":
		e.Cut = "the response was cut off because the model refuses to continue"
		e.Refusal = cmp.Or(e.Refusal, "the model declined to respond")
		e.declined = true
	case "end_turn":
		e.endedTurn = true
	case "pause_turn":
		e.Cut = "the response was cut off because the endpoint paused it too often"
		e.paused = true
	}
	e.Done = true
	return nil
}
