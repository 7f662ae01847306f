package telemetry

import (
	"errors"
	"reflect"
	"time"

	"go.uber.org/zap"
)

// isCollectorWarning reports whether the error of an export means that the collector has accepted every span. OTLP lets a
// collector send a warning as a "partial success" that rejects no span, and OpenTelemetry's clients return that as an error.
// See https://opentelemetry.io/docs/specs/otlp/#partial-success-1.
//
// The error's type is internal to each of those clients, so its field is read by reflection.
func isCollectorWarning(err error) bool {
	if err == nil {
		return false
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		causes := joined.Unwrap()
		return len(causes) == 1 && isCollectorWarning(causes[0])
	}
	if value := reflect.ValueOf(err); value.Kind() == reflect.Struct && value.Type().Name() == "PartialSuccess" {
		rejected := value.FieldByName("RejectedItems")
		return rejected.CanInt() && rejected.Int() == 0
	}
	return isCollectorWarning(errors.Unwrap(err))
}

// logCollectorWarning logs a collector's warning, unless one was logged within the last warningInterval.
func (t *traces) logCollectorWarning(warning error) {
	if time.Since(t.collectorWarned) < warningInterval {
		return
	}
	t.Logger.Warn("the trace collector accepted all spans, but sent a warning", zap.Error(warning))
	t.collectorWarned = time.Now()
}
