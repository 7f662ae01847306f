package scheduler

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// maxBatchAge limits how long a batch delays a Run's first append. Usually the Run reaches its tool call sooner, but it
// may first have to wait for a slow server's tool list.
const maxBatchAge = 25 * time.Millisecond

// BatchReservation holds a slot for a new Run, like a [Reservation]. But the Run starts executing before anything is
// stored, so that its first few records can be stored in one append. The caller appends the result of Records to the
// Run's empty journal, calls Confirm if that succeeds, and always calls Release.
type BatchReservation struct {
	scheduler *Scheduler
	id        string
	batch     *batch
	// ended is set by Confirm and Release.
	ended bool
}

// ReserveBatch takes a slot for the Run of a gateway client's tool call, and starts that Run before anything is stored.
// All records up to tool_call_started can then be stored in one append, so the tool call is sent after one commit
// instead of three. Use it only if no other code knows the Run's ID and no cancellation is pending. It fails if the
// process does not accept Runs, or if the tenant has no free slot or memory.
func (s *Scheduler) ReserveBatch(drive run.Drive, handle Handle) (*BatchReservation, error) {
	b := newBatch(s.deps.Store, drive.Log)
	drive.Begun = true
	drive.Store = b
	drive.Buffer = b.Buffer
	replyTo := make(request, 1)
	if got := s.call(context.Background(), replyTo, launch{replyTo, drive, handle}); got.err != nil {
		b.resolve(got.err)
		return nil, got.err
	}
	return &BatchReservation{scheduler: s, id: drive.RunID, batch: b}, nil
}

// Records returns the Run's first records, for the caller to store. It waits until the Run cannot continue without
// storing them, but no longer than [maxBatchAge].
func (r *BatchReservation) Records() []journal.Record { return r.batch.collect() }

// AbsentNotes returns the notes that must not exist when the result of Records is stored; see [storeext.WithAbsentNotes].
// Call it after Records.
func (r *BatchReservation) AbsentNotes() []journal.Note { return r.batch.absentNotes }

// RejectStart is for a caller whose append has found one of those notes. It returns the records to store instead, which lack
// the start of the call. After Confirm, the Run's own append of that start fails with [storeext.ErrNoteExists].
func (r *BatchReservation) RejectStart() []journal.Record {
	r.batch.hasNote = true
	return r.batch.records[:r.batch.beforeStart]
}

// Confirm reports that the caller has stored the result of Records, which lets the Run send its tool call.
func (r *BatchReservation) Confirm() { r.end(nil) }

// Release stops the Run before it sends its call, which frees the slot. If the records were stored despite an error,
// the Run is aborted. Release does nothing after Confirm or an earlier Release, so the caller can defer it.
func (r *BatchReservation) Release() { r.end(errNotStored) }

func (r *BatchReservation) end(result error) {
	if r.ended {
		return
	}
	r.ended = true
	r.scheduler.post(launched{id: r.id, failed: result != nil})
	r.batch.resolve(result)
}

var errNotStored = errors.New("the run's first records were not stored")

type (
	// launch takes a slot and executes a Run that is not stored yet. If it succeeds, a launched event follows.
	launch struct {
		request
		drive  run.Drive
		handle Handle
	}
	// launched reports whether the first append of a launched Run has failed.
	launched struct {
		id     string
		failed bool
	}
)

func (m *machine) onLaunch(e launch) error {
	id := e.drive.RunID
	if err := m.onReserve(reserve{id: id, tenant: e.drive.Scope.Tenant, limited: true}); err != nil {
		return err
	}
	m.onStarted(started{drive: e.drive, handle: e.handle})
	m.starting[id] = 1 // a drain waits for the first append
	return nil
}

func (m *machine) onLaunched(e launched) {
	delete(m.starting, e.id)
	if e.failed {
		m.withdraw(e.id)
		m.emit(forward{run.CancelRequested{RunID: e.id}}) // the actor then calls Read, gets a conflict and stops
	}
}

