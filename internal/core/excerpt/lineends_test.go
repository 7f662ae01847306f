package excerpt_test

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/core/excerpt"
)

func TestSearch_TreatsCRAsLineEnd(t *testing.T) {
	got, err := excerpt.ForProgram("Ann,paid\rBob,unpaid\r", "^Bob,", excerpt.Query{})
	if err != nil || got != "[Found 1 match; this is the end]\n2 @9: Bob,unpaid\n" {
		t.Errorf("got %q, %v", got, err)
	}
}
