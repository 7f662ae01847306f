package telemetry

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/tidwall/gjson"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	oteltrace "go.opentelemetry.io/otel/trace"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/internal/llm/modelrouter"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// maxGaps limits the chunks that are timed per request.
const maxGaps = 1 << 16

// providerNames maps model endpoints to their gen_ai.provider.name.
type providerNames map[string]string

func (p providerNames) of(endpoint string) string { return cmp.Or(p[endpoint], endpoint, unknownName) }

// observedModel measures each request of a model port. The journal cannot be used for that,
// because it has no record of a request that failed.
type observedModel struct {
	model.Port
	telemetry *Telemetry
}

func (t *Telemetry) observeModel(connect psych.Model) psych.Model {
	if connect == nil {
		return nil
	}
	return func(out *egress.Egress, logger *zap.Logger) (model.Port, error) {
		port, err := connect(out, logger)
		if err != nil {
			return nil, err
		}
		return modelrouter.WithReacher(observedModel{port, t}, port), nil
	}
}

// NextPort implements [modelrouter.Wrapper].
func (o observedModel) NextPort(string) model.Port { return o.Port }

// Generate implements [model.Port].
func (o observedModel) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	call := &modelCall{request: request, provider: o.telemetry.providers.of(request.Endpoint), start: time.Now()}
	extras := provider.ExtrasOf(&request)
	extras.Observer = call
	provider.SetExtras(&request, extras)
	response, err := o.Port.Generate(ctx, request, onText)
	call.finish()
	call.request = provider.AsSent(request, response.Sent)
	call.response = response
	if err != nil {
		call.errorType = string(failure.KindModelError)
		if typed, ok := errors.AsType[failure.Failure](err); ok {
			call.errorType = string(typed.Kind())
		}
	}
	o.telemetry.standard.modelCall(call)
	if run, ok := tracecontext.RunFrom(ctx); ok && o.telemetry.traces.sampled(run) {
		o.telemetry.traces.modelCalled(run, call)
	}
	return response, err
}

// modelCall is one request to a model, including the port's retries.
type modelCall struct {
	request                           model.Request
	response                          model.Response
	provider, errorType               string
	start, firstChunk, lastChunk, end time.Time
	// url, responseID and responseModel are empty for a custom port.
	url, responseID, responseModel string
	chunks                         int
	// gaps holds the times between chunks until the request finishes, because their metric labels depend on
	// its outcome.
	gaps []time.Duration
	// mu guards the observer's methods until end is set. A custom port may call several built-in clients at the same time,
	// and may return before all have finished.
	mu sync.Mutex
}

// finish sets the call's end. The observer's methods then change nothing.
func (c *modelCall) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end = time.Now()
}

// Sending implements [provider.Observer].
func (c *modelCall) Sending(url string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.end.IsZero() {
		return
	}
	c.url = url
	c.chunks = 0
	c.responseID = ""
	c.responseModel = ""
}

// Chunk implements [provider.Observer].
func (c *modelCall) Chunk(data []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.end.IsZero() {
		return
	}
	now := time.Now()
	c.chunks++
	if c.chunks == 1 {
		c.firstChunk = now
	} else if len(c.gaps) < maxGaps {
		c.gaps = append(c.gaps, now.Sub(c.lastChunk))
	}
	c.lastChunk = now
	// Look for the ID and the model in the first two chunks, because Azure's first chunk has only content
	// filter results.
	if c.chunks > 2 {
		return
	}
	for _, prefix := range []string{"", "message.", "response."} {
		c.responseID = cmp.Or(c.responseID, gjson.GetBytes(data, prefix+"id").Str)
		c.responseModel = cmp.Or(c.responseModel, gjson.GetBytes(data, prefix+"model").Str)
	}
}

func (c *modelCall) span(run tracecontext.Run) *trace.Span {
	var id oteltrace.SpanID
	_, _ = rand.Read(id[:]) // it never fails
	span := newSpan(run, id, "chat "+c.request.Model, trace.Span_SPAN_KIND_CLIENT, c.start, c.end)
	annotate(span, semconv.GenAIOperationNameChat, semconv.GenAIProviderNameKey.String(c.provider), semconv.GenAIRequestStream(true),
		semconv.GenAIResponseID(c.responseID), semconv.GenAIResponseModel(c.responseModel),
		attribute.String("psych.model.endpoint", cmp.Or(c.request.Endpoint, "default")))
	annotate(span, requestAttributes(c.request)...)
	annotate(span, serverAttributes(c.url)...)
	annotate(span, usageAttributes(c.response.Usage)...)
	if c.chunks > 0 {
		annotate(span, semconv.GenAIResponseTimeToFirstChunk(c.firstChunk.Sub(c.start).Seconds()))
	}
	if c.errorType == "" {
		annotate(span, semconv.GenAIResponseFinishReasons(finishReason(c.response)))
	}
	setError(span, c.errorType)
	return span
}

// finishReason returns the value of gen_ai.response.finish_reasons.
func finishReason(response model.Response) string {
	switch {
	case response.Cut == provider.CutLength, response.Cut == provider.CutWindow:
		return "length"
	case response.Refusal != "":
		return "content_filter"
	case response.Cut != "":
		return "error"
	case len(response.ToolCalls) > 0:
		return "tool_calls"
	}
	return "stop"
}