// batch is the store as the actor of a [BatchReservation] sees it. It keeps the Run's first records in memory, until
// the actor appends one that must be stored before it continues, such as tool_call_started. All of them are then
// written in one append. The delay is safe because no caller knows the Run's ID yet, so there is no other reader or
// writer, and a crash loses nothing that had a side effect.
type batch struct {
	journal.Store
	// sealed blocks until no more records can be added to the batch. resolved is closed when the append of the batch
	// has finished, and the field failed then reports whether it failed.
	sealed   sync.WaitGroup
	resolved chan struct{}
	failed   bool
	// hasNote means that the records from the index beforeStart on were not stored, because one of absentNotes exists.
	hasNote bool

	mu       sync.Mutex
	records  []journal.Record
	isSealed bool
	// absentNotes is what the actor's append of the records from the index beforeStart on requires.
	absentNotes []journal.Note
	beforeStart int
}

func newBatch(store journal.Store, log []journal.Record) *batch {
	const usual = 4 // up to tool_call_started
	b := &batch{Store: store, records: append(make([]journal.Record, 0, usual), log...), resolved: make(chan struct{})}
	b.sealed.Add(1)
	return b
}

// collect waits until the actor calls Append or Read, or until [maxBatchAge] has passed. It returns the records so far,
// and no more are added after that.
func (b *batch) collect() []journal.Record {
	timer := time.AfterFunc(maxBatchAge, b.seal)
	defer timer.Stop()
	b.sealed.Wait()
	return b.records
}

func (b *batch) seal() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.isSealed {
		b.isSealed = true
		b.sealed.Done()
	}
}

// resolve reports the result of the first append to the actor, which may be waiting for it in Append or Read.
func (b *batch) resolve(err error) {
	b.failed = err != nil
	close(b.resolved)
}

// Buffer adds records to the batch, to be stored later, and reports whether it did. It accepts only turn_started and
// model_call_finished records, which have no side effect. It also returns false if the batch has been sealed, or if
// expected is not the number of records in it.
func (b *batch) Buffer(expected int64, records []journal.Record) bool {
	return !slices.ContainsFunc(records, hasEffect) && b.add(expected, records, nil)
}

func (b *batch) add(expected int64, records []journal.Record, absentNotes []journal.Note) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isSealed || expected != int64(len(b.records)) {
		return false
	}
	b.absentNotes = absentNotes
	b.beforeStart = len(b.records)
	b.records = append(b.records, records...)
	return true
}

// Append implements [journal.Store].
func (b *batch) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	added := b.add(expected, records, storeext.AbsentNotes(ctx))
	if err := b.flush(ctx, runID); err != nil {
		return err
	}
	if added && b.hasNote {
		return storeext.ErrNoteExists
	}
	if added {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, runstore.Timeout)
	defer cancel()
	return b.Store.Append(ctx, runID, expected, records)
}

func hasEffect(record journal.Record) bool {
	kind := record.Entry.Type()
	return kind != journal.TypeTurnStarted && kind != journal.TypeModelCallFinished
}

// Read implements [journal.Store].
func (b *batch) Read(ctx context.Context, runID string, after int64) ([]journal.Record, error) {
	if err := b.flush(ctx, runID); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, runstore.Timeout)
	defer cancel()
	return b.Store.Read(ctx, runID, after)
}

// flush seals the batch, so that the holder of the reservation stores it, and waits for the result of that append. If
// the append failed, flush returns a [journal.Conflict], because the Run's actor would retry after any other error, but
// stops after a conflict.
func (b *batch) flush(ctx context.Context, runID string) error {
	b.seal()
	select {
	case <-b.resolved:
	case <-ctx.Done():
		return ctx.Err()
	}
	if b.failed {
		return &journal.Conflict{RunID: runID, Expected: int64(len(b.records))}
	}
	return nil
}
