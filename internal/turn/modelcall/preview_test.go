package modelcall

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/model"
)

func TestPreview_NamesAnEncodingOtherThanUTF8(t *testing.T) {
	for data, want := range map[string]string{
		strings.Repeat("café\n", 20):                   "[end of the preview]",
		strings.Repeat("caf\xe9\n", 20):                "or declare its charset in its media type]",
		"\xff\xfe" + strings.Repeat("a\x00\n\x00", 20): "encoding is utf-16le.]",
	} {
		part := model.Part{Type: model.PartFile, MediaType: "text/csv", Data: []byte(data), StoredBytes: 12}
		if !replaceWithStart(&part, "/files/a.csv", new(content.Warnings)) || !strings.HasSuffix(part.Text, want) {
			t.Errorf("got %q, want the end %q", part.Text, want)
		}
	}
}
