package tracecontext

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
)

type requestKey struct{}

// WithRequest returns a context for starting the Run that serves an MCP client's request.
func WithRequest(ctx context.Context, request journal.MCPRequest) context.Context {
	return context.WithValue(ctx, requestKey{}, request)
}

// RequestOf returns the context's request, or the zero value.
func RequestOf(ctx context.Context) journal.MCPRequest {
	request, _ := ctx.Value(requestKey{}).(journal.MCPRequest)
	return request
}
