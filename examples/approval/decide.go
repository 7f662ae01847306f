package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
)

// decide shows a Run's first held call to a person, and records their decision.
func decide(ctx context.Context, in io.Reader, out io.Writer, approver psych.Approver, runID string) error {
	run, err := approver.Get(ctx, runID)
	if err != nil || len(run.Waits) == 0 {
		return err
	}
	shown, err := approver.Briefing(ctx, runID)
	if err != nil {
		return err
	}
	wait := run.Waits[0]
	printBriefing(out, shown, wait.CallID)
	fmt.Fprintf(out, "Approve %s %q? [y/N] ", wait.Name, wait.Arguments)
	answer := bufio.NewScanner(in)
	if !answer.Scan() {
		return answer.Err()
	}
	if answer.Text() != "y" {
		return approver.Deny(ctx, runID, wait.CallID, "the approver declined", psych.Seen(run.Seq))
	}

	// Seen protects against a newer call or steering message, but not against a message that was queued while the person was reading.
	current, err := approver.Briefing(ctx, runID)
	if err != nil {
		return err
	}
	if !reflect.DeepEqual(current, shown) {
		return errors.New("nothing was approved, because the conversation has changed; run this again")
	}
	return approver.Approve(ctx, runID, wait.CallID, psych.Seen(run.Seq))
}

// printBriefing quotes what users and models wrote, because it could contain a terminal's control characters.
func printBriefing(out io.Writer, briefing approval.Briefing, callID string) {
	for _, write := range briefing.EarlierWrites {
		fmt.Fprintf(out, "Sent earlier: %d × %s %q (%s)\n", write.Times, write.Tool, write.Arguments, write.Outcome)
		if slices.Contains(write.SameAs, callID) || write.Uncompared > 0 {
			fmt.Fprintln(out, "The waiting call may repeat that.")
		}
	}
	for _, write := range briefing.UnknownWrites {
		fmt.Fprintf(out, "No response, so it may have taken effect: %s %q\n", write.Tool, write.Arguments)
	}
	for _, message := range briefing.LaterMessages {
		fmt.Fprintf(out, "Message since the call: %q\n", message.Input[message.TypedFrom:])
	}
	if briefing.LaterMessagesOmitted || briefing.LaterMessagesUnavailable || briefing.EarlierWritesUnavailable {
		fmt.Fprintln(out, "There may be more messages or earlier calls.")
	}
}
