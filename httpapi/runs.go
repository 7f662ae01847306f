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

// mostListed bounds a page.
const mostListed = 1000

// run is a Run as it is told.
type run struct {
	journal.Summary

	// Seq is the last record's number; whoever decides gives it back as seen.
	Seq   int64  `json:"seq"`
	Input string `json:"input"`
	// Follows is the Run whose conversation this one goes on with; absent for none.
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
}

// find looks a Run up that the caller may see; any other is not there.
func (a *API) find(r request, id string) (journal.Summary, error) {
	found, err := a.Runtime.Runs().List(r.Context(), journal.Query{RunID: id, Limit: 1})
	if err != nil {
		return journal.Summary{}, err
	}
	if id == "" || len(found) == 0 || !r.caller.Sees(found[0].Scope) {
		return journal.Summary{}, absent("there is no run " + id)
	}
	return found[0], nil
}

func (a *API) startRun(r request) (answer, error) {
	var asked struct {
		userInput

		Spec string `json:"spec"`
	}
	if err := r.readUpTo(&asked, maxInputBody); err != nil {
		return answer{}, err
	}
	version, err := a.visibleSpec(r, asked.Spec)
	if err != nil {
		return answer{}, err
	}
	return a.admit(r, version, asked.userInput)
}

func (a *API) followUp(r request) (answer, error) {
	before, err := a.find(r, r.PathValue("run"))
	if err != nil {
		return answer{}, err
	}
	if before.Scope != r.caller.Scope {
		return answer{}, forbidden("only the Run's owner may send a follow-up")
	}
	var asked userInput
	if err := r.readUpTo(&asked, maxInputBody); err != nil {
		return answer{}, err
	}
	version, err := a.visibleSpec(r, before.Spec)
	if err != nil {
		return answer{}, err
	}
	return a.admit(r, version, asked, psych.Following(before.RunID))
}

// retry continues a Run with the published Version of its Spec. If the Spec is not
// published, only an operator may retry the Run, with its original Version.
func (a *API) retry(r request) (answer, error) {
	before, err := a.find(r, r.PathValue("run"))
	if err != nil {
		return answer{}, err
	}
	operator := r.caller.Is(access.Operator)
	if before.Scope != r.caller.Scope && !operator {
		return answer{}, forbidden("only the Run's owner or an operator may retry it")
	}
	var mode responseMode
	if err := r.readOptional(&mode); err != nil {
		return answer{}, err
	}
	version, published := a.Runtime.PublishedSpec(before.Scope.Tenant, before.Spec, a.Specs())
	if !published && !operator {
		return answer{}, forbidden("the Spec " + before.Spec + " is not published; only an operator may retry this Run")
	}
	return a.launch(r, mode, func(ctx context.Context) (string, error) { return a.Runtime.AdmitRetry(ctx, before.RunID, version) })
}

// accepting fails while the runtime accepts no new Runs.
func (a *API) accepting() error {
	if why := a.Runtime.Ready().Why; why != "" {
		return &refused{status: http.StatusServiceUnavailable, kind: failure.KindBusy, why: why, after: 1}
	}
	return nil
}

// admit queues a Run in the caller's Scope.
func (a *API) admit(r request, version spec.Version, message userInput, options ...psych.StartOption) (answer, error) {
	attachments, err := message.validate()
	if err != nil {
		return answer{}, err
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

func (a *API) readRun(r request) (answer, error) {
	told, err := a.tell(r, r.PathValue("run"))
	return answer{body: told}, err
}

// tell reads a Run.
func (a *API) tell(r request, id string) (run, error) {
	summary, err := a.find(r, id)
	if err != nil {
		return run{}, err
	}
	return a.describeRun(r.Context(), summary)
}

// describeRun completes a summary from the outline of the Run's records.
func (a *API) describeRun(ctx context.Context, summary journal.Summary) (run, error) {
	state, err := runstore.Summarize(ctx, a.Runtime.Runs().Store(), summary.RunID)
	if err != nil {
		return run{}, err
	}
	summary.Standing = state.Standing // the Run may have advanced since the summary was read
	told := run{
		Summary: summary, Seq: state.Seq, Input: state.Started.Input, Attachments: state.Started.Attachments, Metadata: state.Started.Metadata,
		Follows: state.Started.Follows, Retries: state.Started.Retries, Waits: state.Waits(), Retry: state.Retry, Usage: state.Usage,
	}
	if state.Finished != nil {
		told.Text, told.Output, told.Error = state.Finished.Text, state.Finished.Output, state.Finished.Error
	}
	return told, nil
}
