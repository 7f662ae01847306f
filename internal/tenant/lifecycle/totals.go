package lifecycle

import (
	"context"
	"time"

	"github.com/psych-systems/psych-go/internal/core/totals"
	"github.com/psych-systems/psych-go/messages"
)

// deleteTotals deletes the Scope's totals and its usage per user. In a sweep, whose Scope is empty, it deletes those of
// past periods.
func (p pass) deleteTotals(ctx context.Context) error {
	deletion := totals.Deletion{Scope: p.Scope, Limit: rowBatch}
	return p.repeat(ctx, func() (int64, error) { return p.Features.Internal.DeleteTotals(ctx, deletion) })
}

func (m *Manager) deleteTotalsBefore(ctx context.Context, scope messages.Scope, erasedAt time.Time) error {
	deletion := totals.Deletion{Scope: scope, ChangedBefore: erasedAt, Limit: rowBatch}
	return pass{Manager: m}.repeat(ctx, func() (int64, error) { return m.Features.Internal.DeleteTotals(ctx, deletion) })
}

func (m *Manager) exportTotals(ctx context.Context, scope messages.Scope, w *Writer) error {
	for after := (totals.ID{}); w.err == nil; {
		page, err := m.Features.Internal.Totals(ctx, scope, after, exportPage)
		if len(page) == 0 {
			return err
		}
		for _, total := range page {
			w.Line("total", total)
			after = total.ID
		}
	}
	return w.err
}

func (m *Manager) exportUserUsage(ctx context.Context, scope messages.Scope, w *Writer) error {
	for after := (totals.UserUsage{}); w.err == nil; {
		page, err := m.Features.Internal.UserUsage(ctx, scope, after, exportPage)
		if len(page) == 0 {
			return err
		}
		for _, after = range page {
			w.Line("user_usage", after)
		}
	}
	return w.err
}
