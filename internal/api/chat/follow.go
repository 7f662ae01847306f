package chat

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// Follow reports a Run to an encoder until the Run finishes or is suspended, or ctx is done. It calls flush
// whenever the encoder may have output. It returns the value that it passed to [Encoder.End], and any error of
// the store, which it does not reveal to the client.
func (s Service) Follow(ctx context.Context, at Cursor, encoder Encoder, flush func()) (End, error) {
	encoder.Start(at.Run)
	flush()
	t := newTranslator(at.Run, at.Known, encoder)
	err := s.watch(ctx, t, flush)
	if !t.ended {
		t.abandon(failure.KindBusy, "this server stopped following run "+at.Run+", which continues; repeat the request to reconnect")
	}
	err = errors.Join(err, s.noteEnd(ctx, at, t.end))
	encoder.End(t.end)
	flush()
	return t.end, err
}

func (s Service) watch(ctx context.Context, t *translator, flush func()) error {
	// The events start at the first record, so they include suspensions that have been resolved since. stored is
	// the Run's state when a suspension was last checked. Only one that lasts to the end of the journal counts.
	var stored *runlog.Summary
	for event, err := range s.Runtime.Watch(ctx, t.run, 0, t.encoder.Detail()) {
		if err != nil {
			return err
		}
		if t.apply(event); t.ended {
			return nil
		}
		flush()
		seq := event.Record.Seq
		if event.Type == journal.TypeSuspended && (stored == nil || stored.Seq < seq) {
			if stored, err = runstore.Summarize(ctx, s.Runtime.Runs().Store(), t.run); err != nil {
				return err
			}
		}
		if stored != nil && stored.Seq == seq {
			if waits := waitsOf(stored); stored.Resting && len(waits) > 0 {
				t.suspend(waits)
				return nil
			}
			stored = nil
		}
	}
	return nil
}
