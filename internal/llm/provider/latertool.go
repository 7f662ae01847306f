package provider

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/model"
)

type laterTool struct {
	offered []model.Tool
	later   model.Tool
}

type laterToolKey struct{}

// WithLaterTool returns a context in which a later request of the conversation may append the tool later to those in
// offered. Adding a tool invalidates a provider's whole prompt cache, so a built-in client may declare it from the start.
// The tool travels in the context, because a program's own port may stand between the Run and the client.
func WithLaterTool(ctx context.Context, offered []model.Tool, later model.Tool) context.Context {
	return context.WithValue(ctx, laterToolKey{}, laterTool{offered, later})
}

// LaterTool returns the tool of [WithLaterTool] for a request with the given tools. It returns false if they include that
// tool already. It also does so if they are not the offered ones, as when a program's port sends a request of its own.
func LaterTool(ctx context.Context, tools []model.Tool) (model.Tool, bool) {
	found, ok := ctx.Value(laterToolKey{}).(laterTool)
	if !ok {
		return model.Tool{}, false
	}
	areOffered := slices.EqualFunc(tools, found.offered, func(a, b model.Tool) bool { return a.Name == b.Name })
	isIncluded := slices.ContainsFunc(tools, func(tool model.Tool) bool { return tool.Name == found.later.Name })
	return found.later, areOffered && !isIncluded
}
