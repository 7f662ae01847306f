package mcpwire

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/eventstream"
)

// Proxies close a stream that is idle for a minute, while the tool may still be working. Such a stream is
// resumed indefinitely, unlike one that ends immediately.
func TestResumption_RetriesLongLivedStreams(t *testing.T) {
	for stood, goesOn := range map[time.Duration]bool{time.Minute: true, 0: false} {
		r := resumption{lastEventID: "e1"}
		for range 2 * maxEmptyAttempts {
			r.opened = time.Now().Add(-stood)
			if !r.canResume(eventstream.NewReader(strings.NewReader(""), chunk, eventstream.Limits{})) {
				break
			}
		}
		if got := r.emptyAttempts <= maxEmptyAttempts; got != goesOn {
			t.Errorf("streams lasting %v are resumed indefinitely: %v", stood, got)
		}
	}
}
