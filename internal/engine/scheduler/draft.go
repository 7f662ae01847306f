package scheduler

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// maxDraftAge is how long a Run may go unrecorded while it waits for a server's tool list.
const maxDraftAge = 25 * time.Millisecond

// Launch is like [Scheduler.Start] for a client's Run without an idempotency key, but needs
// one commit instead of three before the call is sent. The Run starts executing first, and
// write receives all its records up to the first one that has an effect.
func (s *Scheduler) Launch(drive run.Drive, handle Handle, write func([]journal.Record) error) (Handle, error) {
	d, to := newDraft(s.deps.Store, drive.Log), make(request, 1)
	drive.Begun, drive.Store = true, d
	if got := s.call(context.Background(), to, launch{to, drive, handle}); got.err != nil {
		d.resolve(got.err)
		return nil, got.err
	}
	err := write(d.collect())
	s.post(launched{id: drive.RunID, failed: err != nil})
	d.resolve(err)
	return handle, err
}

type (
	// launch executes a Run that is not stored yet. If it succeeds, launched follows.
	launch struct {
		request
		drive  run.Drive
		handle Handle
	}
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
		m.emit(forward{run.CancelRequested{RunID: e.id}}) // the actor reads the draft and stops
	}
}

// draft is the store of one Run whose first append is delayed. It acknowledges records that
// only prepare a call without writing them. That is safe because no caller knows the Run's ID
// yet, so there is no other reader or writer, and a crash loses nothing that had an effect.
type draft struct {
	journal.Store
	// sealed is done when records is complete, and resolved is closed when failed is set.
	sealed   sync.WaitGroup
	resolved chan struct{}
	failed   bool

	mu       sync.Mutex
	records  []journal.Record
	isSealed bool
}

func newDraft(store journal.Store, log []journal.Record) *draft {
	const usual = 4 // up to tool_call_started
	d := &draft{Store: store, records: append(make([]journal.Record, 0, usual), log...), resolved: make(chan struct{})}
	d.sealed.Add(1)
	return d
}

// collect waits until the records must be written, and returns them.
func (d *draft) collect() []journal.Record {
	timer := time.AfterFunc(maxDraftAge, d.seal)
	defer timer.Stop()
	d.sealed.Wait()
	return d.records
}

func (d *draft) seal() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isSealed {
		d.isSealed = true
		d.sealed.Done()
	}
}

// resolve reports the result of the first append.
func (d *draft) resolve(err error) {
	d.failed = err != nil
	close(d.resolved)
}

// Buffer adds records to the first append, unless one has an effect or that append has started.
func (d *draft) Buffer(expected int64, records []journal.Record) bool {
	return !slices.ContainsFunc(records, hasEffect) && d.add(expected, records)
}

func (d *draft) add(expected int64, records []journal.Record) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isSealed || expected != int64(len(d.records)) {
		return false
	}
	d.records = append(d.records, records...)
	return true
}

// Append implements [journal.Store].
func (d *draft) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	added := d.add(expected, records)
	if err := d.flush(ctx, runID); err != nil || added {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, runstore.Timeout)
	defer cancel()
	return d.Store.Append(ctx, runID, expected, records)
}

func hasEffect(record journal.Record) bool {
	kind := record.Entry.Type()
	return kind != journal.TypeTurnStarted && kind != journal.TypeModelCallFinished
}

// Read implements [journal.Store].
func (d *draft) Read(ctx context.Context, runID string, after int64) ([]journal.Record, error) {
	if err := d.flush(ctx, runID); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, runstore.Timeout)
	defer cancel()
	return d.Store.Read(ctx, runID, after)
}

// flush waits for the first append. If that failed, it returns a conflict, which stops the
// Run's actor without a retry.
func (d *draft) flush(ctx context.Context, runID string) error {
	d.seal()
	select {
	case <-d.resolved:
	case <-ctx.Done():
		return ctx.Err()
	}
	if d.failed {
		return &journal.Conflict{RunID: runID, Expected: int64(len(d.records))}
	}
	return nil
}
