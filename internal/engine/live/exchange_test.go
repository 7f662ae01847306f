package live

import (
	"testing"

	"github.com/psych-systems/psych-go/messages"
)

func TestExchange_ReportsANewWatchOfANodeWithoutASlot(t *testing.T) {
	for _, hasSlot := range []bool{false, true} {
		receiver := exchange{hub: &Hub{}, watches: map[watchKey]*peerWatch{}}
		reports := 0
		watcher := exchange{hub: &Hub{}, send: func(_ string, message any) {
			if receiver.onRequest("watcher", message.(*messages.WatchRun)) {
				reports++
			}
		}}
		watcher.hub.subscribe(runID, func() {}).watchers.Add(1)

		watcher.request(runID, hasSlot, "receiver")
		watcher.renew([]string{"receiver"})

		want := 1
		if hasSlot {
			want = 0
		}
		if reports != want {
			t.Errorf("with hasSlot %t, the watch was reported %d times, want %d", hasSlot, reports, want)
		}
	}
}
