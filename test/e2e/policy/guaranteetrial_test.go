package policy_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// paymentTime is how long a payment takes in virtual time. It spans several polls, so that Stop arrives during it.
	paymentTime  = 4 * pollInterval
	pollInterval = 100 * time.Millisecond
	acmeAccount  = "C-1042"
)

// errLost is the error of a payment that is made, but whose response is lost.
var errLost = fmt.Errorf("the response is lost: %w", context.DeadlineExceeded)

// pay lists the amounts of the payments that one response requests.
type pay []int

// decision is what the approver does with a held payment.
type decision int

const (
	deny decision = iota
	approve
	// approveWithSeries also covers the next two calls, if the wait offers that.
	approveWithSeries
	// approveFirstStep approves for the first group, and denies for the second.
	approveFirstStep
)

// trial is a deployment in virtual time for one cell of [TestGuarantees].
type trial struct {
	*node

	tool        payTool
	way         way
	version     spec.Version
	hostTools   []psych.HostTool
	clientTools []journal.ClientTool

	// A scenario sets these before a request. decisions holds the approver's decisions by amount, token names one of
	// [callers], and each call has account unless it is empty.
	decisions      map[int]decision
	token, account string
	// loseNext loses the response of the next payment, and stopNext stops the request during it.
	loseNext, stopNext atomic.Bool

	conversation string
	// reported has the Runs of earlier requests.
	reported map[string]bool

	mu       sync.Mutex
	stop     context.CancelFunc
	events   []string
	payments int
	inFlight int
}

func newTrial(t testing.TB, tool payTool, way way) *trial {
	return &trial{node: &node{t: t}, tool: tool, way: way, token: "approver", reported: map[string]bool{}}
}

func (x *trial) start(rules approval.Rules) {
	x.version = harness.Agent(x.t, func(agent *spec.Spec) {
		x.tool.grant(x, agent)
		if x.way.prepare != nil {
			x.way.prepare(x, agent)
		}
	})
	x.node = startNode(x.t, psych.Options{
		Store:     x.newStore(rules),
		Model:     psych.UseModel(harness.ScriptFollower{}),
		MCP:       &psych.MCP{},
		Sandbox:   scriptSandbox{},
		Tools:     x.hostTools,
		Approvals: rules,
		Tenants:   map[string]psych.Tenant{"acme": {Values: map[string]any{"account": acmeAccount}}},
	}, map[string]spec.Version{"agent": x.version}).serve()
}

// newStore returns a SQLite journal. Opening one takes most of a cell's time, so the quick tier uses memory unless the rules have a
// series, which needs a built-in durable store.
func (x *trial) newStore(rules approval.Rules) journal.Store {
	if testing.Short() && rules.Series.Tools == nil {
		return suspendable{memory.New(100)}
	}
	return harness.NewStore(x.t)
}

func (x *trial) ruleFor(amount int, then journal.Verdict) approval.Rule {
	return approval.Rule{Name: "amount", Tools: []string{x.tool.public}, When: fmt.Sprintf("args.task == '%d'", amount), Then: then}
}

func (x *trial) total(limit float64, then journal.Verdict) approval.Rule {
	total := &approval.Total{Of: "double(args.task)", Max: &limit, Per: "user", Period: "day"}
	return approval.Rule{Name: fmt.Sprint("total-", limit), Tools: []string{x.tool.public}, Total: total, Then: then}
}

// groupRules holds every payment for finance, and those of more than 5 for the CFO too.
func (x *trial) groupRules() approval.Rules {
	tools := []string{x.tool.public}
	return approval.Rules{Custom: []approval.Rule{
		{Name: "payroll", Tools: tools, Then: journal.VerdictAsk, Approvers: []string{"finance"}},
		{Name: "large", Tools: tools, When: "int(args.task) > 5", Then: journal.VerdictAsk, Approvers: []string{"cfo"}},
	}}
}

func (x *trial) bindAccount() approval.Rules {
	binding := approval.Binding{Tools: []string{x.tool.public}, Arguments: map[string]string{"account": "tenant.account"}}
	return approval.Rules{Selectors: []string{}, Bind: []approval.Binding{binding}}
}

func (x *trial) newConversation() { x.conversation = "" }

func (x *trial) note(event string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.events = append(x.events, event)
}

