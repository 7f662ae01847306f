package chat

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// DroppedMessage is the line above a [Notice] that reports [End.DroppedMessage] to the user.
const DroppedMessage = "Neither the agent nor an approver got your last message, because the Run was waiting. It changes nothing about the pending request."

// Notice returns text that tells the user what a suspended Run waits for. It is for a protocol, such as OpenAI's chat
// completions, that can show this only as an assistant message. The last line names the Run, as in "Run run_… is
// waiting for approval." The client sends that message back with its next request, which lets the server find the Run
// again. mayRegenerate is the result of [Request.MayRegenerate].
func Notice(run string, waits []Wait, mayRegenerate bool) string {
	lines := make([]string, 0, len(waits)+1)
	for _, wait := range waits {
		lines = append(lines, wait.Describe())
	}
	// The response ends with the notice, so the client does not see the Run continue after the login.
	if slices.ContainsFunc(waits, func(wait Wait) bool { return wait.Link() != "" }) {
		lines = append(lines, AfterLogin(mayRegenerate))
	}
	if asksToRepeat(waits) {
		lines = append(lines, `Reply "yes" or "no".`)
	}
	// The user's next message is taken as the answer only if the client's copy of the notice equals the Run's current
	// notice. The agent may ask the same question twice, so add a reference that makes the two notices differ.
	isQuestion := len(waits) == 1 && waits[0].Kind == waitkind.Question
	if isQuestion || asksToRepeat(waits) {
		lines = append(lines, referenceLine(waits[0].Seq))
	}
	return strings.Join(append(lines, waitingLine(run, waits[0].Reason)), "\n")
}

func referenceLine(seq int64) string { return "(Reference " + strconv.FormatInt(seq, 10) + ")" }

func waitingLine(run string, reason journal.Reason) string {
	return "Run " + run + " is waiting for " + string(reason) + "."
}

// MayRegenerate reports whether this client gets the same Run, however that ends, if its user regenerates a [Notice].
// Such a request lacks the notice, so only a thread ID links it to the Run. It still starts a second Run if it has a new
// idempotency key, or if the Run has failed and the client does not declare that it sends its full history.
func (r *Request) MayRegenerate() bool { return r.Thread != "" && r.FullHistory && r.Key == "" }

// AfterLogin tells the user how to get the answer of a Run that has continued after a login.
func AfterLogin(mayRegenerate bool) string {
	if mayRegenerate {
		return "After the login, regenerate this response to get the answer."
	}
	return "After the login, send another message to get the answer. Do not regenerate, which could repeat the request."
}

// endsWithNotice reports whether a client's message ends with the given [Notice]. The client may have received its copy
// from an earlier release, which escaped more characters. So a character equals its escape here.
func endsWithNotice(message, notice string) bool {
	canonical := func(text string) string { return visible.UnescapeString(visible.Lines(text)) }
	return strings.HasSuffix(canonical(strings.TrimSpace(message)), canonical(notice))
}

// noticedRun returns the Run that is named by the [Notice] at the end of text, or "" if there is none.
func noticedRun(text string) string {
	text = strings.TrimSpace(text)
	rest, isRun := strings.CutPrefix(text[strings.LastIndexByte(text, '\n')+1:], "Run ")
	run, reason, _ := strings.Cut(rest, " is waiting for ")
	if isRun && IsRunID(run) && slices.ContainsFunc(waitkind.Table, func(row *waitkind.Row) bool { return reason == string(row.Reason)+"." }) {
		return run
	}
	return ""
}

// anchor is a Run that the request's last assistant message refers to, either through a [Notice] or through the IDs of
// its tool calls. For a request without a thread ID, it is the only link to an existing conversation.
type anchor struct {
	journal.RunInfo

	// message is the index of the assistant message that names the Run.
	message int
	// noticed is set if that message ends with a notice. Otherwise it has calls, and the request has their results.
	noticed bool
	// known is the part of the Run's output that the client had received when it got the notice, and that need not be
	// sent again.
	known Known
	// withdrawn is set if the user has replied to the notice of a login instead of logging in.
	withdrawn bool
}

// findAnchor looks for a Run that the request's last assistant message refers to. If there is one, it sets a.anchor and
// a.conversation. Anyone can forge such a message, so findAnchor ignores a Run of another Scope or Spec. The message
// then counts as ordinary text.
//
// If the request has a thread ID, its conversation is already known. findAnchor then considers the assistant message
// only if no user message follows it, as when the user presses a chat UI's Continue button.
func (a *alignment) findAnchor(ctx context.Context) error {
	i := len(a.Messages) - 1
	for i >= 0 && a.Messages[i].Role != model.RoleAssistant {
		i--
	}
	if (a.Thread != "" && i < a.last) || a.Known.Run != "" || i < 0 {
		return nil
	}
	run := noticedRun(a.Messages[i].Text)
	noticed := run != ""
	if n := len(a.Earlier); !noticed && n > 0 && a.Earlier[n-1].Wait.Run == a.Messages[i].Run {
		run = a.Messages[i].Run
	}
	found, err := a.find(ctx, run)
	if found != nil {
		a.anchor = &anchor{RunInfo: *found, message: i, noticed: noticed}
		a.conversation = found.Conversation
	}
	return err
}

