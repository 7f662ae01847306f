package connection

import (
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/messages"
)

func TestFailingTool_BrokenTaskDoesNotBlockInputForAnother(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		b := newBreaker()
		failCalls(t, b, toolcall.PollTask(&messages.CallTool{Tool: "write"}, "broken"), restrictAfter)
		withInput := &messages.CallTool{Tool: "write", InputResponse: &messages.InputResponse{}}
		for _, taskID := range []string{"healthy", ""} {
			if _, err := b.trackCall(toolcall.PollTask(withInput, taskID)); err != nil {
				t.Errorf("the input for the task %q was rejected: %v", taskID, err)
			}
		}
	})
}

// The first attempt of an idempotent write has failed, and its retry is restricted.
func TestFailingTool_UnknownCallIsNotDescribedAsUnsent(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		b := newBreaker()
		retried := &call{message: &messages.CallTool{Tool: "write", Repeatable: true}, sent: true, repeated: true}
		failCalls(t, b, retried.message, restrictAfter)
		_, err := b.trackCall(retried.message)
		got := responseOf(retried.asked, retried, nil, err).GetFailure()
		if got.GetKind() != string(failure.KindOutcomeUnknown) || strings.Contains(got.GetMessage(), "not sent") {
			t.Errorf("got %v", got)
		}
	})
}
