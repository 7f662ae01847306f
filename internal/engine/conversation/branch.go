package conversation

import (
	"cmp"
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

var errChanged = failure.New(failure.KindInvalidArguments,
	"cannot replace the message, because another request is changing the conversation; load it again, and retry", errcode.RunUnfinished)

// branch stores the message as a new Run that continues from an earlier point of the conversation, as when a user edits
// an earlier message. The parameter follows is the ID of the Run to continue from, which must belong to the
// conversation. If it is "", the new Run has no history.
func (d *delivery) branch(ctx context.Context, follows string) (Delivery, error) {
	if follows != "" {
		found, err := search(ctx, d.Features.Searcher, d.Scope, follows, d.Conversation)
		if found == nil {
			return Delivery{}, cmp.Or(err, runlog.UnknownRun(follows))
		}
	}
	at := admission.Position{ID: admission.NewRunID(), Conversation: d.Conversation, Replacement: true}
	if d.Key != "" {
		idOf := func(key string) string { return "run_" + digest("branch", d.Conversation, key) }
		key, err := runstore.UnusedKey(ctx, d.Store, d.Scope.Tenant, d.Key, idOf)
		if err != nil {
			return Delivery{}, err
		}
		at.ID = idOf(key)
	}
	delivered, err := d.createAlone(ctx, at, follows)
	if !isConflict(err) && !errors.Is(err, errChanged) {
		return delivered, err
	}
	earlier, findErr := runstore.Find(ctx, d.Store, at.ID)
	if earlier == nil {
		return Delivery{}, cmp.Or(findErr, err)
	}
	return d.repeat(ctx, earlier)
}

// createAlone is like [delivery.create], but fails with errChanged if the conversation has another newest Run than the one
// that the caller saw, or is about to get one from another branch.
//
// The caller cancels the unfinished Runs that it saw. If two tabs edit a message at the same moment, neither sees the other's
// Run, and both would make their writes. Their Runs have different IDs, so their appends do not conflict. A note therefore
// serves as a lock. If its holder crashes, it expires.
func (d *delivery) createAlone(ctx context.Context, at admission.Position, follows string) (Delivery, error) {
	name := inventory.Branching.Name(d.Conversation)
	holder, err := d.Features.Notes.AgreeOnNote(ctx, d.Scope, name, []byte(at.ID), inventory.Branching.Lifetime)
	if err != nil {
		return Delivery{}, runstore.Failure(err)
	}
	if string(holder) != at.ID { // a request with the same idempotency key has the same ID, and may share the lock
		return Delivery{}, errChanged
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout)
		defer cancel()
		_ = d.Features.Notes.DeleteNote(ctx, d.Scope, name) // otherwise it expires
	}()
	head, err := d.Service.Newest(ctx, d.Scope, d.Conversation)
	if err != nil {
		return Delivery{}, err
	}
	if head == nil || head.RunID != d.newestID {
		return Delivery{}, errChanged
	}
	return d.create(ctx, at, follows)
}