// atNotice returns a cursor in the Run that is named by a [Notice] in the request's last assistant message. It does so
// if that Run is still waiting, or if no user message follows the notice. The request must then not start a new Run. In
// all other cases, atNotice returns the zero Cursor.
//
// While the Run waits, a user message after the notice is reported as dropped, unless the notice shows a question that
// is the Run's only wait. The message is then recorded as the answer. If the Run waits only for servers to be connected,
// the message is sent as usual, which ends those waits. If the Run waits for a login that it cannot do without, the message
// interrupts the Run, as in a thread, even if the notice shows an earlier wait. It may be "Never mind", so a later login
// must not continue that Run.
func (a *alignment) atNotice(ctx context.Context) (Cursor, error) {
	at := a.anchor
	if at == nil || !at.noticed || (at.Status.Ended() && at.message < a.last) {
		return Cursor{}, nil
	}
	defer membudget.Mark(ctx)()
	turn := 0
	var received receipt
	if at.message < a.last {
		received.text = a.Messages[a.last].Text
	}
	summary, err := a.Runs().Retain(ctx, at.RunID, func(record journal.Record) {
		received.observe(record.Entry)
		if started, ok := record.Entry.(journal.TurnStarted); ok {
			turn = started.Turn
		} else if record.Entry.Type() == journal.TypeSuspended && at.known.Run == "" {
			at.known = Known{Run: at.RunID, Turn: turn} // the notice is that of this wait, or of a later one
		}
	})
	if err != nil {
		return Cursor{}, err
	}
	waits := a.waitsOf(summary)
	waiting := len(waits) > 0 && summary.Cancelled == nil
	isCurrent := waiting && endsWithNotice(a.Messages[at.message].Text, Notice(at.RunID, waits, a.MayRegenerate()))
	if isCurrent {
		at.known = Known{Run: at.RunID, Turn: summary.Turn, NoticeSeq: summary.Seq}
	}
	// A client may repeat a request whose message has answered or steered the Run, which has since reached another wait.
	isRepeat := !isCurrent && received.found
	switch {
	case at.message > a.last:
	case !waiting, runstore.WaitsOnlyToConnect(&summary.State):
		return Cursor{}, nil
	case !isRepeat && slices.ContainsFunc(waits, isRequiredLogin):
		at.withdrawn = summary.Resting // otherwise a login has woken the Run, and the message steers it
		return Cursor{}, nil
	case isCurrent && len(waits) == 1 && waits[0].Kind == waitkind.Question:
		if a.Refusal != nil {
			return Cursor{}, a.Refusal
		}
		return Cursor{Run: at.RunID, Known: at.known}, a.answerWithText(ctx, waits[0])
	}
	return Cursor{
		Run:      at.RunID,
		Known:    at.known,
		Observes: a.Thread == "",
		lone:     a.isLone(),
		tracked:  a.tracksDelivery(),
		repeated: true,

		dropsMessage: at.message < a.last && !isRepeat,
	}, nil
}

// receipt finds out whether the latest message or answer that a Run has received is the given text.
type receipt struct {
	text  string
	found bool
	// question is the Run's latest question to the user, or nil.
	question *journal.Suspended
}

func (r *receipt) observe(entry journal.Entry) {
	switch entry := entry.(type) {
	case journal.MessageReceived:
		r.found = entry.Input == cmp.Or(r.text, agentrun.FilesOnly)
	case journal.Suspended:
		if waitkind.Of(entry).Kind == waitkind.Question {
			r.question = &entry
		}
	case journal.Resumed:
		if r.question != nil && r.question.CallID == entry.CallID {
			answer, err := agentrun.AnswerFromText(*r.question, r.text)
			r.found = err == nil && rawjson.Canonical(answer) == rawjson.Canonical(entry.Answer)
		}
	}
}

func isRequiredLogin(wait Wait) bool { return wait.Kind == waitkind.Authorization && !wait.Deniable }

// answerWithText records the text of the request's last user message as the answer to a question that the Run waits
// for.
func (a *alignment) answerWithText(ctx context.Context, question Wait) error {
	last := a.Messages[a.last]
	if len(last.Files) > 0 || strings.TrimSpace(last.Text) == "" {
		return agentrun.Invalid("run %s waits for the answer to its question, which must be text without files", question.ID.Run)
	}
	answer, err := agentrun.AnswerFromText(question.Suspended, last.Text)
	if err != nil {
		return err
	}
	decision := agentrun.Decision{Action: waitkind.Answer, CallID: question.CallID, Seen: question.Seq, Answer: answer}
	decision.Relayed = last.context > 0 // the answer includes passages that the user did not type
	if err := a.Decide(ctx, question.ID.Run, a.Caller.Scope, decision); !agentrun.IsLate(err) {
		return err
	}
	return nil // the stream reports the outcome
}
