package eval

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/actors/run"
	_ "github.com/psych-systems/psych-go/approval/cel" // evaluates the conditions of rules
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/turn/evalcase"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
)

// NewEngine returns an engine in which a simulation answers all tool calls. simulate receives config.Tools and
// their names. Of the stores in config, the runtime only reads the policies and secrets.
func NewEngine(config engine.Config, simulate func(hosts run.Hosts, names []string) *Simulation) (*engine.Engine, error) {
	return newEngine(config, &scratchStore{}, simulate)
}

func newEngine(config engine.Config, store *scratchStore, simulate func(run.Hosts, []string) *Simulation) (*engine.Engine, error) {
	if err := checkFaults(config.Faults); err != nil {
		return nil, err
	}
	mcp := *cmp.Or(config.MCP, &engine.MCP{})
	mcp.TokenStore = nil
	mcp.Redirect = nil
	config.MCP = &mcp
	config.Cluster = nil
	config.Retention = journal.Retention{}
	config.Quotas = nil
	config.AdminStore = policiesOf(cmp.Or(config.AdminStore, config.Store))
	store.Store = journalmemory.New(0)
	config.Store = store
	config.Hooks.Simulate = func(hosts run.Hosts, names []string) testhook.Simulation {
		simulation := simulate(hosts, names)
		simulation.store = config.Store
		return simulation
	}
	return engine.New(config)
}

// checkFaults rejects a fault that a simulated runtime could never inject, because it has no connections to servers. A
// test with such a fault would pass without testing anything. plan may be nil.
func checkFaults(plan *faults.Plan) error {
	if plan == nil {
		return nil
	}
	absent := []string{"pool", "connection", "catalog", "tokenrefresh", faults.Tokens, faults.Network}
	_, lines, _ := strings.Cut(plan.String(), "\n") // the first line is the seed
	for line := range strings.Lines(lines) {
		fault, err := faults.ParseFault(line)
		if err != nil {
			return err
		}
		if slices.Contains(absent, fault.Where) {
			return failure.New(failure.KindInvalidArguments, fmt.Sprintf(
				"the fault %q cannot be injected, because fake tools need no connection to a server; use psych.New with a server from package mcptest", fault), nil)
		}
	}
	return nil
}

// TextAnswer returns the answer to the question of an ask_user call.
func TextAnswer(text string) json.RawMessage {
	type object = map[string]any
	answer, _ := json.Marshal(object{"question": object{"action": "accept", "content": object{"answer": text}}}) // it holds only strings
	return answer
}

// Call is a finished tool call of a Run, of its programs or of its sub-agents.
type Call struct {
	// RunID and CallID identify the call.
	RunID, CallID string
	// Turn is the turn of that Run in which it was requested, and InProgram reports that a program requested it.
	Turn      int
	InProgram bool
	// Queued reports that the call had to wait for an earlier call of its response.
	Queued bool
	// Tool is the public name, and Arguments is a JSON object.
	Tool, Arguments string
	// Class is "" for a built-in or unknown tool.
	Class   string
	Outcome journal.Outcome
	Result  string
	// Asked reports that the call needed an approval.
	Asked bool
	// rule is the rule that refused the call, if any.
	rule string
}

// Calls returns a Run's finished calls in the order in which they were requested. A sub-agent's or program's calls
// follow the call that started it. It also returns the Run's number of turns.
func Calls(ctx context.Context, store journal.Store, runID string) (calls []Call, turns int, err error) {
	records, err := store.Read(ctx, runID, 0)
	if err != nil {
		return nil, 0, err
	}
	for _, record := range records {
		if record.Entry.Type() == journal.TypeTurnStarted {
			turns++
		}
	}
	own, err := evalcase.RunCalls(records)
	for _, call := range own {
		if call.Finished != nil {
			calls = append(calls, callOf(runID, &call))
		}
		if call.Started != nil && call.Started.Child != "" {
			ofChild, _, err := Calls(ctx, store, call.Started.Child)
			if err != nil {
				return nil, 0, err
			}
			calls = append(calls, ofChild...)
		}
	}
	return calls, turns, err
}

func callOf(runID string, requested *evalcase.TurnCall) Call {
	logged := &requested.Call
	finished := logged.Finished
	call := Call{
		RunID:     runID,
		CallID:    logged.CallID,
		Turn:      requested.Turn,
		Queued:    requested.Queued,
		InProgram: finished.ParentCallID != "",
		Tool:      finished.Name,
		Arguments: cmp.Or(string(finished.Arguments), string(evalcase.RequestedArguments(logged))),
		Class:     finished.Class,
		Outcome:   finished.Outcome,
		Result:    finished.Result,
		Asked:     logged.Decision != nil && logged.Decision.Reason != journal.ReasonAuthorization,
		rule:      finished.Rule,
	}
	if started := logged.Started; started != nil {
		call.Arguments = string(started.Arguments)
		call.Class = started.Class
		call.Asked = started.Verdict == journal.VerdictAsk
	}
	return call
}
