package conversation

import (
	"context"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// isIn reports whether a Run was started or steered by a message with this one's idempotency key.
func (d *delivery) isIn(run *journal.State) bool {
	if d.Key == "" {
		return false
	}
	// A retry has a key that admission derived, and no message of its own. So a retry never counts, even if the keys
	// are equal.
	if run.Started.Key == d.Key && run.Started.Retries == "" {
		return true
	}
	return slices.ContainsFunc(run.Received, func(message journal.MessageReceived) bool { return message.Key == d.Key })
}

// FindByKey returns the ID of the Run that has received the message with an idempotency key, or "" if none of the
// conversation's recent Runs has.
func (s *Service) FindByKey(ctx context.Context, scope messages.Scope, conversation, key string) (string, error) {
	d := &delivery{Service: s}
	d.Scope = scope
	d.Conversation = conversation
	d.Key = key
	return d.findByKey(ctx, "")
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
	delivered := Delivery{RunID: run.RunID, Conversation: d.Conversation, Seq: 1, Repeated: true}
	input := run.Started.Input
	attachments := run.Started.Attachments
	zone := run.Started.TimeZone
	options := run.Started.OptionsDigest
	if run.Started.Key != d.Key {
		for record, err := range runlog.Each(ctx, d.Store, run.RunID, 1, journal.DetailOutline) {
			if err != nil {
				return Delivery{}, runstore.Failure(err)
			}
			if message, ok := record.Entry.(journal.MessageReceived); ok && message.Key == d.Key {
				input = message.Input
				attachments = message.Attachments
				zone = message.TimeZone
				options = message.OptionsDigest
				delivered.Seq = record.Seq
				delivered.Steered = true
			}
		}
	}
	otherContent := input != d.Input || !admission.SameAttachments(attachments, d.Attachments)
	otherZone := zone != "" && d.TimeZone != "" && zone != d.TimeZone
	// A chat client may word its instructions differently in each request, for example by including the time. So do not
	// compare them if the client named a thread. Also skip them if the message steered a Run and has none, because that
	// Run may have instructions from the message that started it.
	comparesInstructions := d.Thread == "" && (d.Instructions != "" || !delivered.Steered)
	otherInstructions := comparesInstructions && d.Instructions != run.Started.Instructions
	if otherContent || otherZone || otherInstructions {
		return Delivery{}, failure.New(failure.KindInvalidArguments,
			fmt.Sprintf("idempotency key %q was used for a different message in run %s", d.Key, run.RunID), errcode.KeyReused)
	}
	if !d.SameOptions(options) {
		return Delivery{}, failure.New(failure.KindInvalidArguments, fmt.Sprintf(
			"idempotency key %q was used in run %s for the same message with another mode or other options; use a new key",
			d.Key, run.RunID), errcode.KeyReused)
	}
	return delivered, nil
}
