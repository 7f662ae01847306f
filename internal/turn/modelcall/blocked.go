package modelcall

import (
	"context"
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// A content filter does not say what it objects to: the user's message, a tool's result or the model's own output. So a
// blocked Run only fails and marks its user messages, and the next Run sends everything again. If that is blocked too, it
// tries without the marked messages. Later requests omit them only if that succeeds. Claude's refusals follow the same rule.
// [history.History.WithRunBlocked] also marks the partial responses that may be the cause.

// mayOmitBlocked reports whether refusal is a content filter's rejection that messages of earlier Runs may have caused.
// After the first turn, a model has already accepted those.
func (a *attempt) mayOmitBlocked(refusal journal.ModelCallFinished) bool {
	return refusal.Blocked != "" && a.step.Turn == 1 && len(a.step.History.OmitBlocked()) > 0
}

// tryWithoutBlocked asks the first model whose filter has blocked the request again, without the marked messages of earlier
// Runs. It returns the step's entries if the model responds, the history was compacted or every model has refused, and an
// error if the step must end.
// Otherwise errs decides the result. A temporary error is added to it, so that the Run waits instead of failing.
func (a *attempt) tryWithoutBlocked(ctx context.Context, candidates []spec.Fallback, errs []error) ([]journal.Entry, error) {
	at := slices.IndexFunc(a.refusals, a.mayOmitBlocked)
	if a.guardrailIntervened { // only the model behind the guardrail may get another request
		at = len(a.refusals) - 1
	}
	if at < 0 {
		return nil, nil
	}
	chosen := slices.Index(candidates, spec.Fallback{Endpoint: a.refusals[at].Endpoint, Model: a.refusals[at].Model})
	whole := a.step.History
	defer func() { a.step.History = whole }()

	for _, compaction := range whole.OmitBlocked() {
		a.step.History.Compaction = compaction
		a.selectModel(candidates, chosen)
		err := a.respond(ctx)
		// The filter has let this request pass, but it is too long. Compact the whole history, so that nothing is omitted
		// before a request has succeeded. The Run then repeats the step.
		if overflow, ok := errors.AsType[*model.ContextOverflow](err); ok {
			a.step.History = whole
			var entry journal.Entry
			entry, err = a.compactOrFail(ctx, overflow, err)
			if err == nil {
				return a.entries(entry), nil
			}
		}
		switch {
		case err != nil && endsStep(ctx, err):
			return nil, err
		case outageOf(err, "") != nil:
			errs[chosen] = err
			return nil, nil
		case err != nil:
		case a.response.Refusal != "" || isEmpty(&a.response):
			a.discardResponse()
		default:
			// This model has responded after all, so no fallback has replaced it. Its earlier refusal, and those of the
			// models after it, therefore count only as discarded usage.
			for _, refusal := range a.refusals[at:] {
				a.discard(refusal.Endpoint, refusal.Model, refusal.Usage)
			}
			a.refusals = a.refusals[:at]
			a.compacted = []journal.Entry{journal.ContextCompacted{Turn: a.step.Turn, Compaction: compaction}}
			return a.entries(a.record()), nil
		}
	}
	if errors.Join(errs...) == nil {
		return a.lastRefusal(), nil
	}
	return nil, nil
}
