package a2aserver

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/psych-systems/psych-go/approval/elicitation"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const approvalHint = `Reply "approve" or "deny".`

// decidable returns the waits that a message can resolve.
func decidable(run *agentrun.Snapshot) []agentrun.Wait {
	return slices.DeleteFunc(agentrun.Waits(&run.Summary), func(wait agentrun.Wait) bool { return waitkind.Of(wait.Suspended).Accept == "" })
}

// noteName returns the name of the note that holds the sequence number at which a decision first arrived. Without
// the note, a repeated "approve" would also approve the task's next call.
func noteName(message *a2a.Message) string {
	return inventory.A2ADecision.Name(string(message.TaskID), fmt.Sprintf("%x", sha256.Sum256([]byte(message.ID))))
}

// refusedNote is the note of a message that answered a wait which had ended, and refusedSeq is how seenBy reports it.
const refusedNote, refusedSeq = "refused", -1

// seenBy returns the task's sequence number when a decision first arrived, or 0 if the message is new.
func (h *Handler) seenBy(ctx context.Context, message *a2a.Message) (int64, error) {
	note, err := h.Features().Notes.Note(ctx, h.Caller.Scope, noteName(message))
	if note == nil {
		return 0, runstore.Failure(err)
	}
	if string(note) == refusedNote {
		return refusedSeq, nil
	}
	return strconv.ParseInt(string(note), 10, 64)
}

// show records that the response describes the task's waits.
func (h *Handler) show(ctx context.Context, run *agentrun.Snapshot) {
	if waits := decidable(run); len(waits) > 0 && run.Standing.Status == journal.StatusSuspended {
		h.Show(ctx, run, waits[0])
	}
}

// summarize reports whether a message has the form of a decision, and whether it names the call of each one.
func summarize(message *a2a.Message) (isDecision, namesCalls bool) {
	var texts []string
	data := 0
	named := 0
	for _, part := range message.Parts {
		texts = append(texts, part.Text())
		if part.Data() == nil {
			continue
		}
		var fields struct {
			CallID                    string `json:"call_id"`
			Approved, Answer, Decline any
		}
		encoded, _ := json.Marshal(part.Data()) // it was decoded from JSON
		_ = json.Unmarshal(encoded, &fields)    // decisionFromData reports errors
		data++
		if fields.CallID != "" {
			named++
		}
		isDecision = isDecision || fields.Approved != nil || fields.Answer != nil || fields.Decline != nil
	}
	_, isConsent := agentrun.ParseConsent(strings.Join(texts, "\n"))
	return isDecision || isConsent, data > 0 && named == data
}

// decide records the decisions of a new message. If they name no call, they apply only to a wait that the caller was shown.
func (h *Handler) decide(ctx context.Context, message *a2a.Message, run *agentrun.Snapshot) (_ *agentrun.Snapshot, err error) {
	_, applies := summarize(message)
	if !applies {
		if applies, err = h.WasShown(ctx, run, decidable(run)[0]); err != nil {
			return nil, err
		}
	}
	var decisions []agentrun.Decision
	note := refusedNote
	if applies {
		if decisions, err = h.readDecisions(message, run); err != nil {
			return nil, err
		}
		if applies, err = h.identifiesApprovals(ctx, run, decisions); err != nil {
			return nil, err
		}
	}
	if applies {
		note = strconv.FormatInt(run.Seq, 10)
	}
	if err := h.Features().Notes.PutNote(ctx, h.Caller.Scope, noteName(message), []byte(note), inventory.A2ADecision.Lifetime); err != nil {
		return nil, runstore.Failure(err)
	}
	switch seen, err := h.seenBy(ctx, message); {
	case err != nil:
		return nil, err
	case !applies || (seen != run.Seq && seen != 0): // it is refused, or a concurrent request with the same message came first
		return h.decideAgain(ctx, message, cmp.Or(seen, refusedSeq))
	}
	return h.record(ctx, run, decisions, false)
}

// identifiesApprovals reports whether none of the approvals among decisions may be meant for an earlier wait of its call.
func (h *Handler) identifiesApprovals(ctx context.Context, run *agentrun.Snapshot, decisions []agentrun.Decision) (bool, error) {
	for _, wait := range decidable(run) {
		approves := func(d agentrun.Decision) bool { return d.Action == waitkind.Approve && d.CallID == wait.CallID }
		if !slices.ContainsFunc(decisions, approves) {
			continue
		}
		if identified, err := h.IsIdentified(ctx, run, wait); !identified || err != nil {
			return false, err
		}
	}
	return true, nil
}

// decideAgain records those decisions of a repeated message that its first request did not. A message that was
// refused stays refused, although the response has since shown the new wait.
func (h *Handler) decideAgain(ctx context.Context, message *a2a.Message, seen int64) (*agentrun.Snapshot, error) {
	h.refused = seen == refusedSeq
	if h.refused {
		return h.Load(ctx, string(message.TaskID), agentrun.Latest)
	}
	run, err := h.Load(ctx, string(message.TaskID), seen)
	if err != nil {
		return nil, err
	}
	decisions, err := h.readDecisions(message, run)
	if err != nil {
		return nil, err
	}
	return h.record(ctx, run, decisions, true)
}

