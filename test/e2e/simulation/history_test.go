package simulation_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
)

// The guarantees in docs/internals/architecture.md, which prefix the checker's messages.
const (
	ownToken      = "guarantee 1 (own token)"
	oneOutcome    = "guarantee 2 (one outcome)"
	notRepeated   = "guarantee 3 (unknown, not repeated)"
	failsOnlyOwn  = "guarantee 4 (bad response fails only its call)"
	needsApproval = "approval"
)

// The tools of every server.
const (
	toolRead    = "read"    // read-only, so the runtime may repeat it
	toolWrite   = "write"   // must not be repeated
	toolDelete  = "delete"  // needs approval
	toolLost    = "lost"    // executes, but sends no response
	toolGarbled = "garbled" // executes, then sends a malformed response
)

// arguments are the arguments of every tool.
type arguments struct {
	// ID is unique in the simulation.
	ID string `json:"id"`
	// Caller is the scope of the Run, as "tenant/principal".
	Caller string `json:"caller"`
}

// request is a tools/call request that reached a server, even if the server rejected it.
type request struct {
	arguments
	// tokenOwner is "" if the request had no token.
	tokenOwner string
	at         time.Time
	// oauth is true for the server that requires OAuth.
	oauth bool
}

// lostGrant is a period that starts when a caller loses its OAuth grant and ends with the runtime.
// The session of that grant stays open without a token. Its requests are sent regardless, because the
// server's challenge starts the next consent.
type lostGrant struct {
	caller      string
	from, until time.Time
}

// history is what the journal, the servers and the approver saw.
type history struct {
	runs       [][]journal.Record
	requests   []request
	executions map[string]int  // by arguments.ID
	approved   map[string]bool // by arguments.ID
	lostGrants []lostGrant
	// calm holds the periods in which bad responses were the only faults.
	calm [][2]time.Time
}

// call is the part of a Run's journal that concerns one tool call.
type call struct {
	arguments
	tool                    string
	requestedAt, finishedAt time.Time
	outcomes                []journal.ToolCallFinished
	// stopped means that a message or the token limit ended the call's Run.
	stopped bool
}

// callsOf groups a Run's records by call. An outcome without a request has an empty tool.
func callsOf(records []journal.Record) map[string]*call {
	calls := map[string]*call{}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ModelCallFinished:
			for _, requested := range entry.ToolCalls {
				c := &call{requestedAt: record.At}
				_, c.tool, _ = strings.Cut(requested.Name, "__")
				if requested.Name == toolAgent {
					c.tool, c.ID = toolAgent, requested.CallID
				}
				_ = json.Unmarshal([]byte(requested.Arguments), &c.arguments)
				calls[requested.CallID] = c
			}
		case journal.ToolCallFinished:
			if calls[entry.CallID] == nil {
				calls[entry.CallID] = &call{}
			}
			c := calls[entry.CallID]
			c.outcomes, c.finishedAt = append(c.outcomes, entry), record.At
		}
	}
	return calls
}

// violations returns a message for each broken guarantee.
func (h *history) violations() (found []string) {
	for _, r := range h.requests {
		if r.tokenOwner != r.Caller && !h.isAfterLostGrant(r) {
			found = append(found, fmt.Sprintf("%s: call %s of %s carried the token of %q", ownToken, r.ID, r.Caller, r.tokenOwner))
		}
	}
	recorded := map[string]bool{}
	for _, records := range h.runs {
		first, last := records[0], records[len(records)-1]
		end, _ := last.Entry.(journal.RunFinished)
		stopped := end.Error != nil && (end.Error.Kind == failure.KindCancelled || end.Error.Kind == failure.KindBudgetExceeded)
		if end.Error != nil && !stopped && h.isCalm(first.At, last.At) {
			found = append(found, fmt.Sprintf("%s: run %s failed with %s", failsOnlyOwn, first.RunID, jsonOf(end.Error)))
		}
		for _, c := range callsOf(records) {
			recorded[c.ID], c.stopped = true, stopped
			if broken := h.checkCall(c); broken != "" {
				found = append(found, fmt.Sprintf("%s: call %s of %q in run %s was executed %d times and has the outcomes %s",
					broken, c.ID, c.tool, records[0].RunID, h.executions[c.ID], jsonOf(c.outcomes)))
			}
		}
	}
	for id := range h.executions {
		if !recorded[id] {
			found = append(found, fmt.Sprintf("%s: call %s was executed but is in no journal", oneOutcome, id))
		}
	}
	return found
}

// isAfterLostGrant reports whether r has no token because its caller has lost its grant.
func (h *history) isAfterLostGrant(r request) bool {
	return r.oauth && r.tokenOwner == "" && slices.ContainsFunc(h.lostGrants, func(lost lostGrant) bool {
		return lost.caller == r.Caller && !r.at.Before(lost.from) && !r.at.After(lost.until)
	})
}

