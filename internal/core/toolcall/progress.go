package toolcall

import (
	"context"

	"github.com/psych-systems/psych-go/messages"
)

// Reporter receives the progress of one call. It must not block.
type Reporter func(*messages.CallProgress)

type reporterKey struct{}

// WithReporter returns a context for a call whose progress goes to report.
func WithReporter(ctx context.Context, report Reporter) context.Context {
	return context.WithValue(ctx, reporterKey{}, report)
}

// ReporterOf returns the context's Reporter, or nil.
func ReporterOf(ctx context.Context) Reporter {
	report, _ := ctx.Value(reporterKey{}).(Reporter)
	return report
}
