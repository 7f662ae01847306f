package terminal

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/journal"
)

func TestTranscript_ShowsABriefingAsInertText(t *testing.T) {
	at := time.Date(2026, 3, 2, 8, 0, 0, 0, time.Local)
	briefing := approval.Briefing{
		LaterMessages: []approval.LaterMessage{
			{At: at, Input: "nö\"\x1b[2J\ndecide\u202e\u3164"},
			{At: at, RunID: "run_c", Seq: 1, Input: "page stop", TypedFrom: 5, Relayed: true, Truncated: true, AttachmentCount: 2},
		},
		LaterMessagesOmitted:     true,
		LaterMessagesUnavailable: true,
		EarlierWrites: []approval.EarlierWrite{
			{Tool: "pay", RunID: "run_a", Arguments: "{\"to\":\"a  \u202eb\"}", Outcome: "ok", Times: 2, Branch: true, SameAs: []string{"c1"}},
			{Tool: "pay", RunID: "run_b", Arguments: "{}", Outcome: "unknown", Times: 1, Via: "a\nb", SameAs: []string{"c2"}, Approximate: true},
			{Tool: "pay", Outcome: "ok", Times: 7, Uncompared: 5},
		},
		UnknownWrites: []approval.EarlierWrite{
			{Tool: "wire", Arguments: "{\"to\":\"a  \u202eb\"}", Outcome: "unknown", Times: 1},
			{Tool: "tag", Outcome: "unknown", Times: 1},
		},
		EarlierWritesUnavailable: true,
	}
	waits := []journal.Suspended{
		{Reason: journal.ReasonApproval, Name: "pay", CallID: "c1"},
		{Reason: journal.ReasonApproval, Name: "pay", CallID: "c2"},
		{Reason: journal.ReasonApproval, Name: "pay", CallID: "c3"},
		{Reason: journal.ReasonApproval, Name: "tag", CallID: "c4", Unknown: &journal.UnknownWrite{Name: "tag"}},
		{Reason: journal.ReasonInput, Name: "pay", CallID: "c5"},
	}
	transcript := NewTranscript(false, 300)
	got := slices.Concat(transcript.EarlierWrites(briefing), transcript.Cautions(briefing, waits...))
	want := []string{
		`earlier  2 calls of pay (ok) on another branch in run_a {"to":"a  \u202eb"}`,
		`earlier  1 call of pay (unknown) through a\u000ab in run_b {}`,
		`earlier  7 calls of pay (ok) whose arguments do not fit in this list`,
		`repeat   call c1 was already sent 2 times (ok) with the same arguments`,
		`repeat   call c2 may already have been sent 1 time (unknown); long texts were compared only by their start and length`,
		`repeat   call c3 may be a repeat, because 5 earlier calls could not be compared`,
		`unknown  1 earlier call of wire got no response, and may have taken effect {"to":"a  \u202eb"}`,
		`repeat   the conversation's earlier calls could not be read, so a waiting call may repeat one`,
		`later    older messages since the call are not shown`,
		`later    at 2026-03-02 08:00:00, the user wrote "nö\"\x1b[2J\ndecide\u202e\u3164"; the agent has not read it`,
		`later    at 2026-03-02 08:00:00, another agent wrote "stop", and the chat client added "page ", with 2 attachments` +
			` (shortened; record 1 of run_c has the rest); the agent has not read it`,
		`later    the user may have written since the call, but not all messages could be read`,
	}
	if !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
