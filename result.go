package psych

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/deepcopy"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// StateSuspended is the state of a Run that awaits a decision. It is not final; see
// [Runtime.Resume].
const StateSuspended journal.RunState = "suspended"

// Result describes the state of a Run.
type Result struct {
	State journal.RunState
	// Waits lists the pending requests of a suspended Run.
	Waits []journal.Suspended
	// Seq is the sequence number of the last record. Pass it to [Seen] when deciding.
	Seq int64
	// Text is the model's final response, if the Run completed or that response crossed a limit of tokens or cost. If the Run
	// failed at a limit, Text is the report that limits.wrap_up requests, or else has those of finished sub-agents.
	Text string
	// IncompleteText is what the model had written of its response when a cancellation, an interrupt or the deadline ended it.
	IncompleteText string
	// EarlierAnswers lists the responses that would have been final if a steering message had not arrived, in order. Show
	// them before Text: after "thanks" during a report, Text may be only "You are welcome."
	EarlierAnswers []string
	// InterimTexts lists what the model has written beside its calls so far, in order. A model may write its report beside
	// a call that saves it, and then finish with only "Saved." It wrote these texts before it knew those calls' results.
	InterimTexts []string
	// Unread is the number of the Run's messages that its model has not read. They are the last ones of its input and its
	// steering messages; see [Exchange]. The conversation's next Run reads them too. If the Run has finished and
	// none follows it, offer the user to send them again.
	Unread int
	// Output is the JSON value of Text, if that matches the Spec's output_schema. A Run that failed at a limit may have one
	// too, so check State, or use the function [Output].
	Output journal.JSON
	// Refusal is the reason why the model declined the request in the Run's last response; "" if it did not.
	// A Run completes if the refusal is a whole response, and fails if the refusal cut the response off.
	Refusal string
	// Empty reports that the Run completed without text, although the model was asked twice.
	Empty bool
	// WarningDetails describes what the Run and its sub-agents have lost so far, in any state. An ordinary Run has no
	// warning. Warnings holds only the texts.
	Warnings       []string
	WarningDetails []model.Warning
	// UnknownCalls lists the first 100 writes that were sent and got no result, including those of programs and sub-agents.
	// Each may have taken effect, even if the Run completed.
	UnknownCalls []journal.UnknownCall
	// Refused lists the first 100 calls that were never made, for example because a rule or an approver denied
	// them. The model receives an error for each, so the Run may still complete.
	Refused []journal.RefusedCall
	// Files lists the files that the Run has written or received from tools so far, without their contents; see
	// [Runs.ReadFile].
	Files []journal.File
	// Usage is the total of the Run's model calls so far, and those of its finished sub-agents.
	Usage model.Usage
	// Cost is the price of Usage; see [Options.Prices].
	Cost float64
}

// resultOf returns the result of a Run, and the error with which it finished. State is empty for a Run in progress.
// The Run's records may be cached, so the result has copies of their parts, which the application may modify.
func resultOf(run *runlog.Summary) (Result, error) {
	result := Result{
		Seq:            run.Seq,
		InterimTexts:   append([]string(nil), run.InterimTexts...),
		Unread:         run.UnreadCount(),
		Warnings:       run.Warnings,
		WarningDetails: run.WarningDetails,
		UnknownCalls:   run.UnknownCalls,
		Refused:        run.Refused,
		Files:          deepcopy.Of(run.Produced()),
	}
	result.Usage, result.Cost = run.TreeUsage()
	for _, answer := range run.EarlierAnswers {
		result.EarlierAnswers = append(result.EarlierAnswers, answer.Text)
	}
	switch {
	case run.Finished != nil:
		result.State = run.Finished.State
		result.Text = run.Finished.Text
		result.IncompleteText = run.Finished.IncompleteText
		result.Output = run.Finished.Output
		result.Refusal = run.Refusal
		result.Empty = run.Empty && result.State == journal.StateCompleted
		return result, run.Finished.Error.Err()
	case run.Standing.Status == journal.StatusSuspended:
		result.State = StateSuspended
		result.Waits = deepcopy.Of(run.Waits())
	}
	return result, nil
}

// outcomeOf converts the result of a wait. run is nil if the wait has failed. err may also be the Run's own error, with the
// cause of its cancellation. The function's large frame is not on the stack while the wait blocks.
func outcomeOf(run *runlog.Summary, err error) (Result, error) {
	if run == nil {
		return Result{}, err
	}
	result, runErr := resultOf(run)
	if run.Finished == nil && err != nil {
		return Result{Usage: result.Usage, Cost: result.Cost}, err
	}
	return result, cmp.Or(err, runErr)
}

// Get returns the current result of any Run in the store, without waiting. It does not check the owner; for an ID from a
// request, use [User.Wait] or [Approver.Get]. [Result.State] is empty while the Run is in progress. For a Run that
// finished unsuccessfully, Get returns both the result and the error, as [Run.Wait] does.
func (r Runs) Get(ctx context.Context, id string) (Result, error) {
	summary, err := r.runs.Summarize(ctx, id)
	if err != nil {
		return Result{}, blameContext(ctx, err)
	}
	return resultOf(summary)
}

// ReadFile returns a file of a Run's conversation, with its content in Data, as that Run has left it so far. It does not
// check the owner; for an ID from a request, use [User.ReadFile]. The path is as in [Result.Files], or relative to
// /files: "/files/report.csv" or "report.csv". Attachments and the files of earlier Runs can be read too. The error for a
// missing file matches [io/fs.ErrNotExist].
func (r Runs) ReadFile(ctx context.Context, id, path string) (journal.File, error) {
	file, err := r.runs.ReadFile(ctx, id, path)
	return file, blameContext(ctx, err)
}

// Wait returns the result of any Run in the store, once it has finished or is suspended. It does not check the owner; for
// an ID from a request, use [User.Wait], which has the details.
func (r *Runtime) Wait(ctx context.Context, id string) (Result, error) {
	run, err := agentrun.RunsOf(r.engine).Wait(ctx, id)
	return outcomeOf(run, blameContext(ctx, err))
}

// Output decodes the validated output of a completed Run. It fails with
// [failure.InvalidArguments] if the Run did not complete, has no output, or the output does not fit T.
// For the output of a Run that failed at a limit, decode [Result.Output].
func Output[T any](result Result) (T, error) {
	var value T
	if result.Output == "" {
		return value, failure.New(failure.KindInvalidArguments, "the run has no output: it did not complete, or its Spec has no output_schema", nil)
	}
	// A Result that has output but no State was not returned by a Run. A test may have built it.
	if result.State != journal.StateCompleted && result.State != "" {
		message := fmt.Sprintf("the run did not complete (its state is %s), so its output may be partial; to use it anyway, decode Result.Output", result.State)
		return value, failure.New(failure.KindInvalidArguments, message, nil)
	}
	if err := json.Unmarshal([]byte(result.Output), &value); err != nil {
		return value, failure.New(failure.KindInvalidArguments, fmt.Sprintf("cannot decode the run's output: %v", err), err)
	}
	return value, nil
}
