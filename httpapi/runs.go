package httpapi

import (
	"context"
	"net/http"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const maxPageSize = 1000

type run struct {
	journal.Summary

	// Seq is the last record's sequence number. A client sends it back in the "seen" field of a decision.
	Seq   int64  `json:"seq"`
	Input string `json:"input"`
	// Follows is the Run whose conversation this one continues, if any.
	Follows string `json:"follows,omitempty"`
	// Waits is what a suspended Run waits for.
	Waits []journal.Suspended `json:"waits"`
	Text  string              `json:"text"`
	Error *journal.Error      `json:"error"`
	// Retries is the Run that this one retries.
	Retries string `json:"retries,omitempty"`
	// Retry is the current wait for an unavailable dependency.
	Retry       *journal.RetryScheduled `json:"retry,omitempty"`
	Attachments []model.Part            `json:"attachments,omitempty"`
	Output      journal.JSON            `json:"output,omitempty"`
	Usage       model.Usage             `json:"usage"`
	Metadata    map[string]string       `json:"metadata,omitempty"`
	// ChildUsage is the total of the finished sub-agents, which Usage does not include.
	ChildUsage model.Usage `json:"child_usage,omitzero"`
	// Refusal, Empty and Warnings are as in psych.Result.
	Refusal  string   `json:"refusal,omitempty"`
	Empty    bool     `json:"empty,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// find looks up a Run. One that the caller may not see is reported as not found.
func (a *API) find(r request, id string) (journal.Summary, error) {
	found, err := a.Runtime.Runs().List(r.Context(), journal.Query{RunID: id, Limit: 1})
	if err != nil {
		return journal.Summary{}, err
	}
	if id == "" || len(found) == 0 || !r.caller.Sees(found[0].Scope) {
		return journal.Summary{}, notFound("there is no run " + id)
	}
	return found[0], nil
}

func (a *API) startRun(r request) (response, error) {
	var body struct {
		userInput

		Spec string `json:"spec"`
	}
	if err := r.readUpTo(&body, maxInputBody); err != nil {
		return response{}, err
	}
	version, err := a.visibleSpec(r, body.Spec)
	if err != nil {
		return response{}, err
	}
	return a.admit(r, version, body.userInput)
}

func (a *API) followUp(r request) (response, error) {
	before, err := a.findRoot(r, "follow up on")
	if err != nil {
		return response{}, err
	}
	if before.Scope != r.caller.Scope {
		return response{}, forbidden("only the Run's owner may send a follow-up")
	}
	var body userInput
	if err := r.readUpTo(&body, maxInputBody); err != nil {
		return response{}, err
	}
	version, err := a.visibleSpec(r, before.Spec)
	if err != nil {
		return response{}, err
	}
	return a.admit(r, version, body, psych.Following(before.RunID))
}

// retry continues a Run with the published Version of its Spec. If the Spec is not
// published, only an operator may retry the Run, with its original Version.
func (a *API) retry(r request) (response, error) {
	before, err := a.findRoot(r, "retry")
	if err != nil {
		return response{}, err
	}
	operator := r.caller.Is(access.Operator)
	if before.Scope != r.caller.Scope && !operator {
		return response{}, forbidden("only the Run's owner or an operator may retry it")
	}
	var mode responseMode
	if err := r.readOptional(&mode); err != nil {
		return response{}, err
	}
	version, published := a.Runtime.PublishedSpec(before.Scope.Tenant, before.Spec, a.Specs())
	if !published && !operator {
		return response{}, forbidden("the Spec " + before.Spec + " is not published; only an operator may retry this Run")
	}
	return a.launch(r, mode, func(ctx context.Context) (string, error) { return a.Runtime.AdmitRetry(ctx, before.RunID, version) })
}

// findRoot finds the Run in the request's path, and rejects the operation if it is that of a sub-agent.
func (a *API) findRoot(r request, operation string) (journal.Summary, error) {
	found, err := a.find(r, r.PathValue("run"))
	if err != nil {
		return found, err
	}
	return found, runstore.CheckRootID(r.Context(), a.Runtime.Runs().Store(), found.RunID, operation)
}

// accepting returns an error if the runtime is not accepting new Runs.
func (a *API) accepting() error {
	if why := a.Runtime.Ready().Why; why != "" {
		return &httpError{status: http.StatusServiceUnavailable, kind: failure.KindBusy, message: why, retryAfter: 1}
	}
	return nil
}

// admit queues a Run in the caller's Scope.
func (a *API) admit(r request, version spec.Version, message userInput, options ...psych.StartOption) (response, error) {
	attachments, err := message.validate()
	if err != nil {
		return response{}, err
	}
	options = append(options, psych.Attach(attachments...), psych.Metadata(message.Metadata))
	if key := r.Header.Get("Idempotency-Key"); key != "" {
		options = append(options, psych.Key(key))
	}
	input := message.Input
	return a.launch(r, message.responseMode, func(ctx context.Context) (string, error) {
		defer func() { options, input = nil, "" }() // the request may wait for a long time
		return a.Runtime.Admit(ctx, r.caller.Scope, version, input, options...)
	})
}

func (a *API) readRun(r request) (response, error) {
	result, err := a.loadRun(r, r.PathValue("run"))
	return response{body: result}, err
}

func (a *API) loadRun(r request, id string) (run, error) {
	summary, err := a.find(r, id)
	if err != nil {
		return run{}, err
	}
	return a.describeRun(r.Context(), summary)
}

// describeRun returns the API's representation of a Run. It adds to the summary the details from the Run's
// records, such as input, output and usage.
func (a *API) describeRun(ctx context.Context, summary journal.Summary) (run, error) {
	state, err := runstore.Summarize(ctx, a.Runtime.Runs().Store(), summary.RunID)
	if err != nil {
		return run{}, err
	}
	summary.Standing = state.Standing // the Run may have advanced since the summary was read
	result := run{
		Summary: summary, Seq: state.Seq, Input: state.Started.Input, Attachments: state.Started.Attachments, Metadata: state.Started.Metadata,
		Follows: state.Started.Follows, Retries: state.Started.Retries, Waits: state.Waits(), Retry: state.Retry, Usage: state.Usage,
		ChildUsage: state.ChildUsage,
	}
	if state.Finished != nil {
		result.Text, result.Output, result.Error = state.Finished.Text, state.Finished.Output, state.Finished.Error
		result.Refusal, result.Empty, result.Warnings = state.Refusal, state.Empty && state.Finished.State == journal.StateCompleted, state.Warnings
	}
	return result, nil
}
