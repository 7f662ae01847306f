package engine

import (
	"cmp"
	"context"
	"time"

	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

var errDraining = failure.New(failure.KindBusy, "the runtime is draining and accepts no new Runs", nil)

// refusal returns why the runtime may not start or claim Runs now, or nil.
func (e *Engine) refusal() error {
	switch {
	case e.isClosed():
		return runstore.ErrClosed
	case e.draining.Load():
		return errDraining
	default:
		return cmp.Or(e.fenced(), e.keyWatch.refusal())
	}
}

// Ready reports whether the engine accepts work.
func (e *Engine) Ready() control.Readiness {
	refusal := e.refusal()
	readiness := control.Readiness{
		Ready:    refusal == nil,
		Member:   e.cluster != nil && e.cluster.Valid(),
		Draining: e.draining.Load(),
	}
	if refusal != nil {
		readiness.Why = refusal.Error()
	}
	if e.cluster != nil {
		readiness.Node = e.cluster.Name()
	}
	return readiness
}

// CheckWrites fails if recent writes to a durable store have failed or stalled.
func (e *Engine) CheckWrites() error {
	if e.lease == nil {
		return nil
	}
	return cmp.Or(e.lease.Err(), e.durable.Stalled())
}

// CountWaiting counts the runnable Runs without an owner, up to limit.
func (e *Engine) CountWaiting(ctx context.Context, limit int) (int, error) {
	if !e.Store.Durable() {
		return 0, nil
	}
	due, err := e.Store.Orphans(ctx, time.Now(), limit)
	if len(due) == 0 {
		return 0, runstore.Failure(err)
	}
	// Some Runs stay due while a process only checks them, and more workers would not help those: a queued message, a parent
	// that waits for its sub-agents, and a suspended Run, such as one that waits for a client's function.
	executable := map[string]bool{}
	listedAll := true
	for _, status := range []journal.Status{journal.StatusRunning, journal.StatusCancelling} {
		listed, err := e.Store.Runs(ctx, journal.Query{Status: status, Limit: limit})
		if err != nil {
			return 0, runstore.Failure(err)
		}
		listedAll = listedAll && len(listed) < limit
		for _, summary := range listed {
			executable[summary.RunID] = summary.WaitsFor != journal.DependencyConversation && summary.WaitsFor != journal.DependencyAgent
		}
	}
	waiting := 0
	for _, orphan := range due {
		isExecutable, isListed := executable[orphan.RunID]
		if isExecutable || (!isListed && !listedAll) {
			waiting++
		}
	}
	return waiting, nil
}
