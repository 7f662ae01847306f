package office

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/content"
)

func TestRead_FindsPartsInAnyFolder(t *testing.T) {
	for name, folder := range map[string]string{"python.docx": "word/", "openpyxl.xlsx": "xl/", "python.pptx": "ppt/"} {
		moved := file{}
		for entry, text := range unpack(t, name) {
			moved[strings.Replace(entry, folder, "other/", 1)] = strings.NewReplacer(`"`+folder, `"other/`, `"/`+folder, `"/other/`).Replace(text)
		}
		want, _ := read(t.Context(), fixture(t, name))
		if got, err := read(t.Context(), moved.pack()); err != nil || string(got.Text) != string(want.Text) {
			t.Errorf("%s: err = %v, and the text is\n%s\nwant\n%s", name, err, got.Text, want.Text)
		}
		if got, want := content.OfficeType(moved.pack()), content.OfficeType(fixture(t, name)); got != want {
			t.Errorf("%s has the type %q, want %q", name, got, want)
		}
	}
	if got := content.OfficeType(file{"[Content_Types].xml": "<Types/>", "a.nuspec": ""}.pack()); got != "" {
		t.Errorf("another kind of package has the type %q", got)
	}
}
