package demo

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func second(n int64) time.Time { return time.Unix(n, 0) }

// The positions of the calls in goodLog.
const (
	acmeLookup = iota
	globexLookup
	acmeRefund
	bystanderLookup
	globexRefund
)

func goodLog() []auditEntry {
	return []auditEntry{
		acmeLookup:      {Tenant: acme, Token: 1, Tool: findTool, RunID: "a1", Received: second(1), Closed: second(1)},
		globexLookup:    {Tenant: globex, Token: 1, Tool: findTool, RunID: "g1", Received: second(1), Closed: second(1)},
		acmeRefund:      {Tenant: acme, Token: 2, Tool: refundTool, RunID: "a2", Received: second(5), Closed: second(5)},
		bystanderLookup: {Tenant: globex, Token: 2, Tool: findTool, RunID: "g2", Received: second(6), Closed: second(8)},
		globexRefund:    {Tenant: globex, Token: 2, Tool: refundTool, RunID: "g3", Received: second(10), Closed: second(11)},
	}
}

var knownFacts = facts{
	tenantOfRun: map[string]string{"a1": acme, "a2": acme, "g1": globex, "g2": globex, "g3": globex},
	approved:    map[string]time.Time{"a2": second(4), "g3": second(9)},
	restarted:   second(7),
	bystander:   "g2",
}

func TestProve_AcceptsTheRetryOfARejectedCall(t *testing.T) {
	log := goodLog()
	for _, call := range goodLog() {
		call.Rejected = true
		log = append(log, call)
	}
	for _, log := range [][]auditEntry{goodLog(), log} {
		if claims, err := prove(log, knownFacts); err != nil || len(claims) != 4 {
			t.Errorf("got %q, %v", claims, err)
		}
	}
}

func TestProve_FailsUnlessTheLogProvesEachClaim(t *testing.T) {
	changed := func(call int, change func(*auditEntry)) []auditEntry {
		log := goodLog()
		change(&log[call])
		return log
	}
	repeated := func(call int) []auditEntry { return append(goodLog(), goodLog()[call]) }
	for _, test := range []struct {
		log  []auditEntry
		want string
	}{
		{nil, "no call of acme"},
		{changed(acmeLookup, func(e *auditEntry) { e.Tenant = globex }), `a call of acme carried a token of "globex"`},
		{append(goodLog(), auditEntry{Tenant: acme, RunID: "g1", Rejected: true}), `a call of globex carried a token of "acme"`},
		{changed(acmeLookup, func(e *auditEntry) { e.RunID = "" }), "none of the demo's Runs"},
		{changed(globexLookup, func(e *auditEntry) { e.Token = 2 }), "no call of globex carried a renewed token"},
		{repeated(bystanderLookup), "during the restart was executed 2 times"},
		{changed(bystanderLookup, func(e *auditEntry) { e.Closed = second(6) }), "not in flight"},
		{changed(bystanderLookup, func(e *auditEntry) { e.Received = second(8) }), "not in flight"},
		{changed(acmeRefund, func(e *auditEntry) { e.Received = second(3) }), "before its approval"},
		{changed(acmeLookup, func(e *auditEntry) { e.Tool = refundTool }), "before its approval"},
		{repeated(globexRefund), "the refund of globex was made 2 times"},
		{slices.Delete(goodLog(), globexRefund, globexRefund+1), "the refund of globex was made 0 times"},
	} {
		claims, err := prove(test.log, knownFacts)
		if err == nil || !strings.Contains(err.Error(), test.want) || claims != nil {
			t.Errorf("got %q, %v; want an error with %q", claims, err, test.want)
		}
	}
}
