package telemetry

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	oteltrace "go.opentelemetry.io/otel/trace"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// newSpan returns a child of a Run's span.
func newSpan(run tracecontext.Run, id oteltrace.SpanID, name string, kind trace.Span_SpanKind, start, end time.Time) *trace.Span {
	traceID := run.TraceID()
	parent := run.SpanID()
	span := &trace.Span{
		TraceId:           traceID[:],
		SpanId:            id[:],
		ParentSpanId:      parent[:],
		TraceState:        run.Started.TraceState,
		Name:              name,
		Kind:              kind,
		StartTimeUnixNano: nanos(start),
		EndTimeUnixNano:   nanos(end),
	}
	annotate(span, attribute.String("psych.run.id", run.ID))
	if run.Started.Client == "" {
		annotate(span, semconv.GenAIConversationID(cmp.Or(run.Started.Conversation, run.ID)))
	}
	return span
}

func nanos(at time.Time) uint64 { return uint64(max(at.UnixNano(), 0)) }

func annotate(span *trace.Span, attributes ...attribute.KeyValue) {
	span.Attributes = append(span.Attributes, encode(attributes...)...)
}

// encode converts attributes to OTLP. It omits empty strings.
func encode(attributes ...attribute.KeyValue) (encoded []*common.KeyValue) {
	for _, pair := range attributes {
		if value := pair.Value.AsInterface(); value != "" {
			encoded = append(encoded, &common.KeyValue{Key: string(pair.Key), Value: encodeValue(value)})
		}
	}
	return encoded
}

func encodeValue(value any) *common.AnyValue {
	encoded := &common.AnyValue{}
	switch value := value.(type) {
	case string:
		// One invalid string would make protobuf reject the whole batch.
		encoded.Value = &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(value, "\uFFFD")}
	case int64:
		encoded.Value = &common.AnyValue_IntValue{IntValue: value}
	case float64:
		encoded.Value = &common.AnyValue_DoubleValue{DoubleValue: value}
	case bool:
		encoded.Value = &common.AnyValue_BoolValue{BoolValue: value}
	case []string:
		list := &common.ArrayValue{}
		for _, item := range value {
			list.Values = append(list.Values, encodeValue(item))
		}
		encoded.Value = &common.AnyValue_ArrayValue{ArrayValue: list}
	}
	return encoded
}

// errorType returns the error.type of a recorded error, or "" for nil. The message is never
// exported, because it may contain a tenant's data.
func errorType(recorded *journal.Error) string {
	switch {
	case recorded == nil:
		return ""
	case recorded.Kind == failure.KindMcpToolError:
		return "tool_error"
	default:
		return string(failure.KindOf(recorded.Err()))
	}
}

// setError marks a span as failed, unless kind is empty.
func setError(span *trace.Span, kind string) {
	if kind != "" {
		annotate(span, semconv.ErrorTypeKey.String(kind))
		span.Status = &trace.Status{Code: trace.Status_STATUS_CODE_ERROR}
	}
}

// inputTokens returns the number of input tokens, or nil if the provider reported none. It includes cached
// tokens, as the OpenTelemetry conventions require.
func inputTokens(usage model.Usage) *int64 {
	return model.Usage{Input: usage.Input}.Add(model.Usage{Input: usage.CacheRead}).Add(model.Usage{Input: usage.CacheWrite}).Input
}

// usageAttributes omits the counts that the provider did not report.
func usageAttributes(usage model.Usage) (attributes []attribute.KeyValue) {
	add := func(key attribute.Key, count *int64) {
		if count != nil {
			attributes = append(attributes, key.Int64(*count))
		}
	}
	add(semconv.GenAIUsageInputTokensKey, inputTokens(usage))
	add(semconv.GenAIUsageCacheReadInputTokensKey, usage.CacheRead)
	add(semconv.GenAIUsageCacheCreationInputTokensKey, usage.CacheWrite)
	add(semconv.GenAIUsageOutputTokensKey, usage.Output)
	add(semconv.GenAIUsageReasoningOutputTokensKey, usage.Reasoning)
	return attributes
}

// requestAttributes describes a model request's settings.
func requestAttributes(request model.Request) []attribute.KeyValue {
	attributes := []attribute.KeyValue{semconv.GenAIRequestModel(request.Model)}
	if request.Temperature != nil {
		attributes = append(attributes, semconv.GenAIRequestTemperature(*request.Temperature))
	}
	if request.TopP != nil {
		attributes = append(attributes, semconv.GenAIRequestTopP(*request.TopP))
	}
	if request.MaxOutputTokens > 0 {
		attributes = append(attributes, semconv.GenAIRequestMaxTokens(request.MaxOutputTokens))
	}
	if len(request.OutputSchema) > 0 {
		attributes = append(attributes, semconv.GenAIOutputTypeJSON)
	}
	if seed := gjson.GetBytes(request.ExtraBody, "seed"); seed.Type == gjson.Number {
		attributes = append(attributes, semconv.GenAIRequestSeedKey.Int64(seed.Int()))
	}
	return attributes
}

// serverAttributes returns the host and port of a URL. Its path and query may contain secrets.
func serverAttributes(address string) []attribute.KeyValue {
	parsed, err := url.Parse(address)
	if err != nil || parsed.Host == "" {
		return nil
	}
	port, err := strconv.Atoi(parsed.Port())
	if err != nil {
		port = map[string]int{"http": 80, "https": 443}[parsed.Scheme]
	}
	return []attribute.KeyValue{semconv.ServerAddress(parsed.Hostname()), semconv.ServerPort(port)}
}
