package agentrun

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

// MayWrite reports whether one of the agent's Runs has started a call that is not read-only, or is unfinished and could
// start one. The calls of its programs and sub-agents count too. If the records leave that open, it reports true.
func (a Agent) MayWrite(ctx context.Context, run journal.RunInfo) (bool, error) {
	seen, err := a.Runs().readActivity(ctx, run.RunID)
	if err != nil {
		return false, err
	}
	if seen.wrote {
		return true, nil
	}
	if seen.finished { // a sub-agent that has outlived the Run may still write
		return a.Runs().anyInTrees(ctx, seen.children, func(child activity) bool { return child.wrote || !child.finished })
	}
	if run.Version != a.Version.Hash() { // the Spec was replaced, and may have had other tools
		return true, nil
	}
	subAgentCould := slices.ContainsFunc(a.Version.Tree()[1:], func(agent spec.Version) bool {
		return couldWrite(agent, journal.TurnStarted{})
	})
	return subAgentCould || couldWrite(a.Version, seen.turn), nil
}

// HasWritten reports whether a Run, one of its programs or one of its sub-agents has started a call that is not read-only.
func (r Runs) HasWritten(ctx context.Context, id string) (bool, error) {
	return r.anyInTrees(ctx, []string{id}, func(seen activity) bool { return seen.wrote })
}

// activity is what one Run's own records show about its writes.
type activity struct {
	wrote, finished bool
	// turn is the latest turn, or zero before the first.
	turn journal.TurnStarted
	// children holds the Run IDs of its sub-agents.
	children []string
}

// readActivity reads a Run up to its first write.
func (r Runs) readActivity(ctx context.Context, id string) (seen activity, _ error) {
	for record, err := range r.Records(ctx, id, 1, journal.DetailAbridged) { // an outline lacks the turns' tools
		if err != nil {
			return activity{}, runstore.Failure(err)
		}
		switch entry := record.Entry.(type) {
		case journal.TurnStarted:
			seen.turn = entry
		case journal.ToolCallStarted:
			if _, isWrite := writelist.Of(entry.Server, entry.Name, entry.Class, entry.Arguments); isWrite {
				return activity{wrote: true}, nil
			}
			if entry.Child != "" {
				seen.children = append(seen.children, entry.Child)
			}
		case journal.RunFinished:
			seen.finished = true
		}
	}
	return seen, nil
}

// anyInTrees reports whether the activity of one of the Runs, or of one of their sub-agents at any depth, matches.
func (r Runs) anyInTrees(ctx context.Context, ids []string, matches func(activity) bool) (bool, error) {
	for len(ids) > 0 {
		seen, err := r.readActivity(ctx, ids[0])
		if err != nil {
			return false, err
		}
		if matches(seen) {
			return true, nil
		}
		ids = append(ids[1:], seen.children...)
	}
	return false, nil
}

// couldWrite reports whether a Spec grants a tool that is not known to be read-only, apart from its sub-agents' tools. A
// Spec does not state the class of a server's or the host's tools, so only a turn that has offered them can show it.
func couldWrite(version spec.Version, turn journal.TurnStarted) bool {
	readOnly := map[string]bool{} // by the keys of Spec.ToolKinds
	listed := map[string]int{}
	for _, tool := range turn.Tools {
		if tool.Class == string(narrow.ReadOnly) {
			readOnly[tool.Name] = true
			listed[tool.Server]++
		}
	}
	for _, server := range turn.Servers {
		readOnly[toolkind.ServerKey(server.Name)] = server.Reachable && listed[server.Name] == server.ToolCount
	}
	for name, kind := range version.Spec().ToolKinds() {
		builtIn, row := toolkind.BuiltIn(name)
		isReadOnlyBuiltIn := row != nil && row.Kind == kind && builtIn.Class == narrow.ReadOnly
		onlyCallsOthers := kind == toolkind.SubAgent || kind == toolkind.Discovery
		if !readOnly[name] && !isReadOnlyBuiltIn && !onlyCallsOthers {
			return true
		}
	}
	return false
}
