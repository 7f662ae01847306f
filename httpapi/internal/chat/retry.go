package chat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// retryWindow is how long after a Run's start a retry may belong to it. OpenAI's SDKs wait 10 minutes for a response.
	retryWindow = 11 * time.Minute
	// failureWindow is how long after a Run's failure or cancellation an equal request counts as a retry, even if it is not
	// marked as one. LangChain and the AI SDK send their first retry within about two seconds.
	failureWindow = 10 * time.Second
)

// UnsafeRetry is the error for a retry that would start a second Run, although the first may have written.
type UnsafeRetry struct {
	First string
	// Kind is the kind of the first Run's error, if it has just failed or been cancelled. Users may share a token, so the
	// error has nothing else from that Run.
	Kind failure.Kind
}

func (u *UnsafeRetry) Error() string {
	effect := "may have changed something or may still do so"
	if u.Kind != "" {
		effect = fmt.Sprintf("may have changed something before it stopped with the error %s", u.Kind)
	}
	return fmt.Sprintf("this retry was not executed, because the same request has started run %[1]s, which %[2]s. "+
		"Check GET /v1/runs/%[1]s before you send the request again. To make retries safe, "+
		"send a new Idempotency-Key header with each call", u.First, effect)
}

// bodyLabel returns the request's value of [runmeta.BodyKey], or "" if it needs none. The thread and the metadata
// may come from headers, so they distinguish two requests with the same body.
func (a *alignment) bodyLabel() string {
	if a.BodyDigest == "" || a.Key != "" {
		return ""
	}
	scope := a.Caller.Scope
	return digest(scope.Tenant, scope.Principal, a.Thread, string(runmeta.JSON(a.Metadata)), a.BodyDigest)
}

// checkRetry is called before a request starts a Run. If the request has no key, and may be the retry of an attempt
// that has written, it fails with [*UnsafeRetry].
//
// The retry does not get that Run's response instead. Several users may share a token and send equal requests, and one
// would then read another's answer.
func (a *alignment) checkRetry(ctx context.Context) error {
	label := a.bodyLabel()
	if label == "" {
		return nil
	}
	// A Run that has just failed may have started as long ago as its deadline allows.
	window := max(retryWindow, a.Version.Spec().Limits.Deadline+time.Minute)
	// The label covers the user and the Spec. Naming them in the filter too would make this a search that may scan.
	filter := journal.Filter{
		Query:    journal.Query{Tenant: a.Caller.Scope.Tenant},
		Since:    a.Engine.Clock().Add(-window),
		Metadata: map[string]string{runmeta.BodyKey: label},
	}
	for {
		page, err := a.Runs().Search(ctx, filter)
		if errors.Is(err, errors.ErrUnsupported) {
			// A program's own store may lack searches. An error here would fail every retry, even one after a 429.
			return nil
		}
		if err != nil {
			return err
		}
		for _, run := range page {
			if err := a.checkAttempt(ctx, run); err != nil {
				return err
			}
		}
		// Most requests that are not marked are first attempts, so they pay for only one page of the newest Runs.
		if !a.IsRetry || len(page) < journal.DefaultLimit {
			return nil
		}
		// A deadline may be hours long. Runs that are older than the retry window therefore get no page of their own.
		oldest := page[len(page)-1]
		if a.Engine.Clock().Sub(oldest.StartedAt) > retryWindow {
			return nil
		}
		filter.Before = oldest.RunID
	}
}

// checkAttempt checks one Run that has the request's label.
func (a *alignment) checkAttempt(ctx context.Context, run journal.RunInfo) error {
	if run.Scope != a.Caller.Scope || run.Kind != journal.KindAgent {
		return nil
	}
	if err := a.checkRecentFailure(ctx, run); err != nil || !a.IsRetry {
		return err
	}
	return a.checkMarkedRetry(ctx, run)
}

