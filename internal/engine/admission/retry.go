package admission

import (
	"cmp"
	"context"
	"fmt"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/messagecontext"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// retryOf holds the ID of the Run that a request retries, and the history and settings that the retry inherits from it.
// [Admitter.PlanRetry] sets it, and it is zero in other requests.
type retryOf struct {
	runID     string
	inherited inheritance
}

// PlanRetry returns the request for a new Run that retries the unsuccessful Run id, from its last usable turn; see
// [runstore.RetryHistory]. r has the caller's options, and a zero r.Version selects the original Run's Version. If the
// Run has been retried before, PlanRetry rebuilds the request of that earlier retry. Admission then treats the request
// as a repeat, and starts no second retry.
func (a *Admitter) PlanRetry(ctx context.Context, r Request, id string) (Request, error) {
	// The caller may wait for the Run next, and must not hold memory that the Run needs. So refund what is read here.
	defer membudget.Mark(ctx)()

	state, err := runstore.LoadFollowed(ctx, a.Store, runlog.Roster{Of: id}, a.HistoryLimit)
	if err != nil {
		return Request{}, err
	}
	if err := r.CheckContinues(id, state.Started); err != nil {
		return Request{}, err
	}
	if runstore.AwaitEnd(ctx, a.Store, state.State) { // the user retries right after Stop
		if state, err = runstore.LoadFollowed(ctx, a.Store, runlog.Roster{Of: id}, a.HistoryLimit); err != nil {
			return Request{}, err
		}
	}
	inherited, err := a.inheritanceOfRetry(ctx, state)
	if err != nil {
		return Request{}, err
	}
	r.retry = retryOf{runID: id, inherited: inherited}
	r.Scope = state.Started.Scope
	r.Input = state.Started.Input
	r.TypedFrom = state.Started.TypedFrom

	r.Key, err = a.retryKey(ctx, r.Scope, id)
	if err != nil {
		return Request{}, err
	}
	earlierRetry, err := runstore.Start(ctx, a.Store, KeyedRunID(r.Scope, r.Key))
	if err != nil {
		return Request{}, err
	}
	if earlierRetry == nil { // otherwise the request starts nothing
		if err := a.checkNotReplaced(ctx, state); err != nil {
			return Request{}, err
		}
	}
	original := state.Started
	added := state.NextClientContext()
	if earlierRetry != nil {
		original = earlierRetry
		added = journal.ClientContext{Instructions: earlierRetry.Instructions, Tools: earlierRetry.ClientTools}
		r.retry.inherited.timeZone = earlierRetry.TimeZone
	}
	if r.Metadata == nil {
		r.Metadata = runmeta.WithoutBody(original.Metadata)
	}
	if earlierRetry != nil || r.Version.Hash() == "" {
		r.Version, err = storedspec.OfRun(ctx, "the Spec of run "+id, original)
		if err != nil {
			return Request{}, err
		}
	}
	r.Instructions = cmp.Or(r.Instructions, added.Instructions)
	if len(added.Tools) > 0 && r.Version.Spec().ClientTools {
		r.ClientTools = added.Tools
	}
	return r, nil
}

// checkNotReplaced fails if the user has edited a Run's message, or an earlier one. A retry would carry out the request that
// they have withdrawn.
func (a *Admitter) checkNotReplaced(ctx context.Context, retried *runstore.Followed) error {
	replacement, err := retried.ReplacedBy(ctx, a.Store)
	if err != nil || replacement == "" {
		return err
	}
	message := fmt.Sprintf("cannot retry run %s: an edit or a Regenerate has replaced it with run %s; continue from that run, or send the message again",
		retried.RunID, replacement)
	return failure.New(failure.KindInvalidArguments, message, errcode.NotRetryable)
}

// retryKey returns the idempotency key of a Run's retry. A second retry would start from the same turn, and repeat the
// calls of the first one. A key that is derived from the Run's ID allows only one.
func (a *Admitter) retryKey(ctx context.Context, scope messages.Scope, id string) (string, error) {
	idOf := func(key string) string { return KeyedRunID(scope, key) }
	return runstore.UnusedKey(ctx, a.Store, scope.Tenant, "psych.retry:"+id, idOf)
}

// FindRetry returns the ID of the Run that retries a Run of the given Scope, or "" if there is none.
func (a *Admitter) FindRetry(ctx context.Context, scope messages.Scope, id string) (string, error) {
	key, err := a.retryKey(ctx, scope, id)
	if err != nil {
		return "", err
	}
	retryID := KeyedRunID(scope, key)
	started, err := runstore.Start(ctx, a.Store, retryID)
	if started == nil {
		return "", err
	}
	return retryID, nil
}

// inheritanceOfRetry returns what a retry takes over from a Run. It fails if the Run cannot be retried.
func (a *Admitter) inheritanceOfRetry(ctx context.Context, retried *runstore.Followed) (inheritance, error) {
	state := retried.State
	kept, err := runstore.RetryHistory(state)
	if err != nil {
		return inheritance{}, err
	}
	conversation, err := runstore.ConversationID(ctx, a.Store, state)
	if err != nil {
		return inheritance{}, err
	}
	inherited := inheritance{
		history: journal.HistoryJoined{
			History:         kept,
			Compaction:      history.KeepMarks(state.Compaction, len(kept)-len(state.Unread)),
			Labels:          state.Labels,
			Unknown:         state.Unknown,
			Files:           state.Files,
			ToolDefinitions: state.ToolDefinitions,
			Sessions:        state.Sessions,
		},
		conversation: conversation,
		timeZone:     messagecontext.LatestZone(state),
		unknownCalls: state.UnknownCalls,
		agentClient:  state.Started.AgentClient,
		memoryOff:    state.Started.Memory == journal.MemoryOff,
		relayed:      trust.Relayed(state.Started),
		protections:  gate.ProtectionsIn(state.Started.Requires),
	}
	thread := runlog.ThreadOf(state.Started)
	inherited.thread = thread.Name
	err = retried.UpdateWrites(ctx, a.Store, &inherited.history, thread, "")
	return inherited, err
}
