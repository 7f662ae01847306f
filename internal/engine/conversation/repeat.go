package conversation

import (
	"context"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/requestkey"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// keyedMessage is a stored message, with what is needed to compare it with a repeat.
type keyedMessage struct {
	journal.MessageReceived
	run *journal.State
	// seq is the number of the message's record, which is 1 if the message started the Run.
	seq int64
}

func (m *keyedMessage) steered() bool { return m.seq > 1 }

func firstMessage(run *journal.State) *keyedMessage {
	return &keyedMessage{run: run, seq: 1, MessageReceived: journal.MessageReceived{
		Input:         run.Started.Input,
		Attachments:   run.Started.Attachments,
		Key:           run.Started.Key,
		OptionsDigest: run.Started.OptionsDigest,
		TimeZone:      run.Started.TimeZone,
	}}
}

// hasKey reports whether a Run was started or steered by a message whose stored idempotency key matches key.
func hasKey(run *journal.State, key string, matches func(stored, key string) bool) bool {
	// A retry has a key that admission derived, and no message of its own. So a retry never counts, even if the keys
	// are equal.
	if run.Started.Retries == "" && matches(run.Started.Key, key) {
		return true
	}
	return slices.ContainsFunc(run.Received, func(message journal.MessageReceived) bool { return matches(message.Key, key) })
}

// mayBeIn is like [delivery.isIn], but reads no records. Only its result false is certain.
func (d *delivery) mayBeIn(run *journal.State) bool {
	return hasKey(run, d.Key, requestkey.Matches) || hasKey(run, d.Key, requestkey.MatchesLossy)
}

// isIn reports whether a Run was started or steered by a message with this one's idempotency key.
func (d *delivery) isIn(ctx context.Context, run *journal.State) (bool, error) {
	if !hasKey(run, d.Key, requestkey.MatchesLossy) {
		return hasKey(run, d.Key, requestkey.Matches), nil
	}
	earlier, err := d.readEarlier(ctx, run)
	return earlier != nil, err
}

// readEarlier returns the message of a Run that has this one's idempotency key, or nil. It reads a steering message from
// its record, because a summary lacks the content.
func (d *delivery) readEarlier(ctx context.Context, run *journal.State) (*keyedMessage, error) {
	if first := firstMessage(run); d.sharesKey(first) {
		return first, nil
	}
	for record, err := range runlog.Each(ctx, d.Store, run.RunID, 1, journal.DetailOutline) {
		if err != nil {
			return nil, runstore.Failure(err)
		}
		received, ok := record.Entry.(journal.MessageReceived)
		if !ok {
			continue
		}
		message := &keyedMessage{MessageReceived: received, run: run, seq: record.Seq}
		if d.sharesKey(message) {
			return message, nil
		}
	}
	return nil, nil
}

// sharesKey reports whether an earlier message has this one's idempotency key. Release 0.10.0 stored different binary keys
// as the same text, so a message with that text counts only if it is identical.
func (d *delivery) sharesKey(earlier *keyedMessage) bool {
	if requestkey.Matches(earlier.Key, d.Key) {
		return true
	}
	return requestkey.MatchesLossy(earlier.Key, d.Key) && d.checkSame(earlier) == nil
}

// FindByKey returns the ID of the Run that has received the message with an idempotency key, or "" if none of the
// conversation's recent Runs has. If 0.10.0 has stored that message, it may have had another binary key, so the caller
// must compare the messages through [admission.Request.Repeats].
func (s *Service) FindByKey(ctx context.Context, scope messages.Scope, conversation, key string) (string, error) {
	find := func(matches func(stored, key string) bool) (string, error) {
		return s.findRecent(ctx, scope, conversation, func(run *journal.State) (bool, error) { return hasKey(run, key, matches), nil })
	}
	id, err := find(requestkey.Matches)
	if id != "" || err != nil || !requestkey.IsBinary(key) {
		return id, err
	}
	return find(requestkey.MatchesLossy)
}

// findRecent returns the ID of the newest of a conversation's recent Runs for which wanted returns true, or "".
func (s *Service) findRecent(ctx context.Context, scope messages.Scope, conversation string, wanted func(*journal.State) (bool, error)) (string, error) {
	recent, err := s.Features.Searcher.Search(ctx, journal.Filter{
		Query:        journal.Query{Tenant: scope.Tenant, Principal: scope.Principal, Limit: maxKeySearch},
		Conversation: conversation,
		Kind:         journal.KindAgent,
	})
	if err != nil {
		return "", runstore.Failure(err)
	}
	for _, info := range recent {
		run, err := runstore.Find(ctx, s.Store, info.RunID)
		if err != nil {
			return "", err
		}
		if run == nil || info.Scope != scope {
			continue
		}
		if found, err := wanted(&run.State); found || err != nil {
			return info.RunID, err
		}
	}
	return "", nil
}

// confirmRepeat is [Service.Send] for a message with [admission.Request.Repeats].
func (d *delivery) confirmRepeat(ctx context.Context) (Delivery, error) {
	checked, err := admission.Validate(d.Request)
	if err != nil {
		return Delivery{}, err
	}
	d.Request = checked.Request
	earlier, err := runstore.Summarize(ctx, d.Store, d.Repeats)
	if err != nil {
		return Delivery{}, err
	}
	return d.repeat(ctx, earlier)
}

// repeat returns the Delivery of the message in run that has the same idempotency key. It fails with
// [errcode.KeyReused] if that message has other content or options.
func (d *delivery) repeat(ctx context.Context, run *runlog.Summary) (Delivery, error) {
	earlier, err := d.readEarlier(ctx, &run.State)
	if err != nil {
		return Delivery{}, err
	}
	if earlier == nil { // a branch finds its Run by an ID that is derived from the key, in whatever form that is stored
		earlier = firstMessage(&run.State)
	}
	if err := d.checkSame(earlier); err != nil {
		return Delivery{}, err
	}
	return Delivery{RunID: run.RunID, Conversation: d.Conversation, Seq: earlier.seq, Steered: earlier.steered(), Repeated: true}, nil
}

// checkSame fails with [errcode.KeyReused] if an earlier message has other content or options than this one.
func (d *delivery) checkSame(earlier *keyedMessage) error {
	run := earlier.run
	otherContent := !requestkey.SameText(earlier.Input, d.Input) || !admission.SameAttachments(earlier.Attachments, d.Attachments)
	otherZone := earlier.TimeZone != "" && d.TimeZone != "" && earlier.TimeZone != d.TimeZone
	// A chat client may word its instructions differently in each request, for example by including the time. So do not
	// compare them if the client named a thread. Also skip them if the message steered a Run and has none, because that
	// Run may have instructions from the message that started it.
	comparesInstructions := d.Thread == "" && (d.Instructions != "" || !earlier.steered())
	otherInstructions := comparesInstructions && !requestkey.SameText(run.Started.Instructions, d.Instructions)
	if otherContent || otherZone || otherInstructions {
		return failure.New(failure.KindInvalidArguments,
			fmt.Sprintf("idempotency key %q was used for a different message in run %s", d.Key, run.RunID), errcode.KeyReused)
	}
	if !d.SameOptions(earlier.OptionsDigest) {
		return failure.New(failure.KindInvalidArguments, fmt.Sprintf(
			"idempotency key %q was used in run %s for the same message with another mode or other options; use a new key",
			d.Key, run.RunID), errcode.KeyReused)
	}
	return nil
}
