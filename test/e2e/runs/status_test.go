package runs_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// afterStatus returns the outcome and the number of executions of a write whose first execution is followed by status.
func afterStatus(status int) (outcome journal.Outcome, executions int32) {
	// By definition, a server sends these before it processes a request, and invites the client to repeat that.
	invitations := []int{http.StatusMisdirectedRequest, http.StatusTooEarly, http.StatusTooManyRequests}
	switch {
	case slices.Contains(invitations, status):
		return journal.OutcomeOK, 2
	case status == http.StatusRequestTimeout, status >= http.StatusInternalServerError:
		return journal.OutcomeUnknown, 1
	default:
		return journal.OutcomeError, 1
	}
}

// A server executes a write, and then responds with a status from 300 to 599 and an empty body. The Run is durable, so
// it would send the write again if it took the status to mean that nothing has run.
func TestStatus_AfterAWriteHasRun(t *testing.T) {
	t.Parallel()
	for _, era := range []string{"2026-07-28", "2025-11-25"} {
		t.Run(era, func(t *testing.T) {
			t.Parallel()
			harness.Virtual(t, func(t testing.TB) {
				ledger := harness.NewLedger(t, harness.Eras[era]...)
				version := harness.Agent(t, nil, harness.ServerSpec(ledger.Server))
				runtime := harness.Start(t, psych.Options{
					Model:     psych.UseModel(harness.ScriptFollower{}),
					Store:     harness.NewStore(t),
					MCP:       &psych.MCP{},
					Approvals: harness.NoApprovals,
				})
				for status := 300; status < 600; status++ {
					ledger.Writes.Store(0)
					ledger.On(mcptest.CallOf("write"), mcptest.Execute().Then(mcptest.Status(status, "", "")).Once())
					// Each user has a connection of their own, so earlier statuses do not open its circuit breaker.
					scope := psych.Scope{Tenant: "acme", Principal: fmt.Sprint("user", status)}
					run, err := runtime.Start(t.Context(), scope, version, harness.Steps("crm__write {}"))
					if err != nil {
						t.Fatal(err)
					}
					got := harness.Follow(t, run)
					outcome, executions := afterStatus(status)
					call := got.Finished[got.Answers[0].ToolCalls[0].CallID]
					if call.Outcome != outcome || ledger.Writes.Load() != executions {
						t.Errorf("status %d: the write is %s after %d executions (%s), want %s after %d",
							status, call.Outcome, ledger.Writes.Load(), call.Result, outcome, executions)
					}
					if _, err := runtime.Disconnect(t.Context(), scope, ""); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
}
