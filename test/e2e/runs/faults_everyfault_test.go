//testenv:race

package runs_test

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/faults"
)

// otherFaults are the faults that are neither panics nor faults of delivery.
const otherFaults = `
kill-child pool CallTool #1 connection
kill-child pool GetCatalogue #3 connection
kill-child runs Drive #1 run
kill-child connection GetCatalogue #1 catalog
kill-child connection CallTool #1 catalog
kill-child connection NeedToken #1 tokenrefresh
kill-child connection CataloguePublished #1 tokenrefresh
restart runs Drive #2
restart run CallDone #1
restart run appendDone #2
restart pool CallTool #1
restart connection CallTool #1
restart connection callFinished #1
restart catalog fetched #1
restart tokenrefresh NeedToken #1
restart tokenrefresh landed #1
slow journal Append 1/2 300ms
slow tokens * 1/2 300ms
slow network * 1/4 300ms
jump clock Now #4 1h
jump clock Now #9 -1h
reset-before network tools/call #1
reset-after network tools/call #1
reset-before network tools/list #1
reset-after network tools/list #1
reset-after network POST #1
reset-after network POST #2
reset-before network watch #1
end-stream network watch #1 10ms
end-stream network tools/list #1`

func TestRuntime_SurvivesEveryOtherFault(t *testing.T) {
	t.Parallel()
	for line := range strings.Lines(strings.TrimSpace(otherFaults)) {
		fault, err := faults.ParseFault(line)
		if err != nil {
			t.Fatal(err)
		}
		testFault(t, fault, scenarios[1:2])
	}
}
