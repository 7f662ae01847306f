package history

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/excerpt"
	"github.com/psych-systems/psych-go/internal/turn/output"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func exchange(id, tool, arguments, result string) []model.Message {
	return []model.Message{
		{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: id, Name: tool, Arguments: arguments}}},
		{Role: model.RoleTool, CallID: id, Text: result},
	}
}

// readingHistory returns a large result, and a history that has it, a range of it, a search in it and a short result.
func readingHistory(t *testing.T) (string, History) {
	var whole strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&whole, "line %04d\n", i)
	}
	read := func(request output.Request) string {
		request.Handle = "big"
		text, err := output.Read(whole.String(), request)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	return whole.String(), History{Messages: slices.Concat(
		[]model.Message{{Role: model.RoleUser, Text: "task"}},
		exchange("big", "crm__list", `{}`, whole.String()),
		exchange("range", "read_tool_output", `{"handle":"big","offset":20000}`, read(output.Request{Offset: 20000})),
		exchange("search", "read_tool_output", `{"handle":"big","grep":"7"}`, read(output.Request{Grep: "7"})),
		exchange("last", "crm__find", `{}`, "found"),
	)}
}

func TestRender_MarkOfAReadNamesTheOriginalResult(t *testing.T) {
	whole, h := readingHistory(t)
	h.Compaction.Old = journal.Truncation{Messages: 7, Bytes: 300}
	rendered := h.Render()
	mark := regexp.MustCompile(`(line \d+\n)\[.* handle "big" reads them, from offset (\d+) on, or searches with grep\]`).FindStringSubmatch(rendered[4].Text)
	if mark == nil {
		t.Fatalf("the range is shown as %q", rendered[4].Text)
	}
	if offset, _ := strconv.Atoi(mark[2]); !strings.HasSuffix(whole[:offset], mark[1]) {
		t.Errorf("offset %d does not follow %q", offset, mark[1])
	}
	if !strings.Contains(rendered[6].Text, `handle "big" finds them again with grep]`) {
		t.Errorf("the search is shown as %q", rendered[6].Text)
	}
}

// The approver may have replaced the handle that the model wrote.
func TestRender_MarkOfAnEditedReadNamesItsOwnResult(t *testing.T) {
	whole, h := readingHistory(t)
	h.Messages[3].ToolCalls[0].Arguments = `{"handle":"other"}`
	h.Messages[4].Text += "\n\n[ann approved read_tool_output " + excerpt.EditPhrase + ` {"handle":"big","offset":20000}]`
	h.Compaction.Old = journal.Truncation{Messages: 7, Bytes: 300}
	shown := h.Render()[4].Text
	if !strings.Contains(shown, whole[20000:20020]) || !strings.Contains(shown, `handle "range" reads them, from offset 200 on`) {
		t.Errorf("the range is shown as %q", shown)
	}
}

func TestRender_NoticeOfShorteningStaysInPlace(t *testing.T) {
	_, h := readingHistory(t)
	h.Compaction.Old = journal.Truncation{Messages: 7, Bytes: 300}
	before := h.Render()
	h.Messages = append(h.Messages, exchange("later", "crm__find", `{}`, "more")...)
	after := h.Render()
	if !strings.HasSuffix(before[6].Text, shortenedNotice) || before[8].Text != "found" || !reflect.DeepEqual(after[:len(before)], before) {
		t.Errorf("the last shortened result is %q, and later %q", before[6].Text, after[6].Text)
	}
	h.Compaction.Old.Bytes = 1 << 20
	if text := fmt.Sprint(h.Render()); strings.Contains(text, shortenedNotice) {
		t.Error("the model reads the notice although nothing is shortened")
	}
}

// A durable Run holds the excerpts that the journal stores, and an in-memory Run the whole results.
func TestRender_StoredExcerptsHaveTheWordingOfTheTurn(t *testing.T) {
	_, whole := readingHistory(t)
	stored := History{Messages: journal.Record{Entry: journal.RunStarted{History: whole.Messages}}.Abridge().Entry.(journal.RunStarted).History}
	const mark = `[37720 of 50000 bytes in 3772 lines are left out here; read_tool_output with handle "big" reads them, from offset 8190 on`
	for first, want := range map[bool]string{true: mark + "]", false: mark + ", or searches with grep]"} {
		whole.FirstWording = first
		stored.FirstWording = first
		if got := stored.View(); !strings.Contains(got[2].Text, want) || !reflect.DeepEqual(got, whole.View()) {
			t.Errorf("FirstWording %t: %q", first, got[2].Text[8100:8400])
		}
	}
	stored.FirstWording = true
	stored.Compaction.Old = journal.Truncation{Messages: 7, Bytes: 300}
	if got := stored.Render(); !strings.Contains(got[4].Text, `handle "range" reads them, from offset 200 on]`) || strings.Contains(got[6].Text, shortenedNotice) {
		t.Errorf("a request of 0.6.0 is rebuilt with %q and %q", got[4].Text, got[6].Text)
	}
}

func TestRender_ShortenedSearchKeepsItsMatches(t *testing.T) {
	filler := strings.Repeat("word ", 100)
	var text strings.Builder
	for i := range 5 {
		fmt.Fprintf(&text, "%s\n[deleted: %s needle%d %s]\n%s\n", filler, filler, i, filler, filler)
	}
	found, _ := output.Read(text.String(), output.Request{Handle: "big", Grep: "needle", Context: 1})
	h := History{Messages: exchange("search", "read_file", `{"path":"/files/a.docx","grep":"needle"}`, found+"[This text is incomplete; a note]")}
	for limit, want := range map[int]int{6000: 5, 1000: 5, 300: 2, 0: 0} {
		h.Compaction.Old = journal.Truncation{Messages: 2, Bytes: limit}
		got := h.Render()[1].Text
		isMarked := strings.Count(got, ": [deleted: ") == want && strings.Contains(got, "left out here") && strings.Contains(got, "a note]")
		if strings.Count(got, "needle") != want || !isMarked || len(got) > limit+400 {
			t.Errorf("limit %d: got %s", limit, got)
		}
	}
	h.CutsMatches = true
	if got := h.Render()[1].Text; !strings.Contains(got, `handle "search" reads them`) {
		t.Errorf("a request of 0.7.0 is rebuilt with %s", got)
	}
}
