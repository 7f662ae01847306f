package idempotency

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
)

const (
	// maxExecution limits a request. The outcome of one that has no receipt after abandonedAfter is unknown.
	maxExecution   = 90 * time.Second
	abandonedAfter = 2 * time.Minute
	// maxAwait is how long a repeat waits for the first request to finish.
	maxAwait     = 10 * time.Second
	pollInterval = 100 * time.Millisecond
	// settleRetry is the delay between attempts to record an outcome while the store is unavailable.
	settleRetry = time.Second
)

// Receipt is what the repeats of a request report.
type Receipt struct {
	Status   int             `json:"status,omitempty"`
	Location string          `json:"location,omitempty"`
	ETag     string          `json:"etag,omitempty"`
	Body     json.RawMessage `json:"body,omitempty"`
	// Outline replaces Body in a stored receipt if the body has content; see [Key.Restore].
	Outline []member `json:"outline,omitempty"`
	// Withheld, if set, is the error message that repeats get instead, because the response must not be stored.
	Withheld string `json:"withheld,omitempty"`
}

// claim gives one request the right to execute.
type claim struct {
	Nonce string        `json:"nonce"`
	At    time.Time     `json:"at"`
	Roles []access.Role `json:"roles,omitempty"`
}

type storedReceipt struct {
	Receipt

	Digest []byte `json:"digest"`
	// Unknown means that the request failed, but may have taken effect.
	Unknown bool `json:"unknown,omitempty"`
	// resolve, if not nil, determines whether that request took effect.
	resolve func(context.Context) (committed, known bool, err error)
}

// Do calls execute for the first request with this key, and returns nil and its error. For a repeat, it returns the first
// request's receipt. An error frees the key, unless it may have followed the effect.
//
// digest identifies the request's content. It is called once, after execute or instead of it.
func (k Key) Do(ctx context.Context, digest func() []byte, execute func(context.Context) (Receipt, error)) (*Receipt, error) {
	for deadline := time.Now().Add(maxAwait); ; {
		own := claim{rand.Text(), time.Now().UTC(), k.Caller.Roles}
		first, err := propose(ctx, k, own)
		switch {
		case err != nil:
			time.AfterFunc(settleRetry, func() { k.settle(context.WithoutCancel(ctx), own, nil) }) // the claim may have been stored
			return nil, err
		case first != nil && first.Nonce == own.Nonce:
			return nil, k.execute(ctx, own, digest, execute)
		case first != nil:
			if receipt, err := k.replay(ctx, *first, digest); receipt != nil || err != nil {
				return receipt, err
			}
		}
		if time.Now().After(deadline) || backoff.Sleep(ctx, pollInterval) != nil {
			return nil, failure.New(failure.KindBusy, "the first request with this idempotency key has not finished; try again later", errcode.RequestInProgress)
		}
	}
}

func (k Key) execute(ctx context.Context, own claim, digest func() []byte, execute func(context.Context) (Receipt, error)) error {
	limited, cancel := context.WithTimeout(ctx, maxExecution)
	defer cancel()
	commits := connshare.AcceptedWrites(ctx)
	receipt, err := execute(limited)
	unconfirmed, _ := errors.AsType[*connshare.UnconfirmedError](err)
	ctx = context.WithoutCancel(ctx)
	switch {
	case err == nil:
		k.settle(ctx, own, &storedReceipt{Receipt: k.withoutContent(receipt), Digest: k.Sealer.SealDigest(digest())})
	case unconfirmed != nil && unconfirmed.Before == commits: // the request's only commit
		k.settle(ctx, own, &storedReceipt{
			Receipt: Receipt{Withheld: NotStored},
			Digest:  k.Sealer.SealDigest(digest()),
			resolve: unconfirmed.Resolve,
		})
	case mayFollowEffect(err, connshare.AcceptedWrites(ctx) > commits):
		k.settle(ctx, own, &storedReceipt{Unknown: true})
	default:
		k.settle(ctx, own, nil)
	}
	return err
}

// mayFollowEffect reports whether a failed request may have taken effect. For example, an outage is a refusal if it precedes
// the request's first commit, but not if it interrupts that commit or a later read.
func mayFollowEffect(err error, sentCommit bool) bool {
	switch failure.KindOf(err) {
	case failure.KindBusy, failure.KindCancelled, failure.KindDeadlineExceeded:
		return sentCommit
	case failure.KindInternal:
		return sentCommit || !errors.Is(err, connshare.ErrDatabase)
	default:
		return false
	}
}

// settle stores the receipt of a claim, or deletes the claim if receipt is nil. If the store fails, it keeps trying in the
// background until the claim counts as abandoned.
func (k Key) settle(ctx context.Context, own claim, receipt *storedReceipt) {
	if k.trySettle(ctx, own, receipt) != nil && time.Since(own.At) < abandonedAfter {
		time.AfterFunc(settleRetry, func() { k.settle(ctx, own, receipt) })
	}
}

func (k Key) trySettle(ctx context.Context, own claim, receipt *storedReceipt) (err error) {
	defer panics.Recover(panics.LoggerFrom(ctx), &err)
	ctx, cancel := context.WithTimeout(ctx, runstore.Timeout)
	defer cancel()
	name := k.name(inventory.RequestKey)
	if stored, err := read[claim](ctx, k, name); stored == nil || stored.Nonce != own.Nonce {
		return err // for example, the caller has erased itself
	}
	if receipt != nil && receipt.resolve != nil {
		committed, known, err := receipt.resolve(ctx)
		receipt.Unknown = !known
		if err != nil {
			return err
		}
		if known && !committed {
			receipt = nil
		}
	}
	if receipt == nil {
		return k.Notes.DeleteNote(ctx, k.Caller.Scope, name)
	}
	return k.write(ctx, k.name(inventory.RequestKey, own.Nonce), receipt)
}

// replay returns the receipt of another request's claim, or nil while that request is in flight.
func (k Key) replay(ctx context.Context, first claim, digest func() []byte) (*Receipt, error) {
	if slices.ContainsFunc(first.Roles, func(role access.Role) bool { return !k.Caller.Is(role) }) {
		return nil, failure.New(failure.KindAccessDenied, "the caller no longer has all the roles with which it first used this idempotency key", nil)
	}
	stored, err := read[storedReceipt](ctx, k, k.name(inventory.RequestKey, first.Nonce))
	switch {
	case err != nil:
		return nil, err
	case stored == nil && time.Since(first.At) > abandonedAfter, stored != nil && stored.Unknown:
		return nil, failure.New(failure.KindOutcomeUnknown,
			"the first request with this idempotency key was interrupted; check whether it took effect, and if not, use a new key", errcode.OutcomeUnknown)
	case stored == nil:
		return nil, nil
	}
	if err := k.checkSame(stored.Digest, digest()); err != nil {
		return nil, err
	}
	receipt := &stored.Receipt
	if receipt.Body == nil && receipt.Outline == nil && receipt.Withheld == "" {
		receipt.Withheld = NotStored
	}
	return receipt, nil
}

// NotStored is the usual value of [Receipt.Withheld].
const NotStored = "the first request with this idempotency key was executed, but its response is not stored; read the resource instead"
