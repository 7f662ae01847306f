package chat

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/bodylabel"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/journal"
)

// retryWindow is how long after a Run's start a retry may belong to it. OpenAI's SDKs wait 10 minutes for a response.
const retryWindow = 11 * time.Minute

// UnsafeRetry is the error for a retry that would start a second Run, although the first may have written.
type UnsafeRetry struct{ First string }

func (u *UnsafeRetry) Error() string {
	return fmt.Sprintf("this retry was not executed, because the same request has started run %[1]s, which may have changed something "+
		"or may still do so. Check GET /v1/runs/%[1]s before you send the request again. To make retries safe, "+
		"send a new Idempotency-Key header with each call", u.First)
}

// bodyLabel returns the request's value of [bodylabel.Key], or "" if it needs none. The thread and the metadata
// may come from headers, so they distinguish two requests with the same body.
func (a *alignment) bodyLabel() string {
	if a.BodyDigest == "" || a.Key != "" {
		return ""
	}
	scope := a.Caller.Scope
	return digest(scope.Tenant, scope.Principal, a.Thread, string(runmeta.JSON(a.Metadata)), a.BodyDigest)
}

// checkRetry is called before a request starts a Run. If the request is a retry without a key, and the Run of an earlier
// attempt may have written, it fails with [*UnsafeRetry].
//
// The retry does not get that Run's response instead. Several users may share a token and send equal requests, and one
// would then read another's answer.
func (a *alignment) checkRetry(ctx context.Context) error {
	if !a.IsRetry {
		return nil
	}
	label := a.bodyLabel()
	if label == "" {
		return nil
	}
	// The label covers the user and the Spec. Naming them in the filter too would make this a search that may scan.
	filter := journal.Filter{
		Query:    journal.Query{Tenant: a.Caller.Scope.Tenant},
		Since:    a.Engine.Clock().Add(-retryWindow),
		Metadata: map[string]string{bodylabel.Key: label},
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
		if len(page) < journal.DefaultLimit {
			return nil
		}
		filter.Before = page[len(page)-1].RunID
	}
}

// checkAttempt checks one Run that has the request's label. A Run that has completed or failed has most likely delivered
// its response, so the retry belongs to a later, equal request.
func (a *alignment) checkAttempt(ctx context.Context, run journal.RunInfo) error {
	isOwnRoot := run.Scope == a.Caller.Scope && run.Kind == journal.KindAgent
	endedByItself := run.Status.Ended() && run.Status != journal.Status(journal.StateAborted)
	if !isOwnRoot || endedByItself {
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
	defer memory.Mark(ctx)()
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
