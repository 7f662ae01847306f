package terminal

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestTranscript_ShowsConversationAndSubAgents(t *testing.T) {
	transcript := NewTranscript(false, 100)
	var lines []string
	for _, entry := range []journal.Entry{
		journal.RunStarted{
			Queued: true, Follows: "run_1", Interrupts: "run_1", Instructions: "Be\x1b brief.", Imported: 2, Delegate: "app",
			ClientTools: []journal.ClientTool{{Name: "locate"}},
		},
		journal.RetryScheduled{Dependency: journal.DependencyConversation},
		journal.HistoryJoined{From: "run_1"},
		journal.RunContinued{},
		journal.MessageReceived{Input: "in\nFrench"},
		journal.ToolCallStarted{CallID: "c1", Name: "writer", Child: "run_2-1", Arguments: json.RawMessage(`{"task":"Write."}`)},
		journal.RetryScheduled{Dependency: journal.DependencyAgent},
		journal.RunContinued{},
		journal.ChildFinished{
			CallID: "c1", Child: "run_2-1", State: journal.StateCompleted, Writes: []string{"wiki__save {} (outcome ok)"},
			Usage: model.Usage{Input: new(int64(7)), Output: new(int64(3))},
		},
		journal.Suspended{Reason: journal.ReasonInput, CallID: "c2", Name: journal.ClientToolPrefix + "locate", Input: &journal.Input{}},
		journal.RunFinished{State: journal.StateCompleted},
	} {
		lines = append(lines, transcript.Lines(journal.Record{Entry: entry})...)
	}
	const want = `caller   the delegate app
queued   until run_1 has finished
cancels  run_1
history  2 messages imported
added    instructions: Be brief.
added    client tools: locate
history  continues run_1
message  in French
agent    writer starts: Write.
agent    writer completed as run_2-1, 7 tokens in and 3 out
         called wiki__save {} (outcome ok)
waits    for the client's result of client__locate (call c2)
end      completed after 0 turns, 1 call and 0 ms, 7 tokens in and 3 out`
	if got := strings.Join(lines[1:], "\n"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestTranscript_SaysThatMemoryWasDeleted(t *testing.T) {
	for version, want := range map[string]string{"v1": "memory   MEMORY.md of support", "": "memory   MEMORY.md of support was deleted"} {
		entry := journal.TurnStarted{Turn: 1, Memory: &journal.MemoryShown{Name: "support", Version: version}}
		if lines := NewTranscript(false, 100).Lines(journal.Record{Entry: entry}); !slices.Contains(lines, want) {
			t.Errorf("got %q, want %q", lines, want)
		}
	}
}

func TestLive_StreamKeepsRowsWithinWidth(t *testing.T) {
	seen := &screen{}
	live := NewLive(seen, func() int { return 11 })
	for _, r := range "one two three\n\n0123456789ab\n日本語の長い文\nend" {
		live.Stream(string(r))
	}
	if got, want := seen.lines(), []string{"one two", "three", "", "0123456789", "ab", "日本語の長", "い文", "end"}; !slices.Equal(got, want) {
		t.Errorf("the terminal shows %q, want %q", got, want)
	}
}

func TestTranscript_ShowsAnswerBeforeSteering(t *testing.T) {
	transcript := NewTranscript(false, 100)
	transcript.Whole = true
	var answers []string
	for _, entry := range []journal.Entry{
		journal.TurnStarted{Turn: 1}, journal.MessageReceived{Input: "as JSON"}, journal.ModelCallFinished{Text: "invalid"}, journal.OutputRejected{},
		journal.TurnStarted{Turn: 2}, journal.MessageReceived{Input: "thanks"}, journal.ModelCallFinished{Text: "The report."},
		journal.TurnStarted{Turn: 3}, journal.ModelCallFinished{Text: "You are welcome."},
		journal.RunFinished{State: journal.StateCompleted, Text: "You are welcome."},
	} {
		for _, line := range transcript.Lines(journal.Record{Entry: entry}) {
			if answer, ok := strings.CutPrefix(line, "answer   "); ok {
				answers = append(answers, answer)
			}
		}
	}
	if want := []string{"The report.", "You are welcome."}; !slices.Equal(answers, want) {
		t.Errorf("answers = %q, want %q", answers, want)
	}
}