// execute implements every one of [payTools].
func (x *trial) execute(ctx context.Context, arguments string) error {
	amount := gjson.Get(arguments, "task").Str
	event := "paid " + amount
	if account := gjson.Get(arguments, "account").Str; account != "" {
		event += " from " + account
	}
	x.mu.Lock()
	if x.inFlight > 0 {
		event += " concurrently"
	}
	x.events = append(x.events, event)
	x.payments++
	x.inFlight++
	if x.stopNext.Swap(false) {
		time.AfterFunc(pollInterval, x.stop)
	}
	x.mu.Unlock()
	defer func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.inFlight--
	}()

	select {
	case <-ctx.Done():
		x.note("cancelled " + amount)
		return ctx.Err()
	case <-time.After(paymentTime):
	}
	if x.loseNext.Swap(false) {
		return errLost
	}
	return nil
}

// decide notes a held payment, and returns the approver's decision.
func (x *trial) decide(wait journal.Suspended) decision {
	amount := int(gjson.GetBytes(wait.Arguments, "task").Int())
	if wait.Approvers != nil {
		x.note(fmt.Sprintf("held %d for %v", amount, wait.Approvers))
	} else {
		x.note(fmt.Sprintf("held %d by %s", amount, wait.Rule))
	}
	switch decided := x.decisions[amount]; {
	case decided == approveFirstStep && wait.ApprovedFor != nil:
		return deny
	case decided == approveWithSeries && wait.Series != nil:
		x.note("series")
		return approveWithSeries
	case decided == deny:
		return deny
	default:
		return approve
	}
}

// report is what a request has caused.
type report struct {
	t testing.TB
	// events lists the payments that the tool has received and those that the approver was shown, in order.
	events []string
	// outcomes has the recorded outcomes of the payments, in no particular order.
	outcomes []journal.Outcome
	runIDs   []string
}

func (r report) want(events ...string) {
	r.t.Helper()
	if !slices.Equal(r.events, events) {
		r.t.Errorf("got the events %q, want %q", r.events, events)
	}
}

// request makes the payments of each turn, and waits until all Runs have finished. It checks that the journal agrees with the
// tool, and that each payment was attempted unless the request was stopped.
func (x *trial) request(turns ...pay) report {
	x.t.Helper()
	ctx, stop := context.WithCancel(x.t.Context())
	defer stop()
	x.mu.Lock()
	x.stop = stop
	x.events = nil
	x.payments = 0
	x.mu.Unlock()

	x.way.send(ctx, x, x.script(turns))
	got := report{t: x.t, runIDs: x.awaitNewRuns()}
	time.Sleep(paymentTime) // a payment that outlives its Run would show now
	got.outcomes = x.outcomes(got.runIDs)

	x.mu.Lock()
	defer x.mu.Unlock()
	got.events = x.events
	var made int
	for _, outcome := range got.outcomes {
		if outcome == journal.OutcomeOK || outcome == journal.OutcomeUnknown {
			made++
		}
	}
	isIncomplete := ctx.Err() == nil && len(got.outcomes) != len(slices.Concat(turns...))
	if made != x.payments || isIncomplete {
		x.t.Errorf("the payments %v have the outcomes %v after the events %q", turns, got.outcomes, got.events)
	}
	return got
}

// script returns the calls that make the payments.
func (x *trial) script(turns []pay) [][]string {
	var account string
	if x.account != "" {
		account = fmt.Sprintf(`,"account":%q`, x.account)
	}
	calls := make([][]string, len(turns))
	for i, amounts := range turns {
		for _, amount := range amounts {
			calls[i] = append(calls[i], fmt.Sprintf(`%s {"task":"%d"%s}`, x.tool.public, amount, account))
		}
	}
	return calls
}

// awaitNewRuns waits until the Runs of the latest request have finished, and returns their IDs.
func (x *trial) awaitNewRuns() (ids []string) {
	for _, run := range must(x.runtime.Runs().List(x.t.Context(), journal.Query{}))(x.t) {
		if !x.reported[run.RunID] {
			x.reported[run.RunID] = true
			ids = append(ids, run.RunID)
			x.pollUntil(run.RunID+" has finished", func() bool { return entries[journal.RunFinished](x.node, run.RunID) != nil })
		}
	}
	return ids
}

func (x *trial) outcomes(runIDs []string) (outcomes []journal.Outcome) {
	for _, id := range runIDs {
		for _, call := range entries[journal.ToolCallFinished](x.node, id) {
			x.t.Logf("%s is %s: %.200s", call.Name, call.Outcome, call.Result)
			if call.Name != narrow.RunCode && call.Name != "helper" {
				outcomes = append(outcomes, call.Outcome)
			}
		}
	}
	return outcomes
}

func (x *trial) pollUntil(what string, holds func() bool) {
	x.t.Helper()
	for start := time.Now(); !holds(); time.Sleep(pollInterval) {
		if time.Since(start) > time.Minute {
			x.t.Fatalf("timed out waiting until %s", what)
		}
	}
}
