// Package tracecontext validates W3C trace contexts and derives the trace and span IDs of a Run.
package tracecontext

import (
	"context"
	"os"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// maxState is the length of tracestate that W3C Trace Context requires a service to propagate.
const maxState = 512

// Parse returns the span context in a traceparent and tracestate. If traceparent is invalid, so is the result.
// An invalid or oversized tracestate is dropped.
func Parse(traceparent, tracestate string) trace.SpanContext {
	if traceparent == "" {
		return trace.SpanContext{}
	}
	if len(tracestate) > maxState {
		tracestate = ""
	}
	carrier := propagation.MapCarrier{"traceparent": traceparent, "tracestate": tracestate}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
}

// Format is the inverse of [Parse]. It returns empty strings for an invalid span context.
func Format(span trace.SpanContext) (traceparent, tracestate string) {
	if !span.IsValid() {
		return "", ""
	}
	return "00-" + span.TraceID().String() + "-" + span.SpanID().String() + "-" + span.TraceFlags().String(), span.TraceState().String()
}

// Caller returns a caller's trace context in canonical form: the given one if it is valid,
// otherwise that of the span in ctx.
func Caller(ctx context.Context, traceparent, tracestate string) (string, string) {
	if span := Parse(traceparent, tracestate); span.IsValid() {
		return Format(span)
	}
	return Format(trace.SpanContextFromContext(ctx))
}

// FromEnvironment returns a context with the span in the TRACEPARENT and TRACESTATE variables.
func FromEnvironment(ctx context.Context) context.Context {
	return trace.ContextWithRemoteSpanContext(ctx, Parse(os.Getenv("TRACEPARENT"), os.Getenv("TRACESTATE")))
}
