package journalformat_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
)

// Before format 17, a Spec could have 32 levels.
func TestTag_HidesADeeperSpecFromOlderVersions(t *testing.T) {
	for levels, want := range map[int]string{32: "run_started@16", 33: "run_started@17"} {
		schema := strings.Repeat(`{"[":`, levels-1) + "1" + strings.Repeat("}", levels-1)
		entry := journal.RunStarted{Definition: []byte(`{"output_schema":` + schema + "}")}
		if got := journalformat.Tag(entry, []byte("{}")); got != want {
			t.Errorf("%d levels: got %q, want %q", levels, got, want)
		}
	}
}
