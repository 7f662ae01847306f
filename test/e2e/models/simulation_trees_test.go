package models_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// The invariants of sub-agents and limits, which prefix the checker's messages.
const (
	oneChild     = "one child per call"
	noOrphan     = "no orphan"
	withinBudget = "spending within the overshoot"
	withinSpec   = "turn limit and output schema"
)

const (
	toolAgent = "helper"
	// requestTokens is the usage of every model request, and treeTokens the limit of a root.
	requestTokens, treeTokens = 100, 1000
)

// foldRuns returns the final state of each Run, by ID.
func foldRuns(t testing.TB, runs [][]journal.Record) map[string]*journal.State {
	states := map[string]*journal.State{}
	for _, records := range runs {
		state, err := journal.Fold(slices.Values(records))
		if err != nil {
			t.Fatal(err)
		}
		states[state.RunID] = state
	}
	return states
}

// linesOfUser matches the lines in which a parent's model reads what the user has told its sub-agent.
var linesOfUser = regexp.MustCompile(`\n\[The agent( asked the user |'s call of \S+ was denied: ).*\]`)

// isResultOfChild reports whether a call has the result of its completed child. If a message has stopped a write below that
// call, the list of the earlier writes follows the answer.
func isResultOfChild(parent, child *journal.State, call journal.ToolCallFinished, runs [][]journal.Record) bool {
	isStoppedWrite := func(record journal.Record) bool {
		finished, ok := record.Entry.(journal.ToolCallFinished)
		return ok && finished.Rule == stale.ByMessage && runstore.InTree(child.RunID, record.RunID)
	}
	wasStopped := slices.ContainsFunc(runs, func(records []journal.Record) bool { return slices.ContainsFunc(records, isStoppedWrite) })
	if call.ParentCallID == "" {
		call.Result = linesOfUser.ReplaceAllString(call.Result, "")
	}
	if wasStopped && call.ParentCallID == "" {
		answer := cmp.Or(string(child.Finished.Output), child.Finished.Text)
		return strings.HasPrefix(call.Result, answer+"\n[The user has sent a new message")
	}
	return call.Result == resultOfChild(parent, child, call, runs)
}

// resultOfChild returns the result that the call of a completed child must have. If a write below that call is unknown, or its
// agent has stopped halfway, a model also reads where to find the writes.
func resultOfChild(parent, child *journal.State, call journal.ToolCallFinished, runs [][]journal.Record) string {
	isStoppedWriter := func(record journal.Record) bool {
		below, ok := record.Entry.(journal.ChildFinished)
		return ok && record.RunID == child.RunID && below.State != journal.StateCompleted && len(below.Writes) > 0
	}
	hasStoppedWriter := slices.ContainsFunc(runs, func(records []journal.Record) bool { return slices.ContainsFunc(records, isStoppedWriter) })
	answer := cmp.Or(string(child.Finished.Output), child.Finished.Text)
	if call.ParentCallID == "" && (len(child.UnknownCalls) > 0 || hasStoppedWriter) {
		hasPrograms := gjson.GetBytes(parent.Started.Definition, "code_execution").Exists()
		return answer + "\n[A part of the agent's work was interrupted.]\n" + writelist.Hint(call.CallID, hasPrograms)
	}
	return answer
}

