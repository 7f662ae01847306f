package agentrun

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/live"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// Latest tells [Agent.Load] to read through the Run's last record.
const Latest = 0

const (
	// MaxHistory limits the text in [Snapshot.Messages], in bytes.
	MaxHistory = 4 << 20
	// maxWhileWaiting is the largest snapshot, in bytes, that a request keeps in full while it waits for its Run.
	// [Snapshot.Release] reduces a larger one to its IDs.
	maxWhileWaiting = 64 << 10
)

// Snapshot is the state of a Run after one of its records.
type Snapshot struct {
	runlog.Summary

	// Messages holds the user's messages and the model's responses that have text, in order. If their text exceeds
	// [MaxHistory] bytes, the Text of the oldest ones is cleared, but never that of the last message or of the model's
	// last response.
	Messages []Message

	// DecidedBy names the user who made the Run's latest decision, such as an approval, or is "" if there was none.
	DecidedBy string

	// console is [Engine.ConsoleURL].
	console string
	// firstWait is the sequence number of the first record that suspends a call, or 0.
	firstWait int64
	// text is the total size in bytes of the text in Messages. partial means that [Snapshot.Release] has dropped
	// everything but the IDs and the sequence number.
	text    int64
	partial bool
}

// Message is a user's message or a model's response in a [Snapshot], with the sequence number of its record.
type Message struct {
	Seq      int64
	FromUser bool
	Text     string
	// Key is the idempotency key of a user's message.
	Key string
	// Incomplete marks a response that a cancellation has ended.
	Incomplete bool
}

// Load returns the state of a Run after the record with the sequence number until, or after its last record if until is
// [Latest]. It does not check access; see [Agent.Find]. The snapshot stays charged to the context's memory account.
func (a Agent) Load(ctx context.Context, id string, until int64) (*Snapshot, error) {
	s := &Snapshot{console: a.Engine.ConsoleURL}
	err := runlog.Fold(ctx, a.Engine.Store, id, s.Size, func(record journal.Record) (bool, error) {
		return record.Seq != until, s.add(record)
	})
	if err != nil {
		return nil, runstore.Failure(err)
	}
	if s.Started == nil {
		return nil, NotFound(id)
	}
	return s, nil
}

func (s *Snapshot) add(record journal.Record) error {
	if s.partial {
		s.Seq = record.Seq
		return nil
	}
	message := Message{Seq: record.Seq}
	switch entry := record.Entry.(type) {
	case journal.RunStarted:
		message.FromUser = true
		message.Text = entry.Input
		message.Key = entry.Key
	case journal.MessageReceived:
		message.FromUser = true
		message.Text = entry.Input
		message.Key = entry.Key
	case journal.ModelCallFinished:
		message.Text = entry.Text
	case journal.RunFinished:
		message.Text = entry.IncompleteText
		message.Incomplete = true
	case journal.Suspended:
		if s.firstWait == 0 && entry.CallID != "" {
			s.firstWait = record.Seq
		}
	case journal.Resumed:
		s.DecidedBy = entry.Who()
	}
	if message.Text != "" {
		s.Messages = append(s.Messages, message)
		s.text = s.text + int64(len(message.Text))
		s.limitHistory()
	}
	return s.Add(record)
}

func (s *Snapshot) limitHistory() {
	for i := 0; s.text > MaxHistory && i < len(s.Messages)-1; i++ {
		if old := &s.Messages[i]; old.FromUser || slices.ContainsFunc(s.Messages[i+1:], func(later Message) bool { return !later.FromUser }) {
			s.text = s.text - int64(len(old.Text))
			old.Text = ""
		}
	}
}

// Size estimates the memory that the snapshot uses.
func (s *Snapshot) Size() int64 { return s.Summary.Size() + s.text }

// Release refunds the context's memory account, and reduces the snapshot to its IDs and sequence number if it is large.
// [Agent.Restore] reads the rest again. Call Release before a request waits for its Run: both use the tenant's memory
// budget, so a request that kept its memory could block the Run that it waits for.
func (s *Snapshot) Release(ctx context.Context) {
	s.shrink()
	membudget.From(ctx).Reset()
}

func (s *Snapshot) shrink() {
	if s.Size() > maxWhileWaiting {
		started := &journal.RunStarted{Spec: s.Started.Spec, Scope: s.Started.Scope, Conversation: s.Started.Conversation}
		*s = Snapshot{Summary: runlog.Summary{State: journal.State{RunID: s.RunID, Seq: s.Seq, Started: started}}, partial: true}
	}
}

// Restore reloads a snapshot from the store, at the same sequence number, if [Snapshot.Release] has dropped its
// content. Otherwise it does nothing.
func (a Agent) Restore(ctx context.Context, s *Snapshot) error {
	if !s.partial {
		return nil
	}
	whole, err := a.Load(ctx, s.RunID, s.Seq)
	if err == nil {
		*s = *whole
	}
	return err
}

// Update is what [Agent.Follow] yields: an event of a Run, and in the last update also the Run's state.
type Update struct {
	live.Event

	// Rested is the Run's state once it has finished or is suspended. It is nil in every update but the last.
	Rested *Snapshot
}

// Follow yields a Run's events after the snapshot s, and updates s with each record. It stops when the Run finishes or
// is suspended after s. That last update is the only one with Rested set. If ctx is done first, Follow yields an error
// instead. It calls [Snapshot.Release], so s may lack its content until the last update.
func (a Agent) Follow(ctx context.Context, s *Snapshot) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		s.Release(ctx)
		var last Update
		for step, err := range a.Watch(ctx, s.RunID, s.Seq, journal.DetailOutline) {
			if err == nil && step.Record.Entry != nil {
				err = s.add(step.Record)
				s.shrink()
			}
			if err == nil && (step.Type == journal.TypeRunFinished || step.Suspended != nil) {
				last = Update{Event: step.Event, Rested: s}
				break // so that the stream's memory is refunded before s is restored
			}
			if !yield(Update{Event: step.Event}, err) || err != nil {
				return
			}
		}
		if last.Rested == nil {
			yield(Update{}, cmp.Or(ctx.Err(), NotFound(s.RunID)))
		} else if err := a.Restore(ctx, s); err != nil {
			yield(Update{}, err)
		} else {
			yield(last, nil)
		}
	}
}

// Await waits until a Run is suspended or finished, and returns its state then. If the snapshot s already has such a
// state, Await returns s. Otherwise it calls observe, which may be nil, with each event after s.
func (a Agent) Await(ctx context.Context, s *Snapshot, observe func(live.Event)) (*Snapshot, error) {
	if s.Standing.Status.Rests() {
		return s, nil
	}
	var rested *Snapshot
	for update, err := range a.Follow(ctx, s) {
		if err != nil {
			return nil, err
		}
		rested = update.Rested
		if observe != nil {
			observe(update.Event)
		}
	}
	return rested, nil
}

// ConversationID returns the ID of the Run's conversation.
func (s *Snapshot) ConversationID() string { return cmp.Or(s.Started.Conversation, s.RunID) }
