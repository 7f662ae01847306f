package runstore

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// ContinuedChild holds what a sub-agent's Run knows when it continues after a wait. The fields are those of its
// [journal.State].
type ContinuedChild struct {
	Started *journal.RunStarted
	Unknown []journal.UnknownWrite
	Labels  []journal.Label
}

// Missed returns the value for [journal.RunContinued.Unknown]: the open unknown calls under the child's root that the child
// does not know. Calls that are still in flight do not count.
//
// A suspended root records the outcomes of its children only after the user's next decision, and it continues them at
// the same time. So the root's own state is not enough, and Missed reads the whole tree.
func (c ContinuedChild) Missed(ctx context.Context, store journal.Store) (journal.JSON, error) {
	if mayHave, err := c.mayHaveLostWrites(ctx, store); !mayHave {
		return "", err
	}
	tree, err := readWrites(ctx, store, c.Started.Scope, c.Started.Parent.Root)
	if tree == nil {
		return "", err
	}
	var missed []journal.UnknownWrite
	for _, entry := range tree.unknown {
		calls := c.newCalls(entry)
		if len(calls) == 0 {
			continue
		}
		// A refusal shows these arguments to the child's model. If they may quote labelled data, the child could pass that
		// on without its label.
		if c.lacksLabels(tree, entry.Name) {
			for i := range calls {
				calls[i].Arguments = ""
			}
		}
		missed = append(missed, journal.UnknownWrite{Name: entry.Name, Server: entry.Server, Tool: entry.Tool}.WithEarlierCalls(calls))
	}
	if len(missed) == 0 {
		return "", nil
	}
	encoded, err := json.Marshal(missed)
	return journal.JSON(encoded), err
}

// mayHaveLostWrites reports false if one search shows that the child's conversation has never lost a write. That is the
// usual case. Without this search, a hundred children that continue together would each read all the others.
func (c ContinuedChild) mayHaveLostWrites(ctx context.Context, store journal.Store) (bool, error) {
	searcher := storeext.Find[journal.Searcher](store)
	if _, searchesWarnings := searcher.(journal.WarningSearcher); !searchesWarnings {
		return true, nil
	}
	found, err := searcher.Search(ctx, journal.Filter{
		Query:        journal.Query{Tenant: c.Started.Scope.Tenant, Principal: c.Started.Scope.Principal, Limit: 1},
		Conversation: c.Started.Conversation,
		Warning:      model.WarningCode(warning.WriteUnknown),
	})
	return len(found) > 0, Failure(err)
}

// newCalls returns the calls of an entry that are open, have a recorded outcome, and are not on the child's own list.
func (c ContinuedChild) newCalls(entry journal.UnknownWrite) []journal.EarlierCall {
	var known []journal.EarlierCall
	for _, own := range c.Unknown {
		if own.Name == entry.Name {
			known = own.EarlierCalls()
		}
	}
	return slices.DeleteFunc(entry.EarlierCalls(), func(call journal.EarlierCall) bool {
		return call.Cleared || call.InFlight || slices.ContainsFunc(known, call.Is)
	})
}

// lacksLabels reports whether one of the tree's unknown calls of a tool was made with a label that the child does not have.
func (c ContinuedChild) lacksLabels(tree *runWrites, tool string) bool {
	labels := c.Labels
	for _, call := range tree.calls {
		if call.write.Tool == tool && call.write.Outcome == string(journal.OutcomeUnknown) {
			labels = journal.AddLabels(labels, call.labels...)
		}
	}
	return len(labels) > len(c.Labels)
}
