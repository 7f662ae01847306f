package journal_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/history"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// drawText returns text whose size is on either side of the limit for excerpts.
func drawText(t *rapid.T, label string) string {
	unit := rapid.SampledFrom([]string{"x", "é", "a line\n", "\"<\\", strings.Repeat("long ", 900) + "\n"}).Draw(t, label)
	return strings.Repeat(unit, rapid.SampledFrom([]int{0, 5000, 32 << 10, 33 << 10, 70_000}).Draw(t, label+" size")/len(unit))
}

func TestEncoder_LargeResultsRoundTripWholeAndAbridged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		entry := journal.ToolCallFinished{CallID: "call", Name: "tool", Outcome: journal.OutcomeOK, Result: drawText(t, "result")}
		if text := drawText(t, "structured"); text != "" {
			entry.Structured, _ = json.Marshal(text)
		}
		if rapid.Bool().Draw(t, "error") {
			entry.Outcome, entry.Error = journal.OutcomeError, &journal.Error{Kind: failure.KindMcpToolError, Message: entry.Result}
		}
		if rapid.Bool().Draw(t, "image") {
			entry.Parts = []model.Part{{Type: model.PartImage, Data: []byte("pixels"), Digest: "part-1"}, {Type: model.PartText, Text: entry.Result}}
		}
		record := journal.Record{Entry: entry}
		stored, err := new(journal.Encoder).Encode(record)
		if err != nil {
			t.Fatal(err)
		}
		documents := map[string][]byte{}
		for _, document := range stored.Documents {
			documents[document.Digest] = document.Body
		}
		outline := journal.ToolCallFinished{CallID: "call", Name: "tool", Outcome: entry.Outcome, Abridged: true}
		for detail, want := range map[journal.Detail]journal.Entry{
			journal.DetailWhole: entry, journal.DetailAbridged: record.Abridge().Entry, journal.DetailOutline: outline,
		} {
			decoder := journal.Decoder{
				Detail: detail, Size: func(digest string) (int, error) { return len(documents[digest]), nil },
				Document: func(digest string) ([]byte, error) {
					if detail != journal.DetailWhole {
						t.Fatalf("detail %d loaded %s", detail, digest)
					}
					return documents[digest], nil
				},
			}
			if got, err := decoder.Decode("", 0, stored); err != nil || !reflect.DeepEqual(got.Entry, want) {
				t.Fatalf("detail %d differs (%v)", detail, err)
			}
		}
	})
}

func TestAbridge_DoesNotChangeWhatTheModelSees(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		whole := []model.Message{{Role: model.RoleTool, CallID: "call", Text: drawText(t, "result")}}
		abridged := journal.Record{Entry: journal.RunStarted{History: whole}}.Abridge().Entry.(journal.RunStarted).History
		if got, want := (history.History{Messages: abridged}).Render(), (history.History{Messages: whole}).Render(); !reflect.DeepEqual(got, want) {
			t.Fatalf("the model sees %d bytes, want %d", len(got[0].Text), len(want[0].Text))
		}
		// After a compaction only the count of omitted lines may differ.
		compaction := journal.Compaction{Old: journal.Truncation{Messages: 1, Bytes: rapid.IntRange(0, 4000).Draw(t, "limit")}}
		render := func(messages []model.Message) string {
			text := history.History{Messages: messages, Compaction: compaction}.Render()[0].Text
			before, rest, _ := strings.Cut(text, " bytes in ")
			_, after, _ := strings.Cut(rest, " are left out")
			return before + after
		}
		if got, want := render(abridged), render(whole); got != want {
			t.Fatalf("after a compaction the model sees\n%s\nwant\n%s", got, want)
		}
	})
}
