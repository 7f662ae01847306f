package clients_test

import (
	"errors"
	"fmt"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

const (
	firstWrite  = `crm__write {"q":"7"}`
	secondWrite = `crm__write {"q":"8"}`
	notApproved = "nothing was approved"
)

// heldWrites is an approver's client of a Run whose writes need approval.
type heldWrites struct {
	*exchange
	ledger *harness.Ledger
}

func startHeldWrites(t *testing.T, script string, rules ...approval.Rule) heldWrites {
	ledger := harness.NewLedger(t)
	server := harness.ServerSpec(ledger.Server)
	version := harness.Agent(t, func(s *spec.Spec) {
		s.Name = "waits"
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &spec.Spec{Model: s.Model, MCPServers: s.MCPServers}}}
	}, server)
	f := serveWaits(t, version, harness.ScriptFollower{})
	check(t, f.runtime.SetTenants(map[string]psych.Tenant{harness.Acme.Tenant: {Rules: rules}}))
	h := heldWrites{&exchange{waitFixture: &f, token: "approver"}, ledger}
	h.run = h.post("/v1/runs", object{"spec": "waits", "input": script}).Get("run_id").Str
	return h
}

// await returns the Run's result once it is in the wanted state, and checks how many writes it has made.
func (h heldWrites) await(want journal.RunState, writes int32) psych.Result {
	h.t.Helper()
	result, err := h.runtime.Wait(h.t.Context(), h.run)
	check(h.t, err)
	if result.State != want || h.ledger.Writes.Load() != writes {
		h.t.Fatalf("the Run is %s after %d writes, want %s after %d", result.State, h.ledger.Writes.Load(), want, writes)
	}
	return result
}

// approvers holds the ways to approve a call of a Run. Each returns the error's text, or "". callID and seen may be zero.
var approvers = map[string]func(h heldWrites, run, callID string, seen int64) string{
	"HTTP": func(h heldWrites, run, callID string, seen int64) string {
		return h.post("/v1/runs/"+run+"/approve", object{"call_id": callID, "seen": seen}).Get("error.message").Str
	},
	"HTTP with a new key": func(h heldWrites, run, callID string, seen int64) string {
		key := fmt.Sprint(h.requests.Add(1))
		return h.post("/v1/runs/"+run+"/approve", object{"call_id": callID, "seen": seen}, "Idempotency-Key", key).Get("error.message").Str
	},
	"Runs": func(h heldWrites, run, callID string, seen int64) string {
		return h.whyNotWaiting(psych.NewRuns(h.runtime.Runs().Store()).Approve(h.t.Context(), run, callID, "cho", psych.Seen(seen)))
	},
	"Approver": func(h heldWrites, run, callID string, seen int64) string {
		return h.whyNotWaiting(h.runtime.AsApprover(harness.Acme).Approve(h.t.Context(), run, callID, psych.Seen(seen)))
	},
}

func (h heldWrites) whyNotWaiting(err error) string {
	if _, notWaiting := errors.AsType[*approval.NotWaiting](err); notWaiting {
		return err.Error()
	}
	check(h.t, err)
	return ""
}

func TestApproval_WithoutACallMeansOnlyTheFirstDecision(t *testing.T) {
	t.Parallel()
	for name, approve := range approvers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := startHeldWrites(t, harness.Steps(firstWrite, secondWrite))
			h.await(psych.StateSuspended, 0)
			equal(t, "the error of the first approval", approve(h, h.run, "", 0), "")
			next := h.await(psych.StateSuspended, 1)
			callID := next.Waits[0].CallID
			contains(t, approve(h, h.run, "", 0), notApproved, fmt.Sprintf("--call %s --seen %d", callID, next.Seq))
			h.await(psych.StateSuspended, 1)
			equal(t, "the error of an approval that names the call", approve(h, h.run, callID, 0), "")
			h.await(journal.StateCompleted, 2)
		})
	}
}

