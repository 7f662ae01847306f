// Package runjournal reads and appends the records of a Run that this process owns. It retries while the store is
// unavailable, writes each record exactly once, and tracks until when no other process can claim the Run.
package runjournal

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// Timeout limits one attempt to read from or append to the journal.
	Timeout = 30 * time.Second
	// retryDelay is the average delay between attempts to use a store that is down.
	retryDelay = 500 * time.Millisecond
)

// Options holds what a [Journal] needs.
type Options struct {
	Tenant, RunID string
	// Shared is the process's store.
	Shared journal.Store
	// Own, if not nil, replaces Shared for the Run's appends and reads. It must apply its own timeout to each of them.
	Own journal.Store
	// Lease is how long this process counts as alive after a heartbeat. Zero means forever.
	Lease time.Duration
	// LeaseUntil returns when this process's lease expires. If it is nil, the lease never expires.
	LeaseUntil func() time.Time
	Logger     *zap.Logger
}

// Journal reads and appends the records of one Run. If the Run's actor crashes and restarts, the new instance uses
// the same Journal. Operations run one at a time, so the new instance waits for an append that the old one left in
// flight, and does not mistake it for another owner's. On a durable store, operations are retried until their context
// expires.
type Journal struct {
	// store receives the Run's appends. shared is the process's store, which store may wrap.
	store, shared journal.Store
	tenant, runID string
	lease         time.Duration
	leaseUntil    func() time.Time
	logger        *zap.Logger
	lock          chan struct{}
	// timesOut means that store applies its own timeout to each attempt.
	timesOut bool

	// last is the sequence number of the last record that this process wrote. It is guarded by lock.
	last int64
	// ownedUntil is the time, in Unix milliseconds, before which no other process can claim the Run, or 0 if there is
	// no lease. It holds the expiry that the lease had just before the journal last confirmed this process as the
	// owner. Renewing the lease afterwards does not extend ownedUntil, because the lease may have lapsed in between and
	// another process may have claimed the Run.
	ownedUntil atomic.Int64
}

// New returns the Journal for one execution of a Run.
func New(options Options) *Journal {
	j := &Journal{
		store:      options.Shared,
		shared:     options.Shared,
		tenant:     options.Tenant,
		runID:      options.RunID,
		lease:      options.Lease,
		leaseUntil: options.LeaseUntil,
		logger:     options.Logger,
		lock:       make(chan struct{}, 1),
	}
	if options.Own != nil {
		j.store = options.Own
		j.timesOut = true
	}
	return j
}

// Shared returns the process's store, for reading other Runs.
func (j *Journal) Shared() journal.Store { return j.shared }

// OwnedUntil returns the time, in Unix milliseconds, before which no other process can claim the Run. It returns 0 if
// there is no lease.
func (j *Journal) OwnedUntil() int64 { return j.ownedUntil.Load() }

// Append writes records exactly once, even if it has to retry. expected is the sequence number of the record
// that they must follow.
func (j *Journal) Append(ctx context.Context, expected int64, records []journal.Record) error {
	attempts := 0
	return j.do(connshare.Urgent(ctx), func(ctx context.Context) error {
		attempts++
		started := time.Now()
		until := j.currentLease()
		err := j.store.Append(ctx, j.runID, expected, records)
		_, conflict := errors.AsType[*journal.Conflict](err)
		if conflict && attempts > 1 {
			err = j.findWritten(ctx, expected, records, err)
		}
		if err != nil {
			return err
		}
		j.last = expected + int64(len(records))
		if conflict || (j.lease > 0 && time.Since(started) > j.lease/2) {
			return j.checkOwner(ctx)
		}
		j.ownedUntil.Store(until)
		return nil
	})
}

// findWritten checks whether an earlier attempt at an append has stored the records. That attempt may have succeeded
// although it reported an error, such as a timeout, and the retry then fails with a conflict. findWritten returns nil
// if the journal has the records, and the given conflict error if it does not.
func (j *Journal) findWritten(ctx context.Context, expected int64, records []journal.Record, conflict error) error {
	stored, err := runlog.Load(ctx, j.store, j.runID, expected, journal.DetailOutline, math.MaxInt64)
	if err != nil {
		return err
	}
	stored = stored[:min(len(stored), len(records))]
	same := func(a, b journal.Record) bool {
		return a.Entry.Type() == b.Entry.Type() && a.At.Sub(b.At).Abs() < time.Millisecond
	}
	if !slices.EqualFunc(stored, records, same) || journal.Owner(stored) != journal.Owner(records) {
		return conflict
	}
	auditfeed.Of(j.shared).AddStored(j.runID, records)
	return nil
}

// Read returns the abridged records after a sequence number. It does not wait for the memory budget, because
// the Run's own results may occupy that budget until the next append.
func (j *Journal) Read(ctx context.Context, after int64) (records []journal.Record, err error) {
	err = j.do(ctx, func(ctx context.Context) error {
		records, err = runlog.Load(ctx, j.store, j.runID, after, journal.DetailAbridged, math.MaxInt64)
		return err
	})
	return records, err
}

