package chat

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// reply records the request's replies, such as approvals and tool results, as decisions on a Run. It ignores replies to
// waits that are no longer pending. It converts all replies before it records any, so a malformed one leaves the Run
// unchanged.
func (s Service) reply(ctx context.Context, run string, r *Request) error {
	if len(r.Replies) == 0 {
		return nil
	}
	defer membudget.Mark(ctx)()
	summary, err := s.Runs().Retain(ctx, run, nil)
	if err != nil {
		return err
	}
	latest := map[ID]Reply{}
	for _, reply := range r.Replies {
		if reply.Wait.Run != run {
			return &UnknownRun{reply.Wait.Run}
		}
		latest[reply.Wait] = reply
	}
	var decisions []agentrun.Decision
	for _, wait := range s.waitsOf(summary) {
		reply, ok := latest[wait.ID]
		if !ok {
			continue
		}
		d, err := s.decision(ctx, wait, reply)
		if err != nil {
			return err
		}
		if d.Action != "" {
			decisions = append(decisions, d)
		}
	}
	if i := slices.IndexFunc(decisions, isResult); i >= 0 {
		if decisions[i].Context, err = s.changedContext(r, summary.NextClientContext()); err != nil {
			return err
		}
	}
	if err := s.Decide(ctx, run, summary.Started.Scope, decisions...); !agentrun.IsLate(err) {
		return err
	}
	return nil // the stream reports the outcome
}

func isResult(d agentrun.Decision) bool {
	return d.Action == waitkind.Return || d.Action == waitkind.Fail
}

// earlierAnswers returns the tool results and answers that a request with a new user message has for the previous Run,
// and that Run's ID. There are none unless that Run still waits for them. For example, CopilotKit sends the result of a
// tool with followUp: false only when the user writes again, and the model should still see it. Approvals are omitted,
// because the new message supersedes the calls that they would start.
func (a *alignment) earlierAnswers(ctx context.Context) (id string, _ []agentrun.Decision, _ error) {
	replies := slices.Concat(a.Earlier, a.Replies)
	if len(replies) == 0 || a.latest.Status.Ended() {
		return "", nil, nil
	}
	run, err := a.find(ctx, replies[len(replies)-1].Wait.Run)
	if run == nil || run.Status.Ended() {
		return "", nil, err
	}
	answers, err := a.pendingAnswers(ctx, run.RunID, replies)
	return run.RunID, answers, err
}

// pendingAnswers returns a decision for each reply that answers a pending question or client tool call of the Run. It
// ignores the waits of sub-agents. It skips an invalid reply instead of failing. The client resends its history with
// every request, so an error would block all its later messages.
func (s Service) pendingAnswers(ctx context.Context, run string, replies []Reply) (answers []agentrun.Decision, err error) {
	defer membudget.Mark(ctx)()
	summary, err := s.Runs().Retain(ctx, run, nil)
	if err != nil {
		return nil, err
	}
	for _, wait := range s.waitsOf(summary) {
		i := slices.IndexFunc(replies, func(reply Reply) bool { return reply.Wait == wait.ID })
		ofSubAgent := wait.Origin != journal.Origin{}
		takesAnswer := wait.Kind == waitkind.ClientTool || wait.Kind == waitkind.Question
		if i < 0 || ofSubAgent || !takesAnswer {
			continue
		}
		if d, invalid := s.decision(ctx, wait, replies[i]); invalid == nil && d.Validate() == nil {
			answers = append(answers, d)
		}
	}
	return answers, nil
}

// decision converts a client's reply to the decision to record for a wait. The decision's Action is "" if the wait
// takes none, as with a wait for OAuth consent.
func (s Service) decision(ctx context.Context, wait Wait, reply Reply) (d agentrun.Decision, err error) {
	row := waitkind.Of(wait.Suspended)
	d = agentrun.Decision{Action: row.Accept, CallID: wait.CallID, Seen: wait.Seq, Result: reply.Result}
	switch {
	case reply.Cancelled:
		d.Action = row.Reject
	case d.Action == waitkind.Answer:
		d.Result = "" // it is the answer again, as text
		d.Answer, err = wait.answer(reply.Answer)
	case d.Action == waitkind.Approve:
		var given Approval
		if reply.Approval != nil {
			if given, err = reply.Approval(); err != nil {
				return d, err
			}
		}
		if given.Approved == nil {
			return d, agentrun.Invalid(`the response to %s must have "approved": true or false`, wait.ID)
		}
		d.Action = agentrun.Verdict(*given.Approved)
		d.Why = given.Reason
		d.DecidedBy = given.DecidedBy
		d.Arguments = given.Arguments
		if *given.Approved {
			err = s.checkUnedited(ctx, wait, given.Shown)
		}
	}
	return d, err
}

// checkUnedited rejects an approval if the client has changed its copy of the call's arguments. Otherwise a user
// who lowers a refund from 500 to 5 would approve 500.
func (s Service) checkUnedited(ctx context.Context, wait Wait, shown json.RawMessage) error {
	if rawjson.Absent(shown) || sameValue(shown, wait.Arguments) {
		return nil
	}
	// The model may have called the tool indirectly, through call_tool. The wait then has the inner tool's arguments,
	// whereas the client may show the arguments of call_tool. So also compare with the arguments that the model wrote.
	turn := 0
	for record, err := range s.Runs().Records(ctx, wait.ID.Run, 0, journal.DetailJSON) {
		if err != nil {
			return runstore.Failure(err)
		}
		switch entry := record.Entry.(type) {
		case journal.TurnStarted:
			turn = entry.Turn
		case journal.ModelCallFinished:
			if i := wait.Call.Call - 1; turn == wait.ID.Turn && i >= 0 && i < len(entry.ToolCalls) && sameValue(shown, []byte(entry.ToolCalls[i].Arguments)) {
				return nil
			}
		}
	}
	return agentrun.Invalid("the input of %s was changed, but this protocol cannot edit a call; use POST /v1/runs/%s/approve with arguments", wait.ID, wait.ID.Run)
}

// sameValue reports whether shown, the client's copy of a call's arguments, equals arguments apart from the changes
// that a JavaScript client makes. Such a client rounds numbers to float64, and has a string for arguments that are not
// JSON.
func sameValue(shown, arguments []byte) bool {
	var got, want any
	if json.Unmarshal(arguments, &want) != nil {
		want = string(arguments)
		if strings.TrimSpace(string(arguments)) == "" {
			want = map[string]any{}
		}
	}
	return json.Unmarshal(shown, &got) == nil && reflect.DeepEqual(got, want)
}
