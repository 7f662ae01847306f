package runstore

import (
	"context"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/journal"
)

// unreported returns the IDs of the sub-agents in f's tree whose parent ended before it learned their outcome, as when a
// sub-agent's node was down. The history then shows an unknown outcome for the sub-agent's call, but not the calls that
// the sub-agent has made. So the next Run must read such a sub-agent like a Run on another branch.
func (f *Followed) unreported(ctx context.Context, store journal.Store) ([]string, error) {
	if f.Finished == nil || f.Children == 0 || len(f.UnknownCalls) == 0 {
		return nil, nil
	}
	run, err := readWrites(ctx, store, f.Started.Scope, f.RunID)
	if run == nil {
		return nil, err
	}
	return run.unreported, nil
}

// reviseUnknown brings the unknown outcomes of u.next up to date, once those of all branches are merged. Each branch has
// copied what it knew when it started. A call that was in flight then may have returned since, and its Run may be deleted.
func (u writeUpdate) reviseUnknown(ctx context.Context) error {
	var revised []journal.UnknownWrite
	for _, entry := range u.next.Unknown {
		calls := entry.EarlierCalls()
		var kept []journal.EarlierCall
		for _, call := range calls {
			call, isUnknown, err := u.revise(ctx, entry.Name, call)
			if err != nil {
				return err
			}
			if isUnknown {
				kept = append(kept, call)
			}
		}
		if !slices.Equal(kept, calls) {
			entry = entry.WithEarlierCalls(kept)
		}
		revised = append(revised, entry)
	}
	u.next.Unknown = revised
	return nil
}

// revise returns what is known now about a call of a tool. The call of a deleted Run loses its arguments but stays unknown,
// because deleting a Run does not show whether its call took effect.
func (u writeUpdate) revise(ctx context.Context, tool string, call journal.EarlierCall) (_ journal.EarlierCall, isUnknown bool, _ error) {
	if !call.InFlight && call.Arguments == "" {
		return call, true, nil
	}
	root, _, _ := strings.Cut(call.RunID, childSeparator)
	if _, wasRead := u.unknownOf[root]; call.InFlight && !wasRead {
		run, err := readWrites(ctx, u.store, u.scope, root)
		if err != nil {
			return call, false, err
		}
		u.exists[root] = run != nil
		if run != nil {
			u.unknownOf[root] = run.unknown
		}
	}
	exists, err := u.lookUp(ctx, root)
	if !exists {
		call.Arguments = ""
		call.InFlight = false
	}
	if !call.InFlight {
		return call, true, err
	}
	for _, entry := range u.unknownOf[root] {
		current := entry.EarlierCalls()
		if i := slices.IndexFunc(current, call.Is); i >= 0 && entry.Name == tool {
			call.InFlight = current[i].InFlight
			return call, true, nil
		}
	}
	return call, false, nil
}