// checkCall returns the first guarantee that c breaks, or "".
func (h *history) checkCall(c *call) string {
	if c.tool == "" || len(c.outcomes) != 1 {
		return oneOutcome
	}
	if c.tool == toolAgent {
		return "" // see treeViolations
	}
	outcome, executions := c.outcomes[0].Outcome, h.executions[c.ID]
	badResponse := c.tool == toolLost || c.tool == toolGarbled
	denied := c.tool == toolDelete && !h.approved[c.ID]
	switch {
	case !slices.Contains([]journal.Outcome{journal.OutcomeOK, journal.OutcomeError, journal.OutcomeRefused, journal.OutcomeUnknown}, outcome),
		outcome == journal.OutcomeOK && (executions == 0 || c.outcomes[0].Result != c.ID),
		outcome == journal.OutcomeRefused && executions > 0:
		return oneOutcome
	case c.tool != toolRead && executions > 1,
		// No tool returns an error, so "error" would falsely claim that the call had no effect.
		c.tool != toolRead && executions > 0 && outcome == journal.OutcomeError,
		badResponse && outcome == journal.OutcomeOK:
		return notRepeated
	case denied && executions > 0:
		return needsApproval
	case h.isCalm(c.requestedAt, c.finishedAt) && !badResponse && !denied && !c.stopped && outcome != journal.OutcomeOK:
		return failsOnlyOwn
	}
	return ""
}

// isCalm reports whether an interval lies within one period in which bad responses were the only faults.
func (h *history) isCalm(start, end time.Time) bool {
	return slices.ContainsFunc(h.calm, func(period [2]time.Time) bool {
		return !start.Before(period[0]) && end.Before(period[1])
	})
}

func jsonOf(value any) string {
	encoded, _ := json.Marshal(value)
	return string(encoded)
}

func TestChecker_RejectsBrokenHistories(t *testing.T) {
	t.Parallel()
	const ok, failed, unknown = journal.OutcomeOK, journal.OutcomeError, journal.OutcomeUnknown
	type outcomes = []journal.Outcome
	for name, tc := range map[string]struct {
		tool, tokenOwner string
		outcomes         outcomes
		executions       int
		calm             bool
		want             string
	}{
		"valid":                    {toolWrite, "a/ann", outcomes{ok}, 1, true, ""},
		"repeated read":            {toolRead, "a/ann", outcomes{ok}, 2, false, ""},
		"unknown during faults":    {toolWrite, "a/ann", outcomes{unknown}, 1, false, ""},
		"foreign token":            {toolWrite, "b/ann", outcomes{ok}, 1, false, ownToken},
		"no outcome":               {toolWrite, "a/ann", nil, 1, false, oneOutcome},
		"two outcomes":             {toolWrite, "a/ann", outcomes{unknown, ok}, 1, false, oneOutcome},
		"ok without execution":     {toolWrite, "a/ann", outcomes{ok}, 0, false, oneOutcome},
		"refused but executed":     {toolWrite, "a/ann", outcomes{journal.OutcomeRefused}, 1, false, oneOutcome},
		"repeated write":           {toolWrite, "a/ann", outcomes{ok}, 2, false, notRepeated},
		"lost response as error":   {toolLost, "a/ann", outcomes{failed}, 1, false, notRepeated},
		"failure beside a bad one": {toolWrite, "a/ann", outcomes{unknown}, 1, true, failsOnlyOwn},
		"no approval":              {toolDelete, "a/ann", outcomes{ok}, 1, false, needsApproval},
	} {
		args := arguments{ID: "1", Caller: "a/ann"}
		records := []journal.Record{{Entry: journal.ModelCallFinished{
			ToolCalls: []journal.RequestedCall{{CallID: "c", Name: "crm__" + tc.tool, Arguments: jsonOf(args)}},
		}}}
		for _, outcome := range tc.outcomes {
			records = append(records, journal.Record{Entry: journal.ToolCallFinished{CallID: "c", Outcome: outcome, Result: args.ID}})
		}
		h := history{runs: [][]journal.Record{records}, requests: []request{{arguments: args, tokenOwner: tc.tokenOwner}}, executions: map[string]int{args.ID: tc.executions}}
		if tc.calm {
			h.calm = [][2]time.Time{{{}, time.Now()}}
		}
		got := h.violations()
		if broken, _, _ := strings.Cut(strings.Join(got, "\n"), ":"); broken != tc.want || len(got) > 1 {
			t.Errorf("%s: violations = %q, want %q", name, got, tc.want)
		}
	}
}

func TestChecker_AllowsNoTokenOnlyAfterLostGrant(t *testing.T) {
	t.Parallel()
	from := time.Unix(100, 0)
	ann, bob := arguments{Caller: "a/ann"}, arguments{Caller: "a/bob"}
	for name, tc := range map[string]struct {
		request    request
		violations int
	}{
		"after the loss":     {request{ann, "", from, true}, 0},
		"before the loss":    {request{ann, "", from.Add(-time.Second), true}, 1},
		"a later runtime":    {request{ann, "", from.Add(time.Hour), true}, 1},
		"another caller":     {request{bob, "", from, true}, 1},
		"a server with keys": {request{ann, "", from, false}, 1},
		"a foreign token":    {request{ann, "b/ann", from, true}, 1},
	} {
		h := history{requests: []request{tc.request}, lostGrants: []lostGrant{{ann.Caller, from, from.Add(time.Minute)}}}
		if got := h.violations(); len(got) != tc.violations {
			t.Errorf("%s: violations = %q, want %d", name, got, tc.violations)
		}
	}
}
