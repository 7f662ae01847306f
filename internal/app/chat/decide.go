package chat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/elicitation"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// decideAll prompts the user for a decision on each waiting call, and then resumes the Run. It does nothing if
// the Run has records after seq.
func (s *Session) decideAll(ctx context.Context, view *view, seq int64) error {
	state, err := runstore.Summarize(ctx, s.Runtime.Runs().Store(), s.LastRun)
	if err != nil || state.Seq > seq {
		return err
	}
	if state.Wait != nil {
		return needsAuthorization(*state.Wait)
	}
	view.pause()
	for _, call := range state.Waiting() {
		view.print(view.transcript.Lines(journal.Record{Entry: *call.Wait}))
		err := s.decide(ctx, *call.Wait, psych.Seen(state.Seq))
		if _, decidedElsewhere := errors.AsType[*approval.NotWaiting](err); decidedElsewhere {
			s.Screen.note(err.Error())
		} else if err != nil {
			return err
		}
	}
	// Busy means that a serving process on the same store has claimed the Run.
	if _, err := s.Runtime.Resume(ctx, s.LastRun); failure.KindOf(err) != failure.KindBusy {
		return err
	}
	return nil
}

func (s *Session) decide(ctx context.Context, wait journal.Suspended, seen psych.DecisionOption) error {
	switch wait.Reason {
	case journal.ReasonApproval:
		return s.approve(ctx, wait, seen)
	case journal.ReasonInput:
		return s.answer(ctx, wait, seen)
	default:
		return needsAuthorization(wait)
	}
}

func needsAuthorization(wait journal.Suspended) error {
	return fmt.Errorf("server %q requires authorization: %s", wait.Server, wait.Because)
}

func (s *Session) approve(ctx context.Context, wait journal.Suspended, seen psych.DecisionOption) error {
	for {
		line, err := s.readDecision(ctx, "Approve "+visible.Line(wait.Name)+"? [y/N] (e to edit) ")
		if err != nil {
			return err
		}
		word, rest, _ := strings.Cut(line, " ")
		switch strings.TrimRight(strings.ToLower(word), ",.:") {
		case "y", "yes":
			if rest == "" { // "yes, but only half" is not an approval of this call
				return s.Runtime.Runs().Approve(ctx, s.LastRun, wait.CallID, s.By, seen)
			}
		case "e", "edit":
			if decided, err := s.approveEdited(ctx, wait, rest, seen); decided {
				return err
			}
			continue
		case "", "n", "no":
			return s.Runtime.Runs().Deny(ctx, s.LastRun, wait.CallID, s.By, rest, seen)
		}
		s.Screen.note("type y to approve, e to edit the arguments, or n and an optional reason to deny")
	}
}

// approveEdited approves a call with other arguments, and prompts for them if they are empty. It returns false if
// the user must be asked again, because the arguments are missing or invalid.
func (s *Session) approveEdited(ctx context.Context, wait journal.Suspended, arguments string, seen psych.DecisionOption) (decided bool, err error) {
	if arguments == "" {
		if arguments, err = s.readDecision(ctx, "Approve with these arguments instead (JSON; empty to go back): "); arguments == "" || err != nil {
			return err != nil, err
		}
	}
	err = s.Runtime.Runs().Approve(ctx, s.LastRun, wait.CallID, s.By, seen, psych.WithArguments(json.RawMessage(arguments)))
	if runstore.IsInvalidEdit(err) {
		s.Screen.note(visible.Line(err.Error()))
		return false, nil
	}
	return true, err
}

func (s *Session) answer(ctx context.Context, wait journal.Suspended, seen psych.DecisionOption) error {
	requests, err := elicitation.Parse(wait.Input.Requests)
	if err != nil {
		return err
	}
	for {
		line, err := s.readDecision(ctx, "Answer as JSON, or n to decline: ")
		if err != nil {
			return err
		}
		if slices.Contains([]string{"", "n", "no"}, strings.ToLower(line)) {
			return s.Runtime.Runs().Decline(ctx, s.LastRun, wait.CallID, s.By, seen)
		}
		if err = elicitation.Check(requests, []byte(line)); err == nil {
			return s.Runtime.Runs().Answer(ctx, s.LastRun, wait.CallID, s.By, json.RawMessage(line), seen)
		}
		s.Screen.note(err.Error())
	}
}

func (s *Session) readDecision(ctx context.Context, label string) (string, error) {
	line, err := s.Prompt.Read(ctx, label)
	if errors.Is(err, io.EOF) {
		s.Screen.note("no decision was made, so the run is cancelled")
		if !s.Prompt.Interactive() {
			err = errors.New("the input ended while a call was waiting")
		}
	}
	return strings.TrimSpace(line), err
}
