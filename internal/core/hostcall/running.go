package hostcall

import (
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

// Running lists the calls whose functions have not returned. The zero value is ready to use.
type Running struct {
	mu    sync.Mutex
	calls map[*runningCall]struct{}
}

type runningCall struct {
	tool  string
	info  toolcall.Info
	since time.Time
}

// Add lists a call until the returned function is called.
func (r *Running) Add(tool string, info toolcall.Info) (remove func()) {
	call := &runningCall{tool: tool, info: info, since: time.Now()}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.calls == nil {
		r.calls = map[*runningCall]struct{}{}
	}
	r.calls[call] = struct{}{}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.calls, call)
	}
}

// Log writes a warning with the given message for each call.
func (r *Running) Log(logger *zap.Logger, message string) {
	r.mu.Lock()
	calls := slices.Collect(maps.Keys(r.calls))
	r.mu.Unlock()
	for _, call := range calls {
		logger.Warn(message, zap.String("tool", call.tool), zap.String("run", call.info.RunID), zap.String("call", call.info.CallID),
			zap.Duration("running", time.Since(call.since)))
	}
}
