package callcheck

import (
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/runjournal"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// canEndSeries reports whether the store can record that a user has ended a series. Otherwise none is offered or applied.
func (c Checker) canEndSeries() bool {
	if notes, ok := c.Notes.(*storeext.Notes); ok {
		return notes.Supports(inventory.Series)
	}
	return c.Notes != nil
}

// seriesInForce returns the series that the Run's journal has for a call, or nil if a user has ended it.
func (c Checker) seriesInForce(ctx context.Context, request Request) (*journal.Series, error) {
	if request.Series == nil || !c.canEndSeries() {
		return nil, nil
	}
	ended, err := runjournal.Retried(ctx, c.Journal, func(ctx context.Context) (bool, error) {
		return runstore.HasEnded(ctx, c.Notes, c.Run.Scope, *request.Series)
	})
	if err != nil {
		return nil, failure.New(failure.KindBusy, request.Tool.Public+" was not called, because the store of approvals is unavailable; try again", err)
	}
	if ended {
		return nil, nil
	}
	return request.Series, nil
}
