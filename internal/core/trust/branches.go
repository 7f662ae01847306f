package trust

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

// An edit or a regenerated response starts a new branch of a conversation, but it does not undo the calls of the old one.
// If one of those stored a planted address, a trusted tool returns it on the new branch too. So the arguments of every
// branch count against a value. So do those of the other conversations of the same [runlog.Thread].

// rosterPage is the number of Runs that one query lists.
const rosterPage = 50

// branches caches what is known about the Runs of a conversation that are not on its slot's line.
type branches struct {
	// roster holds the IDs of all the conversation's root Runs, and whether each had finished when it was last listed.
	roster map[string]bool
	// thread is like roster for the Runs of the thread's other conversations. threadListed is the start time of the
	// thread's newest Run that has been listed.
	thread       map[string]bool
	threadListed time.Time
	// finished holds the Runs that have been read to their end.
	finished map[string]branchRun
}

// branchRun describes one Run on another branch, together with its sub-agents.
type branchRun struct {
	// continues is the Run that it follows or retries, or "".
	continues string
	// key holds the skeletons of its calls' arguments, unless lost reports that they were too large.
	key  string
	lost bool
}

// forkedArguments places a Run of another branch in relation to a line.
type forkedArguments struct {
	branchRun
	// fork is the number of the line's entries that the branch shares. Only those certainly precede the Run's calls.
	fork int
}

func (b *branches) size() int {
	bytes := entryBytes * (len(b.roster) + len(b.thread))
	for _, run := range b.finished {
		bytes += entryBytes + len(run.key)
	}
	return bytes
}

// branchArguments returns the arguments of the calls of the Runs that belong to at's conversation, but not to the line of
// slot s, which must end with at's Run. It returns none if the store cannot list the Runs of a conversation.
func (r Reader) branchArguments(ctx context.Context, s *slot, at Position) (found []forkedArguments, _ error) {
	if at.Run.Parent != nil || len(r.Rules.TrustedTools()) == 0 {
		return nil, nil
	}
	if s.branches.roster == nil || !at.Until.IsZero() { // the cache describes the present
		s.branches = branches{roster: map[string]bool{}, thread: map[string]bool{}, finished: map[string]branchRun{}}
	}
	if err := r.updateRoster(ctx, s.branches.roster, at); err != nil {
		s.branches = branches{} // the next update would take the pages that were read for the whole list
		return nil, err
	}
	if err := r.updateThread(ctx, &s.branches, at); err != nil {
		return nil, err
	}
	ids := slices.Collect(maps.Keys(s.branches.thread))
	for id := range s.branches.roster {
		if _, onLine := s.line.ends[id]; !onLine && id != at.RunID {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids) // so that the cost of a search is the same in every process
	runs := map[string]branchRun{}
	size := 0
	for _, id := range ids {
		run, err := r.readBranch(ctx, &s.branches, id, at.Until)
		if err != nil {
			return nil, err
		}
		runs[id] = run
		size += entryBytes + len(run.key)
		if size > maxKindBytes*maxKeyGrowth {
			return []forkedArguments{{branchRun: branchRun{lost: true}}}, nil
		}
	}
	for _, id := range ids {
		found = append(found, forkedArguments{runs[id], s.line.forkOf(id, runs)})
	}
	return found, nil
}

// updateRoster adds the new Runs of at's conversation to roster. It lists the newest first, and stops at a page whose
// oldest Run is already known.
func (r Reader) updateRoster(ctx context.Context, roster map[string]bool, at Position) error {
	searcher := storeext.Find[journal.Searcher](r.Store)
	if searcher == nil {
		return nil
	}
	filter := journal.Filter{
		Query:        journal.Query{Tenant: at.Run.Scope.Tenant, Principal: at.Run.Scope.Principal, Limit: rosterPage},
		Conversation: cmp.Or(at.Run.Conversation, at.RunID),
		Kind:         journal.KindAgent,
	}
	for {
		page, err := searcher.Search(ctx, filter)
		if errors.Is(err, errors.ErrUnsupported) {
			return nil
		}
		if err != nil || len(page) == 0 {
			return err
		}
		filter.Before = page[len(page)-1].RunID
		_, known := roster[filter.Before]
		for _, run := range page {
			roster[run.RunID] = run.Status.Ended()
		}
		if known || len(page) < rosterPage {
			return nil
		}
	}
}

// updateThread adds the new Runs of the other conversations in at's thread to cached.
func (r Reader) updateThread(ctx context.Context, cached *branches, at Position) error {
	searcher := storeext.Find[journal.Searcher](r.Store)
	thread := runlog.ThreadOf(at.Run)
	if searcher == nil || thread.Name == "" {
		return nil
	}
	runs, err := thread.Runs(ctx, searcher, cached.threadListed, math.MaxInt)
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if len(runs) == 0 {
		return err
	}
	cached.threadListed = runs[0].StartedAt
	for _, run := range runs {
		if run.Conversation != cmp.Or(at.Run.Conversation, at.RunID) {
			cached.thread[run.RunID] = run.Status.Ended()
		}
	}
	return nil
}

// readBranch describes a Run of another branch. A Run that has been deleted since it was listed has no arguments.
func (r Reader) readBranch(ctx context.Context, cached *branches, id string, until time.Time) (branchRun, error) {
	if run, found := cached.finished[id]; found {
		return run, nil
	}
	start, err := r.start(ctx, id)
	if start.Run == nil {
		return branchRun{}, err
	}
	arguments, err := r.readTree(ctx, tree{root: id, until: until})
	if err != nil {
		return branchRun{}, err
	}
	run := branchRun{continues: cmp.Or(start.Run.Retries, start.Run.Follows)}
	var keys []string
	capacity := maxKindBytes
	for _, e := range arguments {
		key, size := keyOf(e, capacity)
		if size == never {
			run.lost = true
			break
		}
		capacity -= size
		keys = append(keys, key)
	}
	run.key = strings.Join(keys, " ")
	if (cached.roster[id] || cached.thread[id]) && until.IsZero() {
		cached.finished[id] = run
	}
	return run, nil
}

// forkOf returns the number of the line's entries that a Run of another branch has inherited. runs holds all such Runs.
func (l *line) forkOf(id string, runs map[string]branchRun) int {
	for range runs { // a reused ID could form a cycle
		id = runs[id].continues
		if id == l.tip.id {
			return never
		}
		if end, onLine := l.ends[id]; onLine || id == "" {
			return end
		}
	}
	return 0
}
