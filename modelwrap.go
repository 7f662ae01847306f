package psych

import (
	"context"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/base/charset"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

// Wrap returns a model that passes each request to generate, which has the contract of [model.Port.Generate] and usually calls
// next. Changing the request's messages does not affect the Run's records. [Runtime.Checks] still reaches m's endpoint.
func (m Model) Wrap(
	generate func(ctx context.Context, request model.Request, onText func(string), next model.Port) (model.Response, error),
) Model {
	return func(out *egress.Egress, logger *zap.Logger) (model.Port, error) {
		next, err := m(out, logger)
		if err != nil {
			return nil, err
		}
		wrapper := portFunc(func(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
			return generate(ctx, request, onText, next)
		})
		if reacher, ok := next.(model.Reacher); ok {
			return reachingPort{wrapper, reacher}, nil
		}
		return wrapper, nil
	}
}

type portFunc func(ctx context.Context, request model.Request, onText func(string)) (model.Response, error)

// Generate implements [model.Port].
func (f portFunc) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	return f(ctx, request, onText)
}

type reachingPort struct {
	model.Port
	model.Reacher
}

// MapText returns a copy of a request in which change has been applied to the system prompt and to each text of the conversation:
// messages, tool results, the JSON arguments of calls, the names of files, and the contents of text and Office files. It may get
// the same text several times.
//
// Images, PDFs, the tools' definitions and the provider's own reasoning stay as they are.
func MapText(request model.Request, change func(text string) string) model.Request {
	apply := func(text *string) {
		if *text != "" {
			*text = change(*text)
		}
	}
	extras := provider.ExtrasOf(&request)
	isSplit := extras.System.Whole == request.System
	apply(&request.System)
	if isSplit && extras.System.Whole != request.System { // a built-in client sends the parts, which it caches and ranks separately
		extras.System.Whole = request.System
		apply(&extras.System.Parts.Stable)
		apply(&extras.System.Parts.Caller)
		provider.SetExtras(&request, extras)
	}
	request.Messages = content.CloneMessages(request.Messages)
	for i := range request.Messages {
		message := &request.Messages[i]
		apply(&message.Text)
		for j := range message.ToolCalls {
			apply(&message.ToolCalls[j].Arguments)
		}
		for j := range message.Parts {
			part := &message.Parts[j]
			apply(&part.Text)
			if part.Type == model.PartFile || part.Type == model.PartImage {
				apply(&part.Name)
				mapFileText(part, change)
			}
		}
	}
	return request
}

// mapFileText applies change to the contents of a text file. The Run has already converted Office files to text files.
func mapFileText(part *model.Part, change func(string) string) {
	text, isText := content.Decode(part.MediaType, part.Data)
	if !isText {
		return
	}
	changed := change(string(text))
	if changed == string(text) {
		return
	}
	part.Data = []byte(changed)
	part.MediaType = content.WithCharset(part.MediaType, charset.UTF8)
	part.Digest = ""
}
