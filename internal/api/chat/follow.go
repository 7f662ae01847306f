package chat

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/journal"
)

// Follow passes a Run's events to an encoder until the Run finishes or needs the client, or until ctx is done. It calls
// flush whenever the encoder may have output to send, and specifies whether that output comes from a delta. It returns
// the value that it passed to [Encoder.End]. If the store fails, the client is only told to reconnect, and the error is
// returned for the caller to log.
func (s Service) Follow(ctx context.Context, at Cursor, encoder Encoder, flush func(delta bool)) (End, error) {
	encoder.Start(at.Run)
	flush(false)
	t := newTranslator(at.Run, at.Known, encoder)
	if tools, ok := encoder.(ToolReporter); ok && s.Version.Spec().ShowTools {
		t.tools = tools
	}
	err := s.watch(ctx, t, flush)
	if t.ended {
		err = errors.Join(err, s.addFiles(ctx, t))
	}
	if !t.ended {
		t.abandon(failure.KindBusy, "this server stopped following run "+at.Run+", which continues; repeat the request to reconnect")
	}
	err = errors.Join(err, s.noteEnd(ctx, at, t.end))
	// The Run's records were refunded when the watch ended, but the last events repeat a part of them, such as the
	// arguments of a call that waits for approval. The charge fails only if the request has ended, and then nothing is sent.
	defer memory.Mark(ctx)()
	_ = memory.Charge(ctx, t.end.size()*memory.Copies)
	encoder.End(t.end)
	flush(false)
	return t.end, err
}

// size returns the bytes of e's fields that can be large. It omits the files, which are charged when they are loaded.
func (e End) size() int64 {
	size := len(e.Output) + len(e.Answers)
	for _, wait := range e.Waits {
		size += len(wait.Arguments)
	}
	return int64(size)
}

// watch passes the Run's events to t. If the Run is suspended only for a backend's functions, the client has nothing to
// do, so watch waits for the Run to continue.
func (s Service) watch(ctx context.Context, t *translator, flush func(delta bool)) error {
	var after int64
	for {
		suspendedAt, err := s.watchUntilSuspended(ctx, t, after, flush)
		if suspendedAt == 0 || t.ended {
			return err
		}
		after = suspendedAt
	}
}

// watchUntilSuspended passes the events that follow the record after to t. If it stops because the Run is suspended, it
// returns the sequence number of the Run's last record, and otherwise 0.
func (s Service) watchUntilSuspended(ctx context.Context, t *translator, after int64, flush func(delta bool)) (int64, error) {
	for step, err := range s.Watch(ctx, t.run, after, t.encoder.Detail()) {
		if err != nil {
			return 0, err
		}
		t.apply(step.Event)
		if t.ended {
			return 0, nil
		}
		flush(live.IsDelta(step.Type))
		if step.Suspended == nil {
			continue
		}
		if waits := waitsOf(step.Suspended); len(waits) > 0 {
			t.suspend(waits)
		}
		return step.Suspended.Seq, nil
	}
	return 0, nil
}

// addFiles sets t.end.Files to the files that the Run has produced, if the Run has finished.
func (s Service) addFiles(ctx context.Context, t *translator) error {
	if !t.hasFiles || t.end.Unfinished || len(t.end.Waits) > 0 {
		return nil
	}
	run, err := s.Runs().Retain(ctx, t.run, nil)
	if err != nil {
		t.ended = false // a repeated request gets the files
		return err
	}
	maxInline := agentrun.MaxInline
	if t.encoder.Detail() == journal.DetailOutline { // its protocol has no place for contents
		maxInline = 0
	}
	t.end.Files = s.Files(ctx, run, maxInline)
	return nil
}
