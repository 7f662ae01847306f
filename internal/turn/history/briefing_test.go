package history

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/memories"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

const briefingRoom = 40_000

// afterYes returns a history with answered messages, the input "Yes.", and turns that together exceed briefingRoom.
func afterYes(turns int, earlier ...string) (h History) {
	for _, text := range earlier {
		h.Messages = append(h.Messages, model.Message{Role: model.RoleUser, Text: text}, model.Message{Role: model.RoleAssistant, Text: "Shall I?"})
	}
	h.TaskFrom = len(h.Messages)
	h.InputAt = len(h.Messages)
	h.Messages = append(h.Messages, model.Message{Role: model.RoleUser, Text: "Yes."})
	for range turns {
		h = withTurn(h, briefingRoom/turns, "found")
	}
	return h
}

func shortSummary(string, Transcript, int) (string, error) { return "So far.", nil }

// briefingOf returns the texts that precede the summary.
func briefingOf(t *testing.T, h History) (texts []string) {
	for _, message := range h.Render() {
		if strings.HasPrefix(message.Text, "<summary") {
			return texts
		}
		texts = append(texts, message.Text)
	}
	t.Fatalf("no summary in %+v", h.Compaction)
	return nil
}

func TestCompact_KeepsTheNewestEarlierMessagesAsAnswered(t *testing.T) {
	var earlier []string
	for i := range 30 {
		earlier = append(earlier, fmt.Sprintf("%0*d", briefingRoom/80-len(answeredNote), i))
	}
	for name, test := range map[string]struct {
		skip, turns, want int
		blocked           []int
	}{
		"an eighth":               {turns: 20, want: 10},
		"a short Run, if all fit": {skip: 21, turns: 3, want: 9},
		"a short Run":             {turns: 3, want: shortBriefing},
		"a blocked message":       {turns: 20, want: 2, blocked: []int{2 * 27}},
	} {
		h := afterYes(test.turns, earlier[test.skip:]...)
		h.Compaction.Blocked = h.without(test.blocked).Shortened
		h.Compaction, _ = h.Compact(briefingRoom, shortSummary)
		var want []string
		for _, text := range earlier[len(earlier)-test.want:] {
			want = append(want, answeredNote+text)
		}
		if got := briefingOf(t, h); !slices.Equal(got, want) {
			t.Errorf("%s: kept %d messages, want %d", name, len(got), len(want))
		}
	}
}

func TestBriefing_SurvivesATruncationButNotARejection(t *testing.T) {
	h := afterYes(20, memories.ShownPrefix+"Likes tea.", "Never delete.")
	h.Compaction, _ = h.Compact(briefingRoom, shortSummary)
	h = withTurn(h, 0, strings.Repeat("r", 30_000))
	h = withTurn(h, 0, "found")
	h.Compaction, _ = h.Squeeze(briefingRoom, NoSummary)
	if got := briefingOf(t, h); len(got) != 2 || h.Compaction.Old.Bytes == 0 {
		t.Errorf("%+v keeps %q", h.Compaction, got)
	}
	// Even a small history may have the cause of a rejection.
	h.Compaction.Summarized = len(h.Messages)
	h.Compaction = h.Least()
	h = withTurn(h, briefingRoom, "found")
	h = withTurn(h, 0, "found")
	h.Compaction, _ = h.Compact(briefingRoom, shortSummary)
	if got := briefingOf(t, h); got != nil {
		t.Errorf("what the model may have rejected is sent: %q", got)
	}
}

func TestCompact_KeepsTheLatestMemoryIfItFits(t *testing.T) {
	latest := memories.ShownPrefix + strings.Repeat("tea ", 2000)
	for name, test := range map[string]struct {
		room int
		tool string
		want []string
	}{
		"read":        {briefingRoom, "read_file", []string{latest}},
		"edited":      {briefingRoom, "edit_file", []string{latest + changedNote}},
		"tiny window": {10_000, "read_file", nil},
	} {
		h := afterYes(20, memories.ShownPrefix+"coffee", latest)
		call := &h.Messages[h.InputAt+1].ToolCalls[0]
		call.Name = test.tool
		call.Arguments = `{"path":"/memory/MEMORY.md"}`
		h.Compaction, _ = h.Compact(test.room, shortSummary)
		if got := briefingOf(t, h); !slices.Equal(got, test.want) {
			t.Errorf("%s: kept %.200q", name, got)
		}
	}
}

func TestBriefing_KeepsItsDocumentAfterShortFollowUps(t *testing.T) {
	paste := strings.Repeat("p", LeastBytes+1)
	h := afterYes(3, strings.Repeat("o", 1000), paste, "a", "b", "c", "d")
	h.Compaction.Summarized = 6
	h.Compaction.Summary = "So far."
	h.Compaction.BriefingFrom = 1
	h.Compaction, _ = h.Compact(briefingRoom, shortSummary)
	if got := briefingOf(t, h); !slices.Contains(got, answeredNote+paste) {
		t.Errorf("%+v keeps %.200q", h.Compaction, got)
	}
}

func TestBriefing_KeepsShortMessagesAfterAPasteThatDoesNotFit(t *testing.T) {
	h := afterYes(3, strings.Repeat("p", briefingRoom/4), "Never delete.", "a", "b", "c", "d")
	h.Compaction, _ = h.Compact(briefingRoom, shortSummary)
	if got := briefingOf(t, h); !slices.Contains(got, answeredNote+"Never delete.") {
		t.Errorf("%+v keeps %.200q", h.Compaction, got)
	}
}

func TestCompact_QuotesTheAnswerBeforeTheInput(t *testing.T) {
	const draft = "Dear customer,\nyour price is 12.50."
	longest := func(_ string, _ Transcript, limit int) (string, error) { return strings.Repeat("s", limit), nil }
	for name, test := range map[string]struct {
		answer string
		before journal.Compaction
		want   int
	}{
		"fits":      {answer: draft, want: 1},
		"too long":  {answer: draft + strings.Repeat(" ", briefingRoom/12)},
		"blocked":   {answer: draft, before: journal.Compaction{Blocked: `{"2":0}`}},
		"shortened": {answer: draft, before: journal.Compaction{Shortened: `{"2":9}`}},
		"dropped":   {answer: draft, before: journal.Compaction{Summarized: 2, Summary: "Left out."}},
	} {
		h := afterYes(0, "Write a draft.")
		h.Messages[1].Text = test.answer
		h.Compaction = test.before
		for round := range 2 {
			for range 20 {
				h = withTurn(h, briefingRoom/20, "found")
			}
			h.Compaction, _ = h.Compact(briefingRoom, longest)
			if got := strings.Count(fmt.Sprint(h.Render()), draft); got != test.want || len(h.Compaction.Summary) != briefingRoom/6 {
				t.Errorf("%s: summary %d has %d bytes, and the request has %d drafts", name, round, len(h.Compaction.Summary), got)
			}
		}
	}
}
