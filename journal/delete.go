package journal

import (
	"context"
	"errors"
	"time"
)

// Deleter is an optional interface of a [Store] that deletes finished Runs, together with the
// content that no other Run references. A follow-up or retry keeps its whole history when earlier
// Runs are deleted. A Run is deleted atomically with the Runs of its sub-agents, and only once all of them have
// finished. Several processes may delete concurrently.
type Deleter interface {
	// DeleteRun deletes a Run and reports whether it existed. It fails with [ErrUnfinished] or
	// [*NewerFormat] for a Run that must be kept.
	DeleteRun(ctx context.Context, runID string) (bool, error)
	// DeleteRuns atomically deletes one batch of finished Runs, oldest first, and returns their
	// number. Repeat the call until it returns 0. It skips Runs of a newer format. It selects the Run of a
	// sub-agent only if its root is missing.
	DeleteRuns(ctx context.Context, deletion Deletion) (int, error)
	// RunTenants lists, in byte order, at most limit tenants that have Runs and sort after the given one.
	RunTenants(ctx context.Context, after string, limit int) ([]string, error)
}

// ErrUnfinished is the error for deleting a Run that has not finished.
var ErrUnfinished = errors.New("the run has not finished; cancel it before deleting it")

// Deletion selects the finished Runs that match all of its non-zero fields. Tenant is required.
type Deletion struct {
	Tenant, Principal string
	Kind              Kind
	// FinishedBefore selects a Run only if every Run of its conversation finished before this time.
	FinishedBefore time.Time
	// Limit is the batch size, not counting sub-agents; 0 means 32.
	Limit int
}
