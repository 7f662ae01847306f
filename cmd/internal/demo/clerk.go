package demo

import (
	"context"
	"strings"

	"github.com/psych-systems/psych-go/model"
)

// clerkModel stands in for a model in the demo's scenes. It looks up or refunds the order in the user's message. It
// decides only from the tools' results, as the Spec's instructions require of a real model.
type clerkModel struct{}

// Generate implements [model.Port].
func (clerkModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	input, results := lastExchange(request.Messages)
	arguments := `{"order":` + orderNumber.FindString(input) + `}`
	var last model.Message
	if len(results) > 0 {
		last = results[len(results)-1]
	}
	switch {
	case last.Failed: // a lookup is safe to repeat, and shows whether a refund went through
		return callTool("", findTool, arguments), nil
	case strings.Contains(input, "refund") && !strings.Contains(textOf(last), "refunded"):
		return callTool("", refundTool, arguments), nil
	case len(results) == 0:
		return callTool("", findTool, arguments), nil
	default:
		return model.Response{Text: textOf(last)}, nil
	}
}
