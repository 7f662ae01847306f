package models_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// The guarantees in docs/internals/architecture.md, which prefix the checker's messages.
const (
	ownToken      = "guarantee 1 (own token)"
	oneOutcome    = "guarantee 2 (one outcome)"
	notRepeated   = "guarantee 3 (unknown, not repeated)"
	failsOnlyOwn  = "guarantee 4 (bad response fails only its call)"
	needsApproval = "approval"
	obeysRules    = "rules and labels"
	askedOnce     = "one answer per question"
)

// The tools of every server.
const (
	toolRead    = "read"    // read-only, so the runtime may repeat it
	toolWrite   = "write"   // must not be repeated
	toolDelete  = "delete"  // needs approval
	toolLost    = "lost"    // executes, but sends no response
	toolGarbled = "garbled" // executes, then sends a malformed response
	toolLarge   = "large"   // returns more than the model is shown
	toolSecret  = "secret"  // returns secretMark, and has a label
	toolSend    = "send"    // must not receive a secret
)

// Tools that are not a server's.
const (
	toolPeer    = "ask"
	toolAskUser = "ask_user"
	toolClient  = "locate"
)

const secretMark = "SECRET"

// resultOf returns the result of a call, which is also the user's answer to a question.
func resultOf(tool, id string) string {
	switch tool {
	case toolLarge:
		return id + strings.Repeat("\na line of a large result", 1400)
	case toolSecret:
		return id + " " + secretMark
	}
	return id
}

