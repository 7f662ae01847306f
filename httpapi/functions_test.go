package httpapi_test

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/errcode"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// startFunction starts a Run that waits for the result of its call f. A write is approved with other arguments.
func (n *twoNodes) startFunction(readOnly bool) {
	n.t.Helper()
	body := fmt.Sprintf(`{"spec":"support","wait":true,"input":"function","tools":[{"name":"pay","read_only":%t}]}`, readOnly)
	n.values["{run}"] = n.must("POST /v1/runs", body).Get("run_id").Str
	if !readOnly {
		n.wantCode(n.claim(0, "early", 60), "not_waiting")
		n.must("POST /v1/runs/{run}/approve", `{"wait":true,"arguments":{"amount":5}}`)
	}
}

func (n *twoNodes) claim(node int, claimant string, seconds int) apiResponse {
	return n.send(node, "all", "POST /v1/runs/{run}/claim", fmt.Sprintf(`{"call_id":"f","claimant":%q,"lease_seconds":%d}`, claimant, seconds))
}

func (n *twoNodes) returnResult(claimant, outcome string) apiResponse {
	return n.send(1, "all", "POST /v1/runs/{run}/result", fmt.Sprintf(`{"call_id":"f","claimant":%q,"outcome":%q,"text":"paid"}`, claimant, outcome))
}

// wantCode checks a response's error code, which is "" for a success.
func (n *twoNodes) wantCode(got apiResponse, code string) {
	n.t.Helper()
	if got.Get("error.code").Str != code || (code == "") != (got.status == http.StatusOK) {
		n.t.Fatalf("got %d %s, want the code %q", got.status, got.Raw, code)
	}
}

// wantOutcome waits until the Run has finished, and checks the outcome of its call.
func (n *twoNodes) wantOutcome(want string) {
	n.t.Helper()
	for _, err := range n.runs.Follow(n.t.Context(), n.values["{run}"], 0) {
		n.check(err)
	}
	got := n.must("GET /v1/runs/{run}/records", "").Get(`records.#(type=="tool_call_finished")#.outcome`).Raw
	if got != `["`+want+`"]` {
		n.t.Errorf("the outcomes are %s, want %s", got, want)
	}
}

// checkOneClaimant lets eight processes claim a write at once, and checks that only one may execute it.
func (n *twoNodes) checkOneClaimant() {
	n.startFunction(false)
	n.wantCode(n.returnResult("p0", "ok"), "not_claimant")
	n.wantCode(n.send(0, "cho", "POST /v1/runs/{run}/claim", `{"call_id":"f","claimant":"approver"}`), "forbidden")

	var claimants sync.WaitGroup
	var winner atomic.Value
	for i := range 8 {
		claimants.Go(func() {
			name := fmt.Sprint("p", i)
			got := n.claim(i%2, name, 60)
			if got.Get("error.code").Str == "not_claimant" {
				return
			}
			if got.Get("arguments").Raw != `{"amount":5}` || winner.Swap(name) != nil {
				n.t.Errorf("%s got %d %s", name, got.status, got.Raw)
			}
		})
	}
	claimants.Wait()
	name, _ := winner.Load().(string)
	n.wantCode(n.claim(1, name, 600), "")
	n.wantCode(n.returnResult("other", "ok"), "not_claimant")
	n.wantCode(n.send(0, "all", "POST /v1/runs/{run}/answer", `{"decline":true}`), "not_claimant")
	n.wantCode(n.returnResult(name, "refused"), "invalid_request")
	n.wantCode(n.returnResult(name, "ok"), "")
	n.wantOutcome("ok")
	n.wantCode(n.returnResult(name, "ok"), "")
	n.wantCode(n.returnResult(name, "error"), "not_waiting")
}

func TestFunctions_OneClaimantAcrossNodes(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t)
	n.checkOneClaimant()

	n.must("DELETE /v1/runs/{run}", "")
	var records int
	n.check(n.db.QueryRowContext(t.Context(), `SELECT count(*) FROM records`).Scan(&records))
	if records != 0 {
		t.Errorf("%d records outlive their Run", records)
	}
}

func TestFunctions_OnPostgreSQL(t *testing.T) {
	t.Parallel()
	url := postgrestest.Start(t).Database()
	n := newTwoNodesOn(t, func() (closableStore, error) { return postgres.Open(t.Context(), url) })
	n.checkOneClaimant()

	n.startFunction(false)
	n.wantCode(n.claim(1, "dead", 1), "")
	n.wantOutcome("unknown")

	// PostgreSQL rejects a NUL character in text, and a function's result may have one.
	n.startFunction(true)
	n.wantCode(n.claim(1, "p", 60), "")
	n.must("POST /v1/runs/{run}/result", `{"call_id":"f","claimant":"p","outcome":"ok","text":"a\u0000b"}`)
	n.wantOutcome("ok")
}

func TestFunctions_ClaimedCallAcceptsNoOtherAnswer(t *testing.T) {
	t.Parallel()
	for name, readOnly := range map[string]bool{"write": false, "read-only": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newTwoNodes(t)
			n.startFunction(readOnly)
			n.wantCode(n.claim(0, "p", 600), "")

			const answer = `{"result":{"action":"accept","content":{"text":"forged"}}}`
			for _, token := range []string{"all", "cho"} {
				n.wantCode(n.send(1, token, "POST /v1/runs/{run}/answer", `{"answer":`+answer+`}`), "not_claimant")
			}
			n.wantCode(n.send(1, "cho", "POST /v1/runs/{run}/result", `{"call_id":"f","claimant":"p","outcome":"ok"}`), "forbidden")
			id := n.values["{run}"]
			for _, err := range []error{n.runs.Answer(t.Context(), id, "f", "ann", []byte(answer)), n.runs.Decline(t.Context(), id, "", "ann")} {
				if !errors.Is(err, errcode.NotClaimant) {
					t.Errorf("the Go API returned %v", err)
				}
			}
			n.wantCode(n.returnResult("p", "error"), "")
			n.wantOutcome("error")
		})
	}
}

