package history

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestWarnings_NameOnlyMediaThatWereNeverRead(t *testing.T) {
	truncated := journal.Compaction{Recent: journal.Truncation{Messages: 3, Bytes: 1000}}
	for name, test := range map[string]struct {
		mediaType        string
		compaction       journal.Compaction
		wasRead, noticed bool
		warnings         int
	}{
		"whole":        {mediaType: "application/pdf"},
		"unread":       {mediaType: "application/pdf", compaction: truncated, noticed: true, warnings: 1},
		"read":         {mediaType: "application/pdf", compaction: truncated, wasRead: true, noticed: true},
		"summarized":   {mediaType: "application/pdf", compaction: journal.Compaction{Summarized: 3}, warnings: 1},
		"unread image": {mediaType: "image/png", compaction: truncated, warnings: 1},
		"read image":   {mediaType: "image/png", compaction: truncated, wasRead: true},
		"whole image":  {mediaType: "image/png"},
		"ZIP":          {mediaType: "application/zip", compaction: truncated},
	} {
		h := withTurn(afterYes(0), 0, "[a file]")
		h.Messages[2].Parts = []model.Part{{Type: model.PartFile, MediaType: test.mediaType, StoredBytes: 1 << 20}}
		if test.mediaType == "image/png" {
			h.Messages[2].Parts[0].Type = model.PartImage
		}
		h.Compaction = test.compaction
		if test.wasRead {
			h = withTurn(h, 0, "found")
		}
		text := h.render(2).Text
		if strings.HasSuffix(text, fileNotice) != test.noticed || len(h.Warnings()) != test.warnings || h.noticeAt() >= 0 {
			t.Errorf("%s: the model reads %q, and the user %v", name, text, h.Warnings())
		}
		h.TerseNotices = true
		if text := h.render(2).Text; text != "[a file]" {
			t.Errorf("%s: the request of an earlier release has %q", name, text)
		}
	}
}
