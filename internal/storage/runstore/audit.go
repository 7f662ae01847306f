package runstore

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

// The suffixes of an action whose operation has not succeeded.
const (
	Started = ".started"
	Failed  = ".failed"
)

// outcomeTimeout limits the write of an outcome, which outlives a cancelled request.
const outcomeTimeout = 10 * time.Second

// AuditWriter stores an audit record. It sets the time.
type AuditWriter func(context.Context, journal.AuditRecord) error

// AuditTo returns a writer to store. If store is nil, the writer discards its records.
func AuditTo(store journal.AdminStore) AuditWriter {
	return func(ctx context.Context, record journal.AuditRecord) error {
		if store == nil {
			return nil
		}
		record.At = time.Now()
		return store.WriteResources(ctx, record)
	}
}

// Do runs operation between two records. The first has the suffix [Started], so that a crash
// cannot leave the operation unrecorded; if it cannot be written, the operation does not run. The
// second has the plain action only if the operation succeeded, and otherwise the suffix [Failed].
func (write AuditWriter) Do(ctx context.Context, record journal.AuditRecord, operation func() error) error {
	started := record
	started.Action += Started
	if err := write(ctx, started); err != nil {
		return err
	}
	err := operation()
	if err != nil {
		record.Action += Failed
	}
	write.Outcome(ctx, record)
	return err
}

// Outcome writes the record of an operation that is over, even if ctx is done. It reports no
// error, which would misrepresent the operation: an earlier record shows that it was attempted.
func (write AuditWriter) Outcome(ctx context.Context, record journal.AuditRecord) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), outcomeTimeout)
	defer cancel()
	_ = write(ctx, record)
}
