package runlog

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
)

// WarningCodes returns the codes of the warnings that a Run had after the record with the sequence number until, or after
// its last record if until is 0. A record that this process cannot read must not block a webhook or a schedule, so the
// result then has the codes before it. It is nil for a Run that has been deleted.
func WarningCodes(ctx context.Context, store journal.Store, id string, until int64) ([]string, error) {
	defer membudget.Mark(ctx)()
	var summary Summary
	err := Fold(ctx, store, id, summary.Size, func(record journal.Record) (bool, error) {
		return record.Seq != until, summary.Add(record)
	})
	_, isNewer := errors.AsType[*journal.NewerFormat](err)
	_, isCorrupt := errors.AsType[*journal.Contradiction](err)
	if isNewer || isCorrupt || errors.Is(err, ErrUnknownRun) {
		err = nil
	}
	return warning.Codes(summary.WarningDetails), err
}

// IsOutage reports whether a Run waits because a dependency is unavailable, and not for work in progress or its turn.
func IsOutage(retry journal.RetryScheduled) bool {
	switch retry.Dependency {
	case journal.DependencyModel, journal.DependencyMCPServer, journal.DependencySecrets, journal.DependencyTokenStore,
		journal.DependencyAuditFeed:
		return true
	default:
		return false
	}
}
