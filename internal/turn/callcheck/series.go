package callcheck

import (
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runjournal"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// canEndSeries reports whether the store can record that a user has ended a series. Otherwise none is offered or applied.
func (c Checker) canEndSeries() bool {
	if notes, ok := c.Notes.(*storeext.Notes); ok {
		return notes.Supports(inventory.Series)
	}
	return c.Notes != nil
}

// readSeriesEnd finds out whether a user has ended the series that a call might use. The result is nil if there is none.
func (c Checker) readSeriesEnd(ctx context.Context, request Request) (*gate.SeriesUse, error) {
	if request.Series == nil || !c.canEndSeries() {
		return nil, nil
	}
	use, err := runjournal.Retried(ctx, c.Journal, func(ctx context.Context) (*gate.SeriesUse, error) {
		return runstore.ReadEnd(ctx, c.Notes, c.Run.Scope, request.Series)
	})
	if err != nil {
		return nil, failure.New(failure.KindBusy, request.Tool.Public+" was not called, because the store of approvals is unavailable; try again", err)
	}
	return use, nil
}
