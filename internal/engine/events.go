package engine

import (
	"context"
	"iter"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

// Events yields a Run's records after a sequence number, together with its streamed text and progress. It implements
// psych.Runtime.Watch, which documents it.
func (e *Engine) Events(ctx context.Context, id string, after int64, detail journal.Detail) iter.Seq2[live.Event, error] {
	return func(yield func(live.Event, error) bool) {
		mayBeNew := after == 0
		read := func(ctx context.Context, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
			if mayBeNew {
				mayBeNew = false
				if log, isNew := e.newLog(ctx, id, detail); isNew {
					return log, false, nil
				}
			}
			return runstore.Page(connshare.ForWatcher(ctx), e.Store, id, after, detail)
		}
		e.Hub.Events(ctx, read, id, after, detail)(yield)
	}
}

// newLog returns the records of a Run that has just started in this process, and false for any other Run.
//
// A client usually watches a Run in the request that starts it. Reading the store would then only return what that request
// has written. The log may still be empty, and the watcher gets the later records from the hub.
func (e *Engine) newLog(ctx context.Context, id string, detail journal.Detail) (log []journal.Record, isNew bool) {
	published := e.Hub.Seq(id)
	handle := e.Scheduler.Lookup(ctx, id, false)
	if handle == nil {
		return nil, false
	}
	log = handle.Log()
	if int64(len(log)) < published { // an older Run is continuing, and its new handle has not received its records yet
		return nil, false
	}
	for _, record := range log {
		kind := record.Entry.Type()
		if (kind != journal.TypeRunStarted && kind != journal.TypeTurnStarted) || runlog.Lacks(record, detail) {
			return nil, false
		}
	}
	return log, true
}

// Follow yields a Run's whole records after a sequence number. It polls the store only if the Run does not execute here.
func (e *Engine) Follow(ctx context.Context, id string, after int64) iter.Seq2[journal.Record, error] {
	return func(yield func(journal.Record, error) bool) {
		if here, ok := e.Scheduler.Lookup(ctx, id, false).(*Handle); ok {
			for {
				record, more := here.await(ctx, int(max(after, 0)))
				if !more {
					break
				}
				after = record.Seq
				if !yield(here.whole(record), nil) || record.Entry.Type() == journal.TypeRunFinished {
					return
				}
			}
		}
		for record, err := range runstore.Follow(ctx, e.Store, id, after, journal.DetailWhole) {
			if !yield(record, err) {
				return
			}
		}
	}
}
