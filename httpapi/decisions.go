package httpapi

import (
	"context"
	"encoding/json"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// decision holds the fields common to all decisions about a suspended call.
type decision struct {
	CallID string `json:"call_id"`
	// Seen is the Run's last sequence number when the client read it. If it is 0, the decision applies to
	// whatever the Run is waiting for now.
	Seen int64 `json:"seen"`
}

func (a *API) approve(r request) (response, error) {
	var body struct {
		decision

		Arguments json.RawMessage `json:"arguments"`
	}
	return a.decide(r, &body, true, func(ctx context.Context, runs psych.Runs, id, by string) error {
		if rawjson.Absent(body.Arguments) {
			body.Arguments = nil
		}
		return runs.Approve(ctx, id, body.CallID, by, psych.Seen(body.Seen), psych.WithArguments(body.Arguments))
	})
}

func (a *API) deny(r request) (response, error) {
	var body struct {
		decision

		Why string `json:"why"`
	}
	return a.decide(r, &body, false, func(ctx context.Context, runs psych.Runs, id, by string) error {
		return runs.Deny(ctx, id, body.CallID, by, body.Why, psych.Seen(body.Seen))
	})
}

func (a *API) answer(r request) (response, error) {
	var body struct {
		decision

		Answer  json.RawMessage `json:"answer"`
		Decline bool            `json:"decline"`
	}
	return a.decide(r, &body, false, func(ctx context.Context, runs psych.Runs, id, by string) error {
		switch {
		case body.Decline == (len(body.Answer) > 0):
			return invalid("set either answer or decline: true, but not both")
		case body.Decline:
			return runs.Decline(ctx, id, body.CallID, by, psych.Seen(body.Seen))
		default:
			return runs.Answer(ctx, id, body.CallID, by, body.Answer, psych.Seen(body.Seen))
		}
	})
}

func (a *API) cancel(r request) (response, error) {
	return a.decide(r, &struct{}{}, false, func(ctx context.Context, runs psych.Runs, id, by string) error {
		return runs.Cancel(ctx, id, by)
	})
}

// decide decodes the request into body, calls the do function on the caller's behalf, and responds with the
// updated Run. If approves is true, the caller needs the approver role.
func (a *API) decide(r request, body any, approves bool, do func(ctx context.Context, runs psych.Runs, id, by string) error) (response, error) {
	found, err := a.find(r, r.PathValue("run"))
	if err != nil {
		return response{}, err
	}
	if approves && !r.caller.Approves(found.Scope) {
		return response{}, forbidden("only an approver may approve a call")
	}
	if err := r.readOptional(body); err != nil {
		return response{}, err
	}
	if err := do(r.Context(), a.Runtime.Runs(), found.RunID, r.caller.Name()); err != nil {
		return response{}, err
	}
	return a.readRun(r)
}
