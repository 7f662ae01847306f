package modelcall

import (
	"context"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// finishWithoutFallback finishes a step in which a guardrail has intervened. entry and err are the result of the model
// behind that guardrail. The Spec's other models may have no guardrail, and would receive what it has just blocked or
// masked. So none of them gets a request, and the Run does not wait for one that has failed earlier in the step.
func (a *attempt) finishWithoutFallback(ctx context.Context, candidates []spec.Fallback, entry journal.Entry, err error) ([]journal.Entry, error) {
	if err != nil {
		return nil, err
	}
	response, isResponse := entry.(journal.ModelCallFinished)
	if !isResponse || !a.mayOmitBlocked(response) {
		return a.entries(entry), nil
	}
	// The guardrail may object only to a message of an earlier Run, which would block the conversation for good.
	a.refusals = append(a.refusals, response)
	a.resetText()
	entries, err := a.tryWithoutBlocked(ctx, candidates, make([]error, len(candidates)))
	if entries != nil || err != nil {
		return entries, err
	}
	return a.lastRefusal(), nil
}
