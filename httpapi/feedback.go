package httpapi

import (
	"slices"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/journal"
)

// setFeedback stores the caller's rating of any Run that the caller may see.
func (a *API) setFeedback(r request, found journal.Summary) (response, error) {
	var body struct {
		Score   int    `json:"score"`
		Comment string `json:"comment"`
	}
	if err := r.read(&body); err != nil {
		return response{}, err
	}
	feedback, err := a.runs.SetFeedback(r.Context(), found.RunID, r.caller.Scope, body.Score, body.Comment)
	return response{body: feedback}, err
}

// listFeedback responds with the feedback on a Run. Approvers and operators get all of it. Any other caller gets only
// their own, so that a Run's owner cannot read a reviewer's comments.
func (a *API) listFeedback(r request, found journal.Summary) (response, error) {
	given, err := a.runs.Feedback(r.Context(), found.RunID)
	if !r.caller.Is(access.Approver) && !r.caller.Is(access.Operator) {
		given = slices.DeleteFunc(given, func(feedback journal.Feedback) bool { return feedback.By != r.caller.Scope })
	}
	return listOf("feedback", given), err
}

func (a *API) deleteFeedback(r request, found journal.Summary) (response, error) {
	return response{body: struct{}{}}, a.runs.DeleteFeedback(r.Context(), found.RunID, r.caller.Scope)
}