// checkRecentFailure rejects the request if an equal one has written, and has just failed or been cancelled. Some clients
// retry after such an error although X-Should-Retry forbids it, and their retry looks like a first attempt.
func (a *alignment) checkRecentFailure(ctx context.Context, run journal.RunInfo) error {
	kind := failureOf(run)
	if kind == "" || a.Engine.Clock().Sub(run.ChangedAt) >= failureWindow {
		return nil
	}
	wrote, err := a.Runs().HasWritten(ctx, run.RunID)
	if wrote {
		return &UnsafeRetry{First: run.RunID, Kind: kind}
	}
	return err
}

// failureOf returns the kind of error with which a Run has finished or is about to, or "" if there is none.
func failureOf(run journal.RunInfo) failure.Kind {
	switch {
	case run.Status == journal.StatusCancelling:
		return failure.KindCancelled
	case run.Status.Ended() && run.Status != journal.Status(journal.StateCompleted):
		return cmp.Or(run.ErrorKind, failure.KindInternal)
	default:
		return ""
	}
}

// checkMarkedRetry checks a Run against a request that declares itself a retry. A Run that has completed or failed has most
// likely delivered its response, so the retry belongs to a later, equal request.
func (a *alignment) checkMarkedRetry(ctx context.Context, run journal.RunInfo) error {
	endedByItself := run.Status.Ended() && run.Status != journal.Status(journal.StateAborted)
	if endedByItself || a.Engine.Clock().Sub(run.StartedAt) > retryWindow {
		return nil
	}
	writes, err := a.MayWrite(ctx, run)
	if err != nil {
		return err
	}
	if writes {
		return &UnsafeRetry{First: run.RunID}
	}
	if a.latest != nil && a.latest.RunID == run.RunID {
		a.retriesLatest = true
	}
	return nil
}

// RetryGuard is an [Encoder] whose clients may repeat a request by themselves if its response ends with an error.
type RetryGuard interface {
	// InvitesRetry reports whether a client would do so after this end.
	InvitesRetry(End) bool
	// ForbidRetry is called before [Encoder.End] if such a retry could repeat a write.
	ForbidRetry()
}

// guardRetry keeps a client from retrying by itself, if the retry would start a second Run although the first may have
// written, and reports whether it did so. [alignment.checkRetry] does not cover streams, because a user who presses
// Regenerate sends the same request. Nor can it recognize the unmarked retry of a Run that continues. If the Run cannot
// be read, it may have written.
func (s Service) guardRetry(ctx context.Context, at Cursor, end End, encoder Encoder) bool {
	guard, ok := encoder.(RetryGuard)
	findsSameRun := end.Unfinished && at.Reconnects
	if !ok || findsSameRun || !guard.InvitesRetry(end) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout) // ctx is done if the server shuts down
	defer cancel()
	run := journal.RunInfo{Summary: journal.Summary{RunID: at.Run, Version: s.Version.Hash()}}
	if writes, err := s.MayWrite(ctx, run); !writes && err == nil {
		return false
	}
	guard.ForbidRetry()
	return true
}

// retryBranchPoint is [alignment.branchPoint] for a lone message, which normally continues the thread. If it is a retry of
// the latest Run, the model would then read the message twice, so the retry replaces that Run.
//
// The Run stays if other input would be lost with it: a message that steered it, a user's answer or decision, or the
// messages that it has from a deleted Run. It also stays if it never left the queue, because the Run before it may be
// unfinished.
func (a *alignment) retryBranchPoint(ctx context.Context) (branch bool, follows string, err error) {
	if !a.retriesLatest {
		return false, "", nil
	}
	defer membudget.Mark(ctx)()
	wasResumed := false
	attempt, err := a.Runs().Retain(ctx, a.latest.RunID, func(record journal.Record) {
		wasResumed = wasResumed || record.Entry.Type() == journal.TypeResumed
	})
	if attempt == nil || attempt.Queued || len(attempt.Received) > 0 || wasResumed {
		return false, "", err
	}
	follows, err = a.Runs().Predecessor(ctx, a.latest.RunID)
	return follows == attempt.Started.Follows, follows, err
}
