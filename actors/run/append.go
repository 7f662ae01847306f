package run

import (
	"context"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/journal"
)

// append stores entries on a worker goroutine. The result reaches the [journalWriter] as an appendDone message.
func (r *run) append(e appendEntries) {
	now := r.deps.Clock()
	records := make([]journal.Record, len(e.entries))
	for i, entry := range e.entries {
		records[i] = journal.Record{
			RunID: r.drive.RunID,
			Seq:   e.expected + int64(i) + 1,
			At:    now.UTC(),
			Entry: r.withWebhooks(entry),
		}
	}
	r.machine.waits.markReported(records)
	store := r.store
	if buffer := r.drive.Buffer; buffer != nil && buffer(e.expected, records) {
		r.journal.Tell(appendDone{records: records, at: now})
		return
	}
	remembering := r.memoryAppender()
	addTreeUnknown := r.treeUnknown(records)
	absentNotes := r.machine.journal.absentNotes(e.entries)
	before := r.deps.BeforeAppend
	logger := r.deps.Logger
	write := func(ctx context.Context) error {
		if err := addTreeUnknown(ctx); err != nil {
			return err
		}
		if before != nil {
			if err := before(ctx, records[0].RunID, e.expected, records); err != nil {
				return err
			}
		}
		if err := remembering.Append(storeext.WithAbsentNotes(ctx, absentNotes), store, e.expected, records); err != nil {
			return err
		}
		if err := e.unsent.Uncount(ctx, store.Shared()); err != nil {
			logger.Warn("a total may still count a call that was not sent", zap.String("run", records[0].RunID), zap.Error(err))
		}
		return nil
	}
	async.Go(r.journal, r.storeRetryTimeout(),
		func(ctx context.Context) (done appendDone, err error) {
			done.root, err = readRootBeside(ctx, store, e.root, func() error { return write(ctx) })
			if err == nil {
				if feed := auditfeed.Of(store.Shared()); feed != nil {
					done.auditErr = feed.Confirm(ctx, records[0].RunID, auditfeed.WritesToSend(records)...)
				}
				done.records = runlog.Abridge(store.Shared(), records)
			}
			return done, err
		},
		func(done appendDone, err error) any {
			done.at = now
			done.err = err
			return done
		})
}
