package eval

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

// scratchStore is a journal in memory in which Runs can be suspended, so that the gate decides as it does with a
// durable store. It accepts tenants with a budget or webhooks, but applies neither.
type scratchStore struct {
	*journalmemory.Store
	// Outbox is nil. Admission requires the interface, and only Runtime.Serve would call it.
	journal.Outbox

	// onAppend, if not nil, sees each entry before it is stored, and returns the entry to store.
	onAppend func(journal.Entry) journal.Entry
}

func (*scratchStore) Durable() bool { return true }

func (s *scratchStore) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	if s.onAppend != nil {
		original := records
		records = make([]journal.Record, len(original))
		for i, record := range original {
			record.Entry = s.onAppend(record.Entry)
			records[i] = record
		}
	}
	return s.Store.Append(ctx, runID, expected, records)
}

func (*scratchStore) ReserveUsage(_ context.Context, _ journal.Reservation, admit func(journal.Balance) bool) error {
	admit(journal.Balance{})
	return nil
}

func (*scratchStore) Usage(context.Context, journal.UsageQuery) ([]journal.UsageTotal, error) {
	return nil, storeext.Unsupported("usage reports")
}

func (*scratchStore) DeleteUsage(context.Context, string, int) (int64, error) { return 0, nil }

// readOnlyAdmin exposes the stored policies and secrets of a deployment, and nothing else of its store.
type readOnlyAdmin struct {
	*journalmemory.Store
	journal.AdminStore
}

// policiesOf returns a store with the stored policies and secrets of another one, or nil if that has none.
func policiesOf(store journal.Store) journal.Store {
	admin := storeext.Find[journal.AdminStore](store)
	if admin == nil {
		return nil
	}
	return readOnlyAdmin{journalmemory.New(0), admin}
}

var errReadOnly = errors.New("an evaluation does not write to the store")

func (readOnlyAdmin) WriteResources(context.Context, journal.AuditRecord, ...journal.Resource) error {
	return errReadOnly
}

func (readOnlyAdmin) PurgeResources(context.Context, string, messages.Scope, int64, int) (int64, error) {
	return 0, errReadOnly
}

func (readOnlyAdmin) PurgeAudit(context.Context, string, string, int) (int64, error) {
	return 0, errReadOnly
}