// treeViolations checks the invariants of sub-agents.
func treeViolations(runs [][]journal.Record, states map[string]*journal.State) (found []string) {
	type call struct{ runID, callID string }
	recorded, children := map[call]string{}, map[call]int{}
	// spent holds the tokens of each tree, and size its number of Runs.
	spent, size := map[string]int64{}, map[string]int64{}
	// Each Run may exceed the limit by one request. One that was interrupted is charged an estimate, which interrupted holds.
	overshoot, interrupted := map[string]int64{}, map[string]int64{}
	for _, records := range runs {
		for _, record := range records {
			switch entry := record.Entry.(type) {
			case journal.ModelCallDiscarded:
				if entry.UsageEstimated && entry.Usage.Input != nil {
					interrupted[record.RunID] = *entry.Usage.Input
				}
			case journal.ToolCallStarted:
				recorded[call{record.RunID, entry.CallID}] = entry.Child
			case journal.ToolCallFinished:
				child := states[recorded[call{record.RunID, entry.CallID}]]
				if entry.Name == toolAgent && entry.Outcome == journal.OutcomeOK && (child == nil || child.Finished == nil || !isResultOfChild(states[record.RunID], child, entry, runs)) {
					found = append(found, fmt.Sprintf("%s: the result of call %s is not that of its child", oneChild, entry.CallID))
				}
			}
		}
	}
	for id, state := range states {
		root := id
		if parent := state.Started.Parent; parent != nil {
			from := call{parent.RunID, parent.CallID}
			if root, children[from] = parent.Root, children[from]+1; children[from] > 1 || recorded[from] != id {
				found = append(found, fmt.Sprintf("%s: run %s is not the recorded child of call %s", oneChild, id, parent.CallID))
			}
			if above := states[parent.RunID]; above == nil || above.Finished != nil && state.Finished == nil {
				found = append(found, fmt.Sprintf("%s: run %s outlived its parent", noOrphan, id))
			}
		}
		overshoot[root] += max(requestTokens, interrupted[id])
		if size[root]++; state.Usage.Input != nil {
			spent[root] += *state.Usage.Input
		}
	}
	for root, tokens := range spent {
		if tokens > treeTokens+overshoot[root] {
			found = append(found, fmt.Sprintf("%s: the %d runs of tree %s used %d tokens", withinBudget, size[root], root, tokens))
		}
	}
	return found
}

// specViolations checks a Run against the turn limit and the output schema of its Spec.
func specViolations(records []journal.Record) (found []string) {
	definition := gjson.ParseBytes(records[0].Entry.(journal.RunStarted).Definition)
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ModelCallFinished:
			if limit := definition.Get("limits.max_turns"); limit.Exists() && int64(entry.Turn) > limit.Int() {
				found = append(found, fmt.Sprintf("%s: run %s took turn %d", withinSpec, record.RunID, entry.Turn))
			}
		case journal.RunFinished:
			if entry.State == journal.StateCompleted && definition.Get("output_schema").Exists() != (gjson.Get(string(entry.Output), "done").Type == gjson.String) {
				found = append(found, fmt.Sprintf("%s: run %s completed with the output %q", withinSpec, record.RunID, entry.Output))
			}
		}
	}
	return found
}

func TestChecker_RejectsRunsThatIgnoreTheirSpec(t *testing.T) {
	t.Parallel()
	started := journal.RunStarted{Definition: []byte(`{"limits":{"max_turns":2},"output_schema":"{}"}`)}
	for want, entries := range [][]journal.Entry{
		{journal.ModelCallFinished{Turn: 2}, journal.RunFinished{State: journal.StateCompleted, Output: `{"done":""}`}},
		{journal.ModelCallFinished{Turn: 3}, journal.RunFinished{State: journal.StateFailed}},
		{journal.ModelCallFinished{Turn: 3}, journal.RunFinished{State: journal.StateCompleted}},
	} {
		if got := specViolations([]journal.Record{{Entry: started}, {Entry: entries[0]}, {Entry: entries[1]}}); len(got) != want {
			t.Errorf("violations = %q, want %d", got, want)
		}
	}
}

func TestChecker_RejectsBrokenTrees(t *testing.T) {
	t.Parallel()
	runs := [][]journal.Record{{{RunID: "p", Entry: journal.ToolCallStarted{CallID: "c", Child: "p-1"}}}}
	child := func(finished *journal.RunFinished, tokens int64) *journal.State {
		return &journal.State{
			Started: &journal.RunStarted{Parent: &journal.Parent{RunID: "p", Root: "p", CallID: "c"}}, Finished: finished, Usage: model.Usage{Input: &tokens},
		}
	}
	done := &journal.RunFinished{}
	for name, tc := range map[string]struct {
		id         string
		child      *journal.State
		violations int
	}{
		"correct": {"p-1", child(done, treeTokens), 0}, "unrecorded": {"p-2", child(done, 0), 1},
		"orphan": {"p-1", child(nil, 0), 1}, "overspent": {"p-1", child(done, 2*treeTokens), 1},
	} {
		states := map[string]*journal.State{"p": {Started: &journal.RunStarted{}, Finished: done}, tc.id: tc.child}
		if got := treeViolations(runs, states); len(got) != tc.violations {
			t.Errorf("%s: violations = %q", name, got)
		}
	}
}
