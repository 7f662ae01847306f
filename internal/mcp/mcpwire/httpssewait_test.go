package mcpwire

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// A server may finish a POST before its reply, after it, or never. The call waits only for an unfinished POST,
// and only briefly.
func TestSSE_WaitsBrieflyForPOST(t *testing.T) {
	const soon = 10 * time.Millisecond
	for name, c := range map[string]struct {
		reply, post, waits time.Duration
	}{
		"the POST ends first":     {2 * soon, soon, 2 * soon},
		"at the same time":        {soon, soon, soon},
		"the reply comes first":   {soon, 2 * soon, 2 * soon},
		"the POST does not end":   {soon, time.Hour, soon + drainTimeout},
		"both are there at once":  {0, 0, 0},
		"the POST ended long ago": {time.Minute, 0, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				h := &httpSSE{wire: &wire{Options: Options{Logger: zap.NewNop()}}, lostCtx: t.Context()}
				waiting, posted := make(chan outcome, 1), make(chan *Fault, 1)
				time.AfterFunc(c.reply, func() { waiting <- outcome{reply: &Reply{}} })
				time.AfterFunc(c.post, func() { posted <- nil })
				started := time.Now()
				if _, fault := h.await(t.Context(), new(httpExchange), waiting, posted); fault != nil {
					t.Error(fault)
				}
				if took := time.Since(started); took != c.waits {
					t.Errorf("the reply was there after %v, not after %v", took, c.waits)
				}
				time.Sleep(2 * time.Hour)
			})
		})
	}
}
