package connection

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// restrictAfter is the number of consecutive failures after which a tool gets only one write per trialInterval.
	restrictAfter = 10
	// restrictFor is how long after the latest failure that applies. A tool may recover while it is not used, and the next
	// calls may then arrive together. Without this limit, all but one of them would be rejected.
	restrictFor = 20 * time.Second
	// maxFailingTools limits the number of tools whose failures one connection counts.
	maxFailingTools = 256
)

// toolFailures holds the tools whose latest call ended in a transport failure. [breaker.mu] guards it.
//
// A gateway may list the tools of a dead backend, and fail each call of them. The breaker then stays closed, and every write
// would have an unknown outcome. So a tool that keeps failing gets only enough writes to show when it has recovered.
type toolFailures struct {
	streaks map[toolKey]*streak
}

// toolKey identifies a tool. Requests for its existing tasks may work while new calls fail, so they have their own key.
type toolKey struct {
	name   string
	isTask bool
}

// streak describes the consecutive failures of one tool.
type streak struct {
	count int
	// last is the latest failure, and failedAt is its time. sentAt is when the latest call was sent.
	last             error
	failedAt, sentAt time.Time
}

func keyOf(call *messages.CallTool) toolKey { return toolKey{call.GetTool(), call.GetTask() != nil} }

// isWrite reports whether a failure of the request could leave the outcome of a change unknown.
func isWrite(call *messages.CallTool) bool {
	if call.GetTask() != nil {
		return call.GetInputResponse() != nil
	}
	_, readsResources := toolcall.Arguments(call)
	return !call.GetReadOnly() && !readsResources
}

func (f *toolFailures) hasFailed(call *messages.CallTool) bool { return f.streaks[keyOf(call)] != nil }

var errRestricted = errors.New("the tool keeps failing")

// allow returns an error if the call must not be sent. Otherwise it returns the tool's number of failures, which the
// caller passes to record.
//
// The failed polls of one task say nothing about another, and a gateway client's task is lost if its input is rejected.
// So requests for existing tasks are always allowed.
func (f *toolFailures) allow(call *messages.CallTool, now time.Time) (count int, err error) {
	s := f.streaks[keyOf(call)]
	if s == nil {
		return 0, nil
	}
	keepsFailing := s.count >= restrictAfter && now.Sub(s.failedAt) < restrictFor
	isNewWrite := call.GetTask() == nil && isWrite(call)
	if keepsFailing && isNewWrite && now.Sub(s.sentAt) < trialInterval {
		// This may be the retry of a call that has taken effect, so the message must not say that the call was not sent.
		message := fmt.Sprintf("the tool %q keeps failing, so it is limited to one call every %v: %v", call.GetTool(), trialInterval, s.last)
		return 0, failure.New(failure.KindMcpServerUnreachable, message, modeltext.Quoting(s.last, errRestricted))
	}
	s.sentAt = now
	return s.count, nil
}

// record notes the result of a call. One broken connection can fail many calls in flight, so a failure counts only if no
// other has been counted since its call was sent.
func (f *toolFailures) record(call *messages.CallTool, countWhenSent int, err error, now time.Time) {
	if isInconclusive(err) {
		return
	}
	key := keyOf(call)
	if !transportFailed(err) {
		delete(f.streaks, key)
		return
	}
	s := f.streaks[key]
	if s == nil {
		s = f.start(key)
	} else if s.count == countWhenSent {
		s.count = min(s.count+1, restrictAfter)
	}
	s.last = err
	s.failedAt = now
}

// start counts a tool's first failure. If too many tools have failed, it forgets the one whose latest failure is oldest.
func (f *toolFailures) start(key toolKey) *streak {
	if f.streaks == nil {
		f.streaks = map[toolKey]*streak{}
	}
	if len(f.streaks) == maxFailingTools {
		byTime := func(a, b toolKey) int { return f.streaks[a].failedAt.Compare(f.streaks[b].failedAt) }
		oldest := slices.MinFunc(slices.Collect(maps.Keys(f.streaks)), byTime)
		delete(f.streaks, oldest)
	}
	f.streaks[key] = &streak{count: 1}
	return f.streaks[key]
}
