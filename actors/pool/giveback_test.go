package pool_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

func TestGiveBack_ClosesOnlyUnusedSession(t *testing.T) {
	for _, session := range []string{"", "run-1", toolcall.ConversationSession{Conversation: "c", Opener: "c"}.Name()} {
		withConversations(t, 1, func(t *testing.T, c *conversations) {
			to := target(t, "acme")
			to.Session = session
			giveBack := func(when string, wantOpen int) {
				c.h.system.Root.Send(c.h.pool, toolcall.GiveBack(to))
				time.Sleep(time.Second)
				if got := c.open(); got != wantOpen {
					t.Errorf("session %q, %s: %d are open, want %d", session, when, got, wantOpen)
				}
			}
			slow := make(chan struct{})
			c.set(func() { c.slow = slow })
			time.AfterFunc(time.Second, func() {
				giveBack("during a listing", 1)
				close(slow)
			})
			if got := ask[*messages.Catalogue](t, c.h, &messages.GetCatalogue{RequestId: "1", Target: to}); got.GetFailure() != nil {
				t.Errorf("the listing got %v", got)
			}
			<-slow
			giveBack("after a listing", 0)
			giveBack("again", 0)
			ask[*messages.CallDone](t, c.h, &messages.CallTool{CallId: "1", Target: to, Tool: "x"})
			giveBack("after a call", 1)
		})
	}
}
