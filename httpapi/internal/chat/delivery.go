package chat

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// In a protocol without message IDs, an identical request is ambiguous. The client may be retrying after a lost
// response, or the user may want a new response. The rule is that it is a retry as long as the client has not received
// the end of the earlier Run.
//
// Two kinds of note, which are small records in the store, track that: [inventory.ChatPending] means that a response
// ended before its Run did, and [inventory.ChatDelivered] that the Run's end was sent. There are two because a note
// cannot be changed.
//
//   - For a lone message (see [alignment.isLone]), a Run without notes counts as delivered, so the usual case writes
//     none.
//   - With [Request.FullHistory], a Run without notes counts as not delivered, so that a crash cannot cause a second
//     Run.

// isLone reports whether the request is a lone message: one that is sent to a thread without a message ID and without
// the earlier messages. Nothing then distinguishes a retry from a new message with the same text, and a user may well
// say "yes" twice.
func (a *alignment) isLone() bool {
	return a.Positional && a.Thread != "" && a.previous < 0 && !a.FullHistory
}

// tracksDelivery reports whether [Service.noteEnd] must store a note whenever the client receives the end of a Run.
// That is needed if the client resends its full history to a stored conversation. Such a client asks for a new response
// by sending the same request again. Only the note distinguishes that from a retry.
func (a *alignment) tracksDelivery() bool { return a.FullHistory && a.conversation != "" }

// awaited reports whether the client has not yet received the end of a finished Run, according to the notes that
// [Service.noteEnd] stores. If it has not, an identical request is a retry, and gets that Run's response again.
func (a *alignment) awaited(ctx context.Context, run journal.RunInfo) (bool, error) {
	notes := a.Features().Notes
	if a.isLone() {
		if run.RunID != a.latest.RunID {
			return false, nil
		}
		if pending, err := notes.Note(ctx, a.Caller.Scope, inventory.ChatPending.Name(run.RunID)); pending == nil {
			return false, runstore.Failure(err)
		}
	}
	delivered, err := notes.Note(ctx, a.Caller.Scope, inventory.ChatDelivered.Name(run.RunID))
	return delivered == nil, runstore.Failure(err)
}

// noteEnd writes the note, if one is needed, from which [alignment.awaited] later learns whether the client has
// received the end of its Run. It must be called before the response's last event is sent, because the client may send
// its next request immediately.
func (s Service) noteEnd(ctx context.Context, at Cursor, end End) error {
	var kind *inventory.Note
	switch complete := !end.Unfinished && len(end.Waits) == 0; {
	case at.lone && !complete:
		kind = inventory.ChatPending
	case complete && ((at.tracked && ctx.Err() == nil) || (at.lone && at.repeated)):
		kind = inventory.ChatDelivered
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runstore.Timeout)
	defer cancel()
	return s.Features().Notes.PutNote(ctx, s.Caller.Scope, kind.Name(at.Run), []byte{1}, kind.Lifetime)
}
