package memories

import (
	"context"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// indexStore returns its file for every key.
type indexStore struct {
	journal.MemoryStore
	file   *journal.MemoryFile
	listed []journal.MemoryFile
}

func (s indexStore) MemoryFiles(context.Context, journal.MemoryQuery) ([]journal.MemoryFile, error) {
	return s.listed, nil
}

func (s indexStore) MemoryFile(context.Context, journal.MemoryKey) (*journal.MemoryFile, error) {
	return s.file, nil
}

func TestShow_AnnouncesDeletionToAConversationThatHasSeenText(t *testing.T) {
	user := func(text string) []model.Message { return []model.Message{{Role: model.RoleUser, Text: text}} }
	call := func(tool, path string, failed bool) []model.Message {
		arguments := `{"path":"/memory/` + path + `"}`
		if tool == "write_file" {
			arguments = `{"path":"/memory/` + path + `","content":"Likes tea."}`
		}
		return []model.Message{
			{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: "c", Name: tool, Arguments: arguments}}},
			{Role: model.RoleTool, CallID: "c", Text: "a result", Failed: failed},
		}
	}
	shown := user(shownText("Likes tea."))
	for name, test := range map[string]struct {
		seen      Seen
		announced bool
	}{
		"shown":                  {Seen{Messages: shown}, true},
		"shown before a summary": {Seen{Summarized: shown, Messages: user("hi")}, true},
		"written":                {Seen{Messages: call("write_file", Index, false)}, true},
		"read":                   {Seen{Messages: call("read_file", Index, false)}, true},
		"own deletion failed":    {Seen{Messages: slices.Concat(shown, call("delete_file", Index, true))}, true},
		"shown again":            {Seen{Messages: slices.Concat(shown, user(deletedText), shown)}, true},
		"new conversation":       {Seen{Messages: user("hi")}, false},
		"another file":           {Seen{Messages: call("write_file", "other.md", false)}, false},
		"own write failed":       {Seen{Messages: call("write_file", Index, true)}, false},
		"own deletion":           {Seen{Messages: slices.Concat(shown, call("delete_file", Index, false))}, false},
		"deletion announced":     {Seen{Summarized: shown, Messages: user(deletedText)}, false},
		"emptying announced":     {Seen{Messages: slices.Concat(shown, user(emptiedText))}, false},
	} {
		for want, file := range map[string]*journal.MemoryFile{deletedText: nil, emptiedText: {Version: "v"}} {
			got, err := Memory{Store: indexStore{file: file}}.Show(t.Context(), test.seen)
			if got != nil && IsEmptyNotice(got.Text) {
				got = nil
			}
			if err != nil || (got != nil) != test.announced || (got != nil && got.Text != want) {
				t.Errorf("%s, with the file %+v: got %+v, %v", name, file, got, err)
			}
		}
	}
}

func TestShow_SaysOnceThatMemoryIsEmptyOrHasChanged(t *testing.T) {
	tea := indexStore{file: &journal.MemoryFile{Version: "1", Size: 3, Content: []byte("tea")}}
	milk := indexStore{file: &journal.MemoryFile{Version: "2", Size: 4, Content: []byte("milk")}}
	type step struct {
		store indexStore
		want  string
	}
	for _, conversation := range [][]step{
		{{indexStore{}, emptyMemoryText}, {indexStore{}, ""}, {tea, shownText("tea") + replacesNote}, {tea, ""}},
		{{indexStore{listed: []journal.MemoryFile{{MemoryKey: journal.MemoryKey{Path: "orders.md"}}}}, emptyIndexText}},
		{{tea, shownText("tea")}, {milk, shownText("milk") + replacesNote}, {milk, ""}, {indexStore{}, deletedText}, {indexStore{}, ""}},
	} {
		var seen Seen
		for i, step := range conversation {
			shown, err := Memory{Store: step.store}.Show(t.Context(), seen)
			got := ""
			if shown != nil {
				got = shown.Text
				seen.Messages = append(seen.Messages, model.Message{Role: model.RoleUser, Text: got})
			}
			if err != nil || got != step.want {
				t.Errorf("Run %d is shown %q (%v), want %q", i+1, got, err, step.want)
			}
		}
	}
}
