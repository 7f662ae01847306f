package runs_test

import (
	"errors"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
)

// Two tabs read a conversation, and then each edits its message. The first has stored its Run and released the lock before the
// second takes it. The second has not seen that Run, and so would not cancel it.
func TestBranch_RejectsAnEditThatHasNotSeenTheNewestRun(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		id, _, _ := d.run(d.runtime.As(harness.Acme), "hello")
		engine := bridge.Engine(d.runtime)
		seen, err := engine.Conversations.Resolve(t.Context(), harness.Acme, id)
		check(t, err)
		edit := conversation.Message{Conversation: id, Newest: seen, Branch: true}
		edit.Scope = harness.Acme
		edit.Version = d.version
		edit.Input = refundScript

		_, err = engine.Conversations.Send(t.Context(), edit)
		check(t, err)
		if _, err := engine.Conversations.Send(t.Context(), edit); !errors.Is(err, errcode.RunUnfinished) {
			t.Errorf("the second edit returned %v", err)
		}
		if runs := d.settledRuns(); len(runs) != 2 {
			t.Errorf("got the Runs %+v, want the original and one edit", runs)
		}
	})
}
