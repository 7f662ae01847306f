package content_test

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/core/content"
)

func TestAddIncomplete_TellsDamageFromOmission(t *testing.T) {
	damaged, _ := content.Read("text/csv", []byte("K\xf6ln"))
	for note, want := range map[string]string{
		content.DamageNote(damaged):                               "file_undecodable",
		content.Office{Warning: "it has charts"}.IncompleteNote(): "file_incomplete",
	} {
		var warnings content.Warnings
		warnings.AddIncomplete("/files/a", content.IncompleteWarning("text"+note))
		if got := string(warnings[0].Code); got != want {
			t.Errorf("%q: got %s", note, got)
		}
	}
}
