package provider

import "context"

// FailureNotice is the first line of a failed call's result, wherever no flag can mark it as an error. A text such as
// "checked 3 files" would otherwise read like a success.
const FailureNotice = "Error:\n"

type unknownOutcomesKey struct{}

// WithUnknownOutcomes returns a context in which the calls with the given IDs may have taken effect, although their
// results are marked as failed. They get no [FailureNotice], because it would invite the model to repeat them.
func WithUnknownOutcomes(ctx context.Context, callIDs map[string]bool) context.Context {
	return context.WithValue(ctx, unknownOutcomesKey{}, callIDs)
}

// HasUnknownOutcome reports whether a call is among those of [WithUnknownOutcomes].
func HasUnknownOutcome(ctx context.Context, callID string) bool {
	callIDs, _ := ctx.Value(unknownOutcomesKey{}).(map[string]bool)
	return callIDs[callID]
}