// record applies decisions to the waits of run, and returns the task's new state.
func (h *Handler) record(ctx context.Context, run *agentrun.Snapshot, decisions []agentrun.Decision, repeated bool) (*agentrun.Snapshot, error) {
	for i := range decisions {
		decisions[i].Relayed = true
	}
	switch err := h.Decide(ctx, run.RunID, run.Started.Scope, decisions...); {
	case repeated && agentrun.IsDecided(err):
	case agentrun.IsLate(err):
		return nil, errorf(a2a.ErrUnsupportedOperation, "%v", err)
	case err != nil:
		return nil, err
	}
	return h.Load(ctx, run.RunID, agentrun.Latest)
}

// readDecisions returns a valid decision for each data part of a message. A message without data parts decides the
// first wait by its text.
func (h *Handler) readDecisions(message *a2a.Message, run *agentrun.Snapshot) ([]agentrun.Decision, error) {
	var (
		waits     = decidable(run)
		decisions []agentrun.Decision
		texts     []string
	)
	for i, part := range message.Parts {
		switch value := part.Content.(type) {
		case a2a.Text:
			texts = append(texts, string(value))
		case a2a.Data:
			d, err := decisionFromData(value, waits)
			if err != nil {
				return nil, errorf(a2a.ErrInvalidParams, "message.parts[%d]: %v", i, err)
			}
			decisions = append(decisions, d)
		default:
			return nil, errorf(a2a.ErrUnsupportedContentType, "message.parts[%d]: the task waits for a decision, which cannot be a file", i)
		}
	}
	if len(decisions) == 0 && len(waits) > 0 {
		d, err := decisionFromText(strings.Join(texts, "\n\n"), waits[0])
		if err != nil {
			return nil, errorf(a2a.ErrInvalidParams, "%v", err)
		}
		decisions = append(decisions, d)
	}
	// A task's status shows its waits, but not the messages that the Run has received since.
	for i, d := range decisions {
		decided := slices.IndexFunc(waits, func(wait agentrun.Wait) bool { return wait.CallID == d.CallID })
		decisions[i].Seen = waits[decided].Seq
	}
	return decisions, h.checkDecisions(run.Started.Scope, decisions) // before the message is noted
}

// checkDecisions is like [agentrun.Service.Check], but lets no caller approve without a role. Elsewhere, a user may confirm the
// repeat of their own call. An A2A caller is usually another model, which may be the one that keeps repeating it.
func (h *Handler) checkDecisions(owner messages.Scope, decisions []agentrun.Decision) error {
	approves := slices.ContainsFunc(decisions, func(d agentrun.Decision) bool { return d.Action == waitkind.Approve })
	if approves && !h.Caller.Approves(owner) {
		return runstore.ErrNotApprover
	}
	return h.Check(owner, decisions...)
}

func decisionFromText(text string, wait agentrun.Wait) (d agentrun.Decision, err error) {
	d.CallID = wait.CallID
	if wait.Input != nil {
		d.Action = waitkind.Answer
		d.Answer, err = agentrun.AnswerFromText(wait.Suspended, text)
		return d, err
	}
	yes, ok := agentrun.ParseConsent(text)
	if !ok {
		return d, fmt.Errorf(`the task waits for the approval of %s; reply "approve" or "deny"`, wait.Name)
	}
	d.Action = agentrun.Verdict(yes)
	return d, nil
}

// decisionFromData reads a data part that resolves one wait. Its call_id may be absent if only one call waits.
func decisionFromData(data a2a.Data, waits []agentrun.Wait) (d agentrun.Decision, err error) {
	var approved *bool
	var decline bool
	encoded, _ := json.Marshal(data.Value) // it was decoded from JSON
	if err := agentrun.DecodeFields(encoded, agentrun.Fields{
		"call_id":    &d.CallID,
		"approved":   &approved,
		"why":        &d.Why,
		"decided_by": &d.DecidedBy,
		"arguments":  &d.Arguments,
		"answer":     &d.Answer,
		"decline":    &decline,
	}); err != nil {
		return d, err
	}
	i := slices.IndexFunc(waits, func(wait agentrun.Wait) bool { return wait.CallID == d.CallID || (d.CallID == "" && len(waits) == 1) })
	if i < 0 {
		return d, errors.New("call_id must name one of the waits in the task's status")
	}
	wait := waits[i]
	d.CallID = wait.CallID
	switch {
	case wait.Input == nil && (approved == nil || d.Answer != nil || decline):
		return d, fmt.Errorf("call %s waits for approval; set approved to true or false", d.CallID)
	case wait.Input == nil:
		d.Action = agentrun.Verdict(*approved)
	case approved != nil || decline == (d.Answer != nil):
		return d, fmt.Errorf("call %s waits for input; set either answer or decline: true", d.CallID)
	case decline:
		d.Action = waitkind.Decline
	default:
		requests, _ := elicitation.Parse(wait.Input.Requests) // validated before it was recorded
		d.Action = waitkind.Answer
		err = elicitation.Check(requests, d.Answer)
	}
	return d, err
}