// Fail ends a Run whose actor has died, so that the Run and each of its calls have a recorded outcome. why is the error
// message. Fail appends nothing if the Run has finished already. It returns all of the Run's records.
func (j *Journal) Fail(ctx context.Context, why string, now time.Time) ([]journal.Record, error) {
	before, err := j.Read(ctx, 0)
	if err != nil {
		return nil, err
	}
	state, err := journal.Fold(slices.Values(before))
	if err != nil || state.Finished != nil || state.Started == nil {
		return before, err
	}
	end := journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{
		Kind:    failure.KindInternal,
		Message: why,
	}}
	entries, _, err := runstore.WithChildren(ctx, j.shared, state, journal.Settle(state, end))
	if err != nil {
		return nil, err
	}
	closing := runstore.Numbered(j.runID, state.Seq, now, entries...)
	err = j.Append(ctx, state.Seq, closing)
	if err == nil {
		_ = runstore.UnsentIn(state, entries).Uncount(ctx, j.shared) // the outcomes are stored in any case
	}
	return append(before, closing...), err
}

// Document loads the content with the given digest from the store, such as an image or the whole text of a truncated
// result. The records that the Run keeps in memory hold only such digests.
func (j *Journal) Document(ctx context.Context, digest string) ([]byte, error) {
	return Retried(ctx, j, func(ctx context.Context) ([]byte, error) { return runlog.Document(ctx, j.shared, digest) })
}

// Result loads the ToolCallFinished record with the sequence number seq from the store. It has the whole result, of
// which the Run may have only an excerpt in memory.
func (j *Journal) Result(ctx context.Context, seq int64) (finished journal.ToolCallFinished, err error) {
	err = j.Retry(ctx, func(ctx context.Context) error {
		membudget.From(ctx).Reset()
		record, err := runlog.One(ctx, j.shared, j.runID, seq, journal.DetailJSON)
		finished, _ = record.Entry.(journal.ToolCallFinished)
		return err
	})
	return finished, err
}

// Confirm checks that this process still owns the Run, before the caller does something that two owners must not both
// do. It returns immediately while ownedUntil is in the future. Otherwise it waits until the process has a valid lease,
// and then reads the journal. It fails with [*journal.Conflict] if another process has claimed the Run.
func (j *Journal) Confirm(ctx context.Context) (err error) {
	for j.leaseUntil != nil && err == nil {
		switch now := time.Now().UnixMilli(); {
		case j.ownedUntil.Load() > now:
			return nil
		case j.currentLease() > now:
			err = j.do(connshare.Urgent(ctx), j.checkOwner)
		default:
			err = backoff.Sleep(ctx, retryDelay/4)
		}
	}
	return err
}

func (j *Journal) currentLease() int64 {
	if j.leaseUntil == nil {
		return 0
	}
	return max(j.leaseUntil().UnixMilli(), 1)
}

// checkOwner fails with [*journal.Conflict] if another owner has written to the journal since this process's
// last append.
func (j *Journal) checkOwner(ctx context.Context) error {
	until := j.currentLease()
	later, err := runlog.Load(ctx, j.store, j.runID, j.last, journal.DetailOutline, math.MaxInt64)
	if err != nil {
		return err
	}
	for _, record := range later {
		if !slices.Contains(runlog.External, record.Entry.Type()) {
			return &journal.Conflict{RunID: j.runID, Expected: j.last, Actual: record.Seq}
		}
	}
	j.ownedUntil.Store(until)
	return nil
}

// do runs operation with the retries of [Journal.Retry], and holds j.lock meanwhile, so that the Run's reads and
// appends do not overlap. It fails if ctx expires before it gets the lock.
func (j *Journal) do(ctx context.Context, operation func(context.Context) error) error {
	select {
	case j.lock <- struct{}{}:
		defer func() { <-j.lock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	return j.Retry(ctx, operation)
}

// Retry runs operation, and repeats it after a short delay until it succeeds, fails permanently, or ctx expires. If the
// store is not durable, operation runs only once.
func (j *Journal) Retry(ctx context.Context, operation func(context.Context) error) error {
	ctx = fair.WithTenant(ctx, j.tenant)
	if !j.store.Durable() {
		return operation(ctx)
	}
	for attempt := 1; ; attempt++ {
		err := j.attempt(ctx, operation)
		if err == nil || isPermanent(err) || ctx.Err() != nil {
			return err
		}
		if attempt == 1 {
			j.logger.Warn("journal is unavailable; the run retries", zap.String("run", j.runID), zap.Error(err))
		}
		if backoff.Sleep(ctx, retryDelay/2+rand.N(retryDelay)) != nil {
			return err
		}
	}
}

// Retried is [Journal.Retry] for an operation that has a result. It returns the result of the last attempt.
func Retried[T any](ctx context.Context, j *Journal, operation func(context.Context) (T, error)) (result T, err error) {
	err = j.Retry(ctx, func(ctx context.Context) error {
		result, err = operation(ctx)
		return err
	})
	return result, err
}

func (j *Journal) attempt(ctx context.Context, operation func(context.Context) error) error {
	if j.timesOut {
		return operation(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return operation(ctx)
}

func isPermanent(err error) bool {
	_, conflict := errors.AsType[*journal.Conflict](err)
	_, corrupt := errors.AsType[*journal.Contradiction](err)
	_, newer := errors.AsType[*journal.NewerFormat](err)
	_, missing := errors.AsType[*journal.UnknownDocument](err)
	_, stale := errors.AsType[*journal.MemoryConflict](err)
	rejected := conflict || stale || errors.Is(err, storeext.ErrNoteExists)
	return rejected || newer || corrupt || missing || errors.Is(err, journal.ErrClosed)
}