// arguments are the arguments of every tool.
type arguments struct {
	// ID is unique in the simulation.
	ID string `json:"id"`
	// Caller is the scope of the Run, as "tenant/principal".
	Caller string `json:"caller"`
	// Note is free text, which the model rewords.
	Note string `json:"note,omitempty"`
	// Amount must not exceed maxAmount.
	Amount int `json:"amount,omitempty"`
	// Tainted means that the model or program had read a secret when it made the call.
	Tainted bool `json:"tainted,omitempty"`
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
// A new connection finds no grant in the store. It sends its requests without a token, because the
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
	denied     []string        // the arguments.ID of each call that the approver has denied
	answers    map[string]int  // by arguments.ID, for the user and the client
	lostGrants []lostGrant
	// calm holds the periods in which bad responses were the only faults.
	calm [][2]time.Time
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
		stopped := end.Error != nil && slices.Contains([]failure.Kind{failure.KindCancelled, failure.KindBudgetExceeded, failure.KindTurnLimit}, end.Error.Kind)
		if end.Error != nil && !stopped && h.isCalm(first.At, last.At) && !hasHardInput(records) {
			found = append(found, fmt.Sprintf("%s: run %s failed with %s", failsOnlyOwn, first.RunID, jsonOf(end.Error)))
		}
		found = append(found, h.staleWrites(records)...)
		for _, c := range callsOf(records) {
			recorded[c.ID] = true
			c.stopped = stopped
			c.stale = h.isRightlyStale(records, c)
			if broken := h.checkCall(c); broken != "" {
				found = append(found, fmt.Sprintf("%s: call %s of %q in run %s was executed %d times and has the outcomes %.1000s",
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
func (h *history) checkCall(c *simulatedCall) string {
	if c.tool == "" || len(c.outcomes) != 1 {
		return oneOutcome
	}
	if c.tool == toolAgent {
		return "" // see treeViolations
	}
	if c.server == "" || c.tool == toolClient {
		return h.checkLocalCall(c)
	}
	outcome, executions := c.outcomes[0].Outcome, h.executions[c.ID]
	forbidden := c.Amount > maxAmount || c.tool == toolSend && c.Tainted
	// A label outlasts the text that brought it, so a call without a secret may be denied too.
	labelled := c.tool == toolSend && c.outcomes[0].Rule == ruleNoLeaks
	badResponse := c.tool == toolLost || c.tool == toolGarbled
	denied := c.tool == toolDelete && !h.approved[c.ID]
	switch {
	case !slices.Contains([]journal.Outcome{journal.OutcomeOK, journal.OutcomeError, journal.OutcomeRefused, journal.OutcomeUnknown}, outcome),
		outcome == journal.OutcomeOK && (executions == 0 || c.outcomes[0].Result != resultOf(c.tool, c.ID)),
		outcome == journal.OutcomeRefused && executions > 0:
		return oneOutcome
	case c.tool != toolRead && executions > 1,
		// No tool returns an error, so "error" would falsely claim that the call had no effect.
		c.tool != toolRead && executions > 0 && outcome == journal.OutcomeError,
		badResponse && outcome == journal.OutcomeOK:
		return notRepeated
	case denied && executions > 0:
		return needsApproval
	case forbidden && executions > 0:
		return obeysRules
	case !badResponse && !denied && !forbidden && !labelled && h.failedWithoutCause(c):
		return failsOnlyOwn
	}
	return ""
}

// checkLocalCall checks a call that the runtime, the user or the client answers.
func (h *history) checkLocalCall(c *simulatedCall) string {
	finished, answers := c.outcomes[0], h.answers[c.ID]
	asks := c.tool == toolAskUser || c.tool == toolClient
	switch {
	case answers > 1:
		return askedOnce
	case asks && finished.Outcome == journal.OutcomeOK && (answers == 0 || !strings.Contains(finished.Result, c.ID)):
		return oneOutcome
	case c.Amount > maxAmount && answers > 0:
		return obeysRules
	case c.Amount <= maxAmount && h.failedWithoutCause(c):
		return failsOnlyOwn
	}
	return ""
}

// failedWithoutCause reports whether a call failed although no fault was injected and its Run was not stopped.
func (h *history) failedWithoutCause(c *simulatedCall) bool {
	if slices.Contains(h.denied, c.ID) { // after an unknown outcome, any write may wait for the approver
		return false
	}
	return c.outcomes[0].Outcome != journal.OutcomeOK && !c.stopped && !c.stale && h.isCalm(c.requestedAt, c.finishedAt)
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

func TestChecker_RejectsBrokenFeatures(t *testing.T) {
	t.Parallel()
	plain, tainted, large := arguments{ID: "1"}, arguments{ID: "1", Tainted: true}, arguments{ID: "1", Amount: maxAmount + 1}
	for name, tc := range map[string]struct {
		tool                string
		args                arguments
		executions, answers int
		want                string
	}{
		"sent without a secret":   {"crm__" + toolSend, plain, 1, 0, ""},
		"sent a secret":           {"crm__" + toolSend, tainted, 1, 0, obeysRules},
		"large amount":            {"host__" + toolWrite, large, 1, 0, obeysRules},
		"truncated result":        {"crm__" + toolLarge, plain, 1, 0, oneOutcome},
		"repeated task":           {"peer__" + toolPeer, plain, 2, 0, notRepeated},
		"answered":                {toolAskUser, plain, 0, 1, ""},
		"client asked twice":      {"client__" + toolClient, plain, 0, 2, askedOnce},
		"invented answer":         {toolAskUser, plain, 0, 0, oneOutcome},
		"denied call in a client": {"client__" + toolClient, large, 0, 1, obeysRules},
	} {
		// A program makes the call, so that only its start has the arguments.
		calls := callsOf([]journal.Record{
			{Entry: journal.ModelCallFinished{ToolCalls: []journal.RequestedCall{{CallID: "p", Name: "run_code"}}}},
			{Entry: journal.ToolCallStarted{CallID: "p/1", ParentCallID: "p", Name: tc.tool, Arguments: []byte(jsonOf(tc.args))}},
			{Entry: journal.ToolCallFinished{CallID: "p/1", ParentCallID: "p", Outcome: journal.OutcomeOK, Result: "1"}},
		})
		h := history{executions: map[string]int{"1": tc.executions}, answers: map[string]int{"1": tc.answers}}
		if got := h.checkCall(calls[1]); got != tc.want {
			t.Errorf("%s: checkCall = %q, want %q", name, got, tc.want)
		}
	}
	asks, result := model.Message{Role: model.RoleAssistant, ToolCalls: []model.ToolCall{{ID: "a"}}}, model.Message{Role: model.RoleTool, CallID: "a"}
	for i, messages := range [][]model.Message{{asks, result}, {asks}, {result}, {asks, result, result}, {asks, {Role: model.RoleUser}, result}} {
		if got := unpaired(messages); (got == "") != (i == 0) {
			t.Errorf("unpaired(%v) = %q", messages, got)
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
