package telemetry

import (
	"context"
	"math"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/instrumentation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	oteltrace "go.opentelemetry.io/otel/trace"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/panics"
)

// exporterClient passes spans to the embedding program's exporter instead of a collector.
type exporterClient struct {
	exporter sdktrace.SpanExporter
	logger   *zap.Logger
}

// UploadTraces converts spans from OTLP to the SDK's form, and exports them.
func (c exporterClient) UploadTraces(ctx context.Context, batches []*trace.ResourceSpans) (err error) {
	// The SDK's span interface has an unexported method. A stub is its only public way to build a span with given IDs
	// and times, which spans that are derived from records need.
	var stubs tracetest.SpanStubs
	for _, batch := range batches {
		process := resource.NewSchemaless(decode(batch.GetResource().GetAttributes())...)
		for _, scoped := range batch.GetScopeSpans() {
			for _, span := range scoped.GetSpans() {
				stub := stubOf(span)
				stub.Resource = process
				stub.InstrumentationScope = instrumentation.Scope{Name: scoped.GetScope().GetName(), SchemaURL: scoped.GetSchemaUrl()}
				stubs = append(stubs, stub)
			}
		}
	}
	defer func() {
		if value := recover(); value != nil {
			panics.Log(c.logger, "the span exporter panicked", value)
			err = panics.Failure(value)
		}
	}()
	return c.exporter.ExportSpans(ctx, stubs.Snapshots())
}

func stubOf(span *trace.Span) tracetest.SpanStub {
	state, _ := oteltrace.ParseTraceState(span.GetTraceState()) // it was validated when the Run started
	stub := tracetest.SpanStub{
		Name:        span.GetName(),
		SpanContext: spanContext(span.GetTraceId(), span.GetSpanId()).WithTraceState(state),
		SpanKind:    oteltrace.SpanKind(span.GetKind()), // both enumerations have the same numbers
		StartTime:   timeOf(span.GetStartTimeUnixNano()),
		EndTime:     timeOf(span.GetEndTimeUnixNano()),
		Attributes:  decode(span.GetAttributes()),
	}
	if parent := spanContext(span.GetTraceId(), span.GetParentSpanId()); parent.IsValid() {
		stub.Parent = parent
	}
	if span.GetStatus().GetCode() == trace.Status_STATUS_CODE_ERROR {
		stub.Status = sdktrace.Status{Code: codes.Error, Description: span.GetStatus().GetMessage()}
	}
	for _, event := range span.GetEvents() {
		stub.Events = append(stub.Events, sdktrace.Event{
			Name:       event.GetName(),
			Time:       timeOf(event.GetTimeUnixNano()),
			Attributes: decode(event.GetAttributes()),
		})
	}
	for _, link := range span.GetLinks() {
		stub.Links = append(stub.Links, sdktrace.Link{SpanContext: spanContext(link.GetTraceId(), link.GetSpanId())})
	}
	return stub
}

func spanContext(traceID, spanID []byte) oteltrace.SpanContext {
	config := oteltrace.SpanContextConfig{TraceFlags: oteltrace.FlagsSampled}
	copy(config.TraceID[:], traceID)
	copy(config.SpanID[:], spanID)
	return oteltrace.NewSpanContext(config)
}

func timeOf(nanoseconds uint64) time.Time {
	return time.Unix(0, int64(min(nanoseconds, math.MaxInt64)))
}

// decode is the inverse of encode.
func decode(encoded []*common.KeyValue) []attribute.KeyValue {
	attributes := make([]attribute.KeyValue, len(encoded))
	for i, pair := range encoded {
		attributes[i] = attribute.KeyValue{Key: attribute.Key(pair.GetKey()), Value: decodeValue(pair.GetValue())}
	}
	return attributes
}

func decodeValue(encoded *common.AnyValue) attribute.Value {
	switch value := encoded.GetValue().(type) {
	case *common.AnyValue_IntValue:
		return attribute.Int64Value(value.IntValue)
	case *common.AnyValue_DoubleValue:
		return attribute.Float64Value(value.DoubleValue)
	case *common.AnyValue_BoolValue:
		return attribute.BoolValue(value.BoolValue)
	case *common.AnyValue_ArrayValue:
		var items []string
		for _, item := range value.ArrayValue.GetValues() {
			items = append(items, item.GetStringValue())
		}
		return attribute.StringSliceValue(items)
	default:
		return attribute.StringValue(encoded.GetStringValue())
	}
}
