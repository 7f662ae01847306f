package trust

import (
	"context"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// addConcurrent completes the view of a sub-agent, because one sub-agent may store a planted address that a trusted tool then
// returns to another. The arguments are read after that result, and a call is recorded before it is sent, so none is missed.
func (r Reader) addConcurrent(ctx context.Context, view *View, until time.Time) error {
	for ; view.parent != nil; view = view.parent {
		view.parent = new(*view.parent) // a copy, because the parent's view is cached
		view.concurrent = &ledger{}
		added, err := r.readTree(ctx, tree{root: view.parent.runID, beside: view.runID, until: until, withResults: true})
		if err != nil {
			return err
		}
		for _, e := range added {
			view.concurrent.add(e)
		}
	}
	return nil
}

// tree selects calls of a Run and of its descendants.
type tree struct {
	root string
	// beside, if set, is one of root's sub-agents. Its calls are omitted, as are those that had finished when it started.
	beside string
	// until, if not zero, omits what was recorded later.
	until time.Time
	// withResults selects the successful results of trusted tools too.
	withResults bool
}

// treeCall is a call in a [tree].
type treeCall struct {
	journal.ToolCallStarted
	started stamp
	// result is zero unless the call's tool is trusted and has succeeded.
	result stamp
}

// readTree returns the arguments of the selected calls as entries of the kind argued, and their results as witnessed.
func (r Reader) readTree(ctx context.Context, t tree) (added []entry, _ error) {
	argumentBytes := 0
	resultBytes := 0
	for ids := []string{t.root}; len(ids) > 0; ids = ids[1:] {
		calls, err := r.callsOf(ctx, ids[0], t, &argumentBytes)
		if err != nil {
			return nil, err
		}
		for _, call := range calls {
			texts, err := r.sentTexts(ctx, call.SentFiles, call.started, &argumentBytes)
			if err != nil {
				return nil, err
			}
			added = append(added, texts...)
			lost := argumentBytes > maxKindBytes
			added = append(added, entry{kind: argued, text: flatten(string(call.Arguments)), stamp: call.started, lost: lost})
			if call.Child != "" {
				ids = append(ids, call.Child)
			}
			if !t.withResults || call.result.run == "" || resultBytes > maxKindBytes {
				continue
			}
			text, err := r.resultAt(ctx, call.result)
			if err != nil {
				return nil, err
			}
			resultBytes += len(text)
			added = append(added, entry{kind: witnessed, text: text, stamp: call.result})
		}
	}
	return added, nil
}

// callsOf returns the selected calls of one Run of a tree. It adds the size of their arguments to *size, and stops reading
// when that exceeds maxKindBytes, because more would not fit in a ledger either.
func (r Reader) callsOf(ctx context.Context, id string, t tree, size *int) (calls []treeCall, _ error) {
	c := cursor{id: id, open: map[string]openCall{}}
	beforeBeside := id == t.root && t.beside != ""
	for record, err := range runlog.Each(ctx, r.Store, id, 0, journal.DetailOutline) {
		if err = unlessDeleted(err); err != nil {
			return nil, err
		}
		isLate := !t.until.IsZero() && record.At.After(t.until)
		if isLate || *size > maxKindBytes {
			break
		}
		now := c.stampOf(record)
		switch e := record.Entry.(type) {
		case journal.RunStarted:
			c.spec.update(ctx, &e)
		case journal.ToolCallStarted:
			if t.beside != "" && e.Child == t.beside {
				beforeBeside = false
				continue
			}
			c.start(e)
			calls = append(calls, treeCall{ToolCallStarted: e, started: now})
			*size += len(e.Arguments)
		case journal.ToolCallFinished:
			call, isOpen := c.open[e.CallID]
			if !isOpen {
				continue
			}
			delete(c.open, e.CallID)
			i := len(calls) - 1
			for calls[i].CallID != e.CallID {
				i--
			}
			if beforeBeside {
				*size -= len(calls[i].Arguments)
				calls = slices.Delete(calls, i, i+1)
			} else if e.Outcome == journal.OutcomeOK && r.Rules.Trusts(call.tool) {
				calls[i].result = now
			}
		}
	}
	return calls, nil
}

// resultAt returns the text of the result with the given stamp, or "" if its Run has been deleted.
func (r Reader) resultAt(ctx context.Context, at stamp) (string, error) {
	defer membudget.Mark(ctx)()
	record, err := runlog.One(ctx, r.Store, at.run, at.seq, journal.DetailJSON)
	if result, ok := record.Entry.(journal.ToolCallFinished); ok {
		return resultText(result.Rendered()), nil
	}
	return "", unlessDeleted(err)
}
