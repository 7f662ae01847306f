package history

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

func TestText_LacksWhatAModelHasNotAccepted(t *testing.T) {
	h := History{Messages: []model.Message{
		{Role: model.RoleUser, Text: "accepted"},
		{Role: model.RoleUser, Text: "BLOCKED"},
		{Role: model.RoleAssistant, Text: "REFUSED"},
		{Role: model.RoleUser, Text: "OMITTED"},
		{Role: model.RoleUser, Text: "start" + strings.Repeat(" ", 500) + "MIDDLE" + strings.Repeat(" ", 500) + "end"},
	}}
	h.Compaction.Blocked = `{"2":0,"3":0}`
	h.Compaction.Shortened = `{"4":0,"5":300}`
	h.summarize(len(h.Messages), "a summary")
	text, skipped, err := h.Text(nil, func(int) error { return nil })
	if err != nil || skipped != "" || text != strings.ToLower(text) || !strings.Contains(text, "accepted\n") || !strings.Contains(text, "start") {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestText_LoadsResultsUpToALimitAndReservesFirst(t *testing.T) {
	h := withTurn(History{}, 0, "first excerpt", "second excerpt", "third excerpt")
	for i, size := range []int{maxLoadedBytes / 2, maxLoadedBytes / 2, 100} {
		h.Messages[i+1].Full = &model.FullText{Bytes: size}
	}
	reserved := 0
	load := func(full model.FullText) (string, error) {
		if reserved < full.Bytes {
			t.Errorf("%d bytes were reserved before loading %d", reserved, full.Bytes)
		}
		return strings.Repeat("x", full.Bytes), nil
	}
	text, skipped, err := h.Text(load, func(bytes int) error {
		reserved = bytes
		return nil
	})
	if err != nil || reserved != len(text) || strings.Count(text, " excerpt") != 1 || !strings.Contains(text, "second excerpt") {
		t.Errorf("got %d bytes with %d excerpts, of which %d are reserved: %v", len(text), strings.Count(text, " excerpt"), reserved, err)
	}
	if !strings.HasSuffix(skipped, `: handle "c0-1"]`) {
		t.Errorf("the note is %q", skipped)
	}
}

func TestText_NamesTheFirstAttachmentsThatItSkips(t *testing.T) {
	parts := []model.Part{{Type: model.PartImage, Name: "a.png"}}
	for range 23 {
		parts = append(parts, model.Part{Type: model.PartFile, Name: "a.log", MediaType: "text/plain", StoredBytes: 1 << 20})
	}
	_, skipped, err := History{Messages: []model.Message{{Role: model.RoleUser, Parts: parts}}}.Text(nil, func(int) error { return nil })
	if err != nil || strings.Count(skipped, `attachment "a.log"`) != 20 || !strings.HasSuffix(skipped, " and 3 later ones]") {
		t.Errorf("the note is %q: %v", skipped, err)
	}
}

func TestText_NamesTheFilesOfWhichItHasOnlyTheStart(t *testing.T) {
	const saved = "[saved as /files/a]"
	for name, test := range map[string]struct {
		mediaType, note  string
		size             int
		isBlocked, named bool
	}{
		"log":       {mediaType: "text/plain", note: saved, size: 1 << 20, named: true},
		"XML":       {mediaType: "application/xml", note: saved, size: 1 << 20, named: true},
		"small":     {mediaType: "text/plain", note: saved, size: 2 * PreviewBytes},
		"not saved": {mediaType: "text/plain", note: "[not saved as /files/a]", size: 1 << 20},
		"blocked":   {mediaType: "text/plain", note: saved, size: 1 << 20, isBlocked: true},
		"ZIP":       {mediaType: "application/zip", note: saved, size: 1 << 20},
	} {
		parts := []model.Part{{Type: model.PartFile, MediaType: test.mediaType, StoredBytes: test.size}, {Type: model.PartText, Text: test.note}}
		h := History{Messages: []model.Message{{Role: model.RoleUser, Parts: parts}}}
		if test.isBlocked {
			h.Compaction.Blocked = `{"1":0}`
		}
		_, skipped, err := h.Text(nil, func(int) error { return nil })
		if err != nil || (skipped != "") != test.named || strings.HasSuffix(skipped, `: file "/files/a"]`) != test.named {
			t.Errorf("%s: the note is %q: %v", name, skipped, err)
		}
	}
}
