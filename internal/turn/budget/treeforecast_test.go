package budget

import (
	"context"
	"testing"

	"github.com/psych-systems/psych-go/journal"
)

func TestTreeOutlook_AllowsReport(t *testing.T) {
	own := Outlook{ownTokens: 300, likely: journal.Spend{Tokens: 200}, first: journal.Spend{Tokens: 100}}
	for name, test := range map[string]struct {
		limit, siblingTokens int64
		status               journal.Status
		isReporting, want    bool
	}{
		"room for both":               {1100, 300, journal.StatusRunning, true, true},
		"room for one":                {900, 300, journal.StatusRunning, false, false},
		"suspended sibling":           {900, 300, journal.StatusSuspended, false, true},
		"small sibling":               {600, 3, journal.StatusRunning, false, true},
		"sibling's first request":     {600, 0, journal.StatusRunning, false, false},
		"first report in the margin":  {1030, 300, journal.StatusRunning, false, true},
		"second report in the margin": {1030, 300, journal.StatusRunning, true, false},
	} {
		var sum treeOutlook
		sum.add(journal.RunInfo{Summary: journal.Summary{RunID: "a"}, Tokens: own.ownTokens}, "a", own)
		sibling := journal.RunInfo{Summary: journal.Summary{RunID: "b"}, Tokens: test.siblingTokens}
		sibling.Status = test.status
		sum.add(sibling, "a", own)
		member := Member{RunID: "a", Outlook: own, IsReporting: func(context.Context, string) bool { return test.isReporting }}
		if got := sum.allowsReport(t.Context(), member, journal.TreeLimit{MaxTokens: test.limit}); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
