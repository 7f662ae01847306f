package servers_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestProxy_TimeoutHoldsTheRepeatOfAWrite(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		c := startDatabaseChat(t, spec.SessionShared, func(o *psych.Options) {
			rule := approval.Rule{Name: "after-unknown", When: "tool.name in unknown", Then: "ask"}
			o.Tenants = map[string]psych.Tenant{ann.Tenant: {Rules: []approval.Rule{rule}}}
		})
		c.server.On(mcptest.CallOf("add"), mcptest.Execute().Then(mcptest.Error(-32603, "Request timed out", "")).Once())
		id := c.send("", harness.Steps(addRow, addRow))
		repeat := c.await(id, psych.StateSuspended).Waits[0].CallID
		testfail.On(t, c.runtime.AsApprover(ann).Deny(t.Context(), id, repeat, "it is there"))
		if text := c.expect(id, "unknown | refused", "add production").Text; !strings.Contains(text, "was sent but got no response") {
			t.Errorf("the model reads:\n%s", text)
		}
	})
}