// exceedTotal returns a Run whose second write was approved by a colleague, and now waits again because it exceeds a total.
func exceedTotal(t *testing.T) (h heldWrites, callID string) {
	total := &approval.Total{Max: new(1.0), Per: "user", Period: "day"}
	rule := approval.Rule{Name: "daily", Tools: []string{"crm__write"}, Total: total, Then: journal.VerdictAsk}
	h = startHeldWrites(t, harness.Script([]string{firstWrite, secondWrite}), rule)
	waits := h.await(psych.StateSuspended, 0).Waits
	callID = waits[1].CallID
	check(t, h.runtime.Runs().Approve(t.Context(), h.run, waits[0].CallID, "a colleague"))
	check(t, h.runtime.Runs().Approve(t.Context(), h.run, callID, "a colleague"))
	again := h.await(psych.StateSuspended, 1).Waits[0]
	equal(t, "the call that waits", again.CallID, callID)
	contains(t, again.Because, "daily")
	return h, callID
}

func TestApproval_WithoutSeenLiftsNoTotal(t *testing.T) {
	t.Parallel()
	for name, approve := range approvers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, callID := exceedTotal(t)
			contains(t, approve(h, h.run, callID, 0), notApproved)
			contains(t, approve(h, h.run, "", 0), notApproved)
			seen := h.await(psych.StateSuspended, 1).Seq
			equal(t, "the error of an approval with seen", approve(h, h.run, callID, seen), "")
			h.await(journal.StateCompleted, 2)
		})
	}
}

func TestApproval_WithoutSeenDoesNotReachASubAgentsNextCall(t *testing.T) {
	t.Parallel()
	for name, approve := range approvers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := startHeldWrites(t, harness.Steps(helperCall(harness.Steps(firstWrite, secondWrite))))
			wait := h.await(psych.StateSuspended, 0).Waits[0]
			equal(t, "the error of the first approval", approve(h, h.run, wait.CallID, 0), "")
			next := h.await(psych.StateSuspended, 1)
			contains(t, approve(h, h.run, "", 0), notApproved)
			contains(t, approve(h, wait.Origin.RunID, "", 0), notApproved)
			h.await(psych.StateSuspended, 1)
			origin := next.Waits[0].Origin
			equal(t, "the error of an approval with seen", approve(h, origin.RunID, "", origin.Seq), "")
			h.await(journal.StateCompleted, 2)
		})
	}
}

func TestApproval_WithoutSeenLosesARaceWithADenial(t *testing.T) {
	t.Parallel()
	h := startHeldWrites(t, harness.Steps(firstWrite, secondWrite))
	h.await(psych.StateSuspended, 0)
	check(t, h.runtime.Runs().Deny(t.Context(), h.run, "", "bob", ""))
	h.await(psych.StateSuspended, 0)
	contains(t, approvers["HTTP"](h, h.run, "", 0), notApproved)
	check(t, h.runtime.Runs().Deny(t.Context(), h.run, "", "bob", "")) // a denial needs neither the call nor seen
	h.await(journal.StateCompleted, 0)
}

// Both calls were already waiting at the first decision, so an approval without a call can only mean the other.
func TestApproval_WithoutACallAppliesToTheLastOfSeveral(t *testing.T) {
	t.Parallel()
	h := startHeldWrites(t, harness.Script([]string{firstWrite, secondWrite}))
	first := h.await(psych.StateSuspended, 0).Waits[0].CallID
	equal(t, "the error of the first approval", approvers["HTTP"](h, h.run, first, 0), "")
	h.await(psych.StateSuspended, 1)
	equal(t, "the error of the second approval", approvers["HTTP"](h, h.run, "", 0), "")
	h.await(journal.StateCompleted, 2)
}

func TestA2A_ANamedApprovalDoesNotReachTheCallsNextWait(t *testing.T) {
	t.Parallel()
	h, callID := exceedTotal(t)
	approve := func(messageID string) string {
		parts := []object{{"data": object{"call_id": callID, "approved": true}}}
		return h.a2a("SendMessage", object{"message": object{"messageId": messageID, "taskId": h.run, "role": "ROLE_USER", "parts": parts}}).Raw
	}
	for range 2 { // the retry must not approve what the refusal has shown
		contains(t, approve("late"), agentrun.NotShown)
		h.await(psych.StateSuspended, 1)
	}
	approve("informed")
	h.await(journal.StateCompleted, 2)
}
