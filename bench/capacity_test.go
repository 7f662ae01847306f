package bench_test

import (
	"fmt"
	"testing"
	"time"
)

var _ = registerGroup("capacity", measureCapacity)

// chatsPerSecond is the rate at which chats start. The two cores that all processes share can sustain it.
const chatsPerSecond = 25

// measureCapacity runs the job of the group servers on one process, with few chats and with many.
func measureCapacity(tb testing.TB, _ effort) []row {
	t := tb.(*testing.T)
	psych := psychContestant(t)
	database := startDatabase(t)
	sizes := []int{sized(1, 200), sized(3, 2000)}
	perChat := make([]float64, len(sizes))
	details := make([]string, len(sizes))
	for i, chats := range sizes {
		t.Run(fmt.Sprint(chats), func(t *testing.T) {
			s := psych.on(t, database.Database(), newJobPeers(t))
			s.tokens = jobTokens // one tenant may use only a share of the process
			s.load(1, 2, 0)
			idle, err := s.memory()
			must(t, err)
			busy := memoryWhileWaiting(t, s, chats, time.Duration(chats)*time.Second/chatsPerSecond)
			perChat[i] = (busy.total - idle.total) / float64(chats)
			details[i] = fmt.Sprintf("%d chats: %.2f MB each", chats, perChat[i])
		})
	}
	return []row{atMost("Memory per chat at 2,000 concurrent chats, against 200", perChat[1]/perChat[0], 1.1, times).with("%s<br>%s", details[0], details[1])}
}