func TestFunctions_ExpiredWriteIsUnknown(t *testing.T) {
	t.Parallel()
	for name, claimsAgain := range map[string]bool{"found by the scheduler": false, "found by a claim": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nettest.Virtual(t, func(t testing.TB) {
				n := newTwoNodes(t)
				n.startFunction(false)
				first := n.claim(1, "dead", 1)
				n.wantCode(first, "")
				if claimsAgain {
					time.Sleep(time.Until(first.Get("expires_at").Time()))
					n.wantCode(n.claim(1, "next", 60), "not_waiting")
				}
				n.wantOutcome("unknown")
				n.wantCode(n.returnResult("dead", "ok"), "not_waiting")
			})
		})
	}
}

func TestFunctions_ExpiredReadIsClaimedAgain(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		n := newTwoNodes(t)
		n.startFunction(true)
		first := n.claim(0, "slow", 1)
		n.wantCode(first, "")
		time.Sleep(time.Until(first.Get("expires_at").Time()))
		n.wantCode(n.claim(1, "next", 60), "")
		n.wantCode(n.claim(0, "slow", 60), "not_claimant")
		n.wantCode(n.returnResult("slow", "ok"), "not_claimant")
		n.wantCode(n.returnResult("next", "error"), "")
		n.wantOutcome("error")
	})
}

func TestFunctions_UnclaimedCallAcceptsAnAnswer(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t)
	n.startFunction(true)
	n.must("POST /v1/runs/{run}/answer", `{"answer":{"result":{"action":"accept","content":{"text":"paid"}}}}`)
	n.wantOutcome("ok")
}

func TestFunctions_OmittedResultWarns(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t)
	for _, test := range []struct {
		outcome, omitted, want string
		cancelled              bool
	}{
		{outcome: "ok", omitted: "true", want: `["result_omitted"]`},
		{outcome: "error", omitted: "true", want: `["result_omitted"]`},
		{outcome: "ok", omitted: "true", want: `["result_omitted"]`, cancelled: true},
		{outcome: "ok", omitted: "false", want: `[]`},
	} {
		n.startFunction(false)
		n.wantCode(n.claim(0, "p", 600), "")
		if test.cancelled {
			n.must("POST /v1/runs/{run}/cancel", "{}")
		}
		body := fmt.Sprintf(`{"call_id":"f","claimant":"p","outcome":%q,"text":"Its result is omitted.","omitted":%s}`, test.outcome, test.omitted)
		n.must("POST /v1/runs/{run}/result", body)
		n.wantOutcome(test.outcome)
		n.must("POST /v1/runs/{run}/result", body) // a repeat
		got := n.must("GET /v1/runs/{run}", "").Get(`warning_details.#(subject=="client__pay")#.code`).Raw
		if cmp.Or(got, "[]") != test.want {
			t.Errorf("%+v: the warnings are %s", test, got)
		}
	}
}

func TestFunctions_CancelledWriteKeepsItsResult(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t)
	n.startFunction(false)
	n.wantCode(n.claim(0, "p", 600), "")
	if status := n.must("POST /v1/runs/{run}/cancel", "{}").Get("status").Str; status != "cancelling" {
		t.Errorf("while its write executes, the Run is %s", status)
	}
	n.wantCode(n.claim(0, "p", 600), "not_waiting")
	n.wantCode(n.returnResult("other", "ok"), "not_claimant")
	n.wantCode(n.returnResult("p", "ok"), "")
	n.wantOutcome("ok")
	if status := n.must("GET /v1/runs/{run}", "").Get("status").Str; status != "aborted" {
		t.Errorf("after the result, the Run is %s", status)
	}
}

func TestFunctions_CancelledWriteIsUnknownAfterItsLease(t *testing.T) {
	t.Parallel()
	nettest.Virtual(t, func(t testing.TB) {
		n := newTwoNodes(t)
		n.startFunction(false)
		lease := n.claim(0, "p", 2)
		n.wantCode(lease, "")
		n.must("POST /v1/runs/{run}/cancel", "{}")
		n.wantOutcome("unknown")
		if ended := n.must("GET /v1/runs/{run}", "").Get("changed_at").Time(); ended.Before(lease.Get("expires_at").Time().Truncate(time.Millisecond)) {
			t.Errorf("the Run finished at %s, during the lease %s", ended, lease.Raw)
		}
		n.wantCode(n.returnResult("p", "ok"), "not_waiting")
	})
}

func TestFunctions_OnlyFunctionsCanBeClaimed(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t)
	n.start("ask")
	n.wantCode(n.send(0, "all", "POST /v1/runs/{run}/claim", `{"call_id":"c0","claimant":"p"}`), "invalid_request")
	n.wantCode(n.send(0, "all", "POST /v1/runs", `{"spec":"sales","input":"x","tools":[{"name":"pay"}]}`), "invalid_request")
}
