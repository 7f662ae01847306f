package runstore

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/core/behaviour"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// In this file, a write is a tool call that may have changed something, such as a refund. A history lists the writes of
// its conversation so that the model does not repeat them; see [model.Message.Writes]. That includes writes on other
// branches, such as those of a Run whose response the user has regenerated.
//
// When a Run receives its history, that history lists the writes of all Runs that the conversation has at the time. So
// the next Run needs to read only the Runs that were added since, and those that were unfinished then. Usually there
// are none.

const (
	// maxSeenRuns limits [journal.Branches.SeenRuns], from which a later Run detects Runs that were admitted
	// simultaneously. It misses one only if this many newer Runs commit before that one does.
	maxSeenRuns = 8
	// seenIDLength is how much of the end of an ID that field keeps. It need only tell a conversation's newest Runs apart.
	seenIDLength = 8
)

func seenID(id string) string { return id[max(0, len(id)-seenIDLength):] }

// Followed is the state of a Run that a new Run follows or retries, together with the IDs of its conversation's Runs if
// the store could read them in the same round trip.
type Followed struct {
	*journal.State
	// Related may be set to the result of [SearchRelated].
	Related *Related
	roster  runlog.Roster
}

// LoadFollowed reads the state of the Run roster.Of, which a new Run will follow or retry, including its history. It
// fails if the records need more than limit bytes. If the store can, it also lists the conversation's Runs for
// [Followed.UpdateWrites].
func LoadFollowed(ctx context.Context, store journal.Store, roster runlog.Roster, limit int64) (*Followed, error) {
	followed := &Followed{roster: roster}
	state, err := State(runlog.WithRoster(ctx, &followed.roster), store, roster.Of, limit)
	if err != nil {
		return nil, err
	}
	followed.State = state
	return followed, nil
}

// UpdateWrites updates the writes (tool calls that may have changed something) in next, the history that a new Run
// inherits from f. It removes the writes of deleted Runs. It adds the writes, and their labels, of Runs on other
// branches of the conversation, of Runs in the other conversations of the new Run's thread, and of f's sub-agents that
// have not reported theirs. queued is the new Run's ID if that Run is already stored, and otherwise "".
func (f *Followed) UpdateWrites(ctx context.Context, store journal.Store, next *journal.HistoryJoined, thread runlog.Thread, queued string) (err error) {
	runs, err := f.conversationRuns(ctx, store)
	if err != nil {
		return err
	}
	isComplete := len(runs) > 0 && len(runs) < runlog.MaxRoster
	runs = runs[slices.Index(runs, queued)+1:] // the next Run reads those that are newer than the queued one

	u := newWriteUpdate(store, f.Started.Scope, next, runs)
	var since time.Time
	if f.Started.Thread == thread.Name && f.Started.Spec == thread.Spec { // the history lists the thread's older writes
		since = f.StartedAt
	}
	u.related, err = f.searchRelated(ctx, store, thread, cmp.Or(f.Started.Conversation, f.RunID), since)
	if err != nil {
		return err
	}
	if f.Started.Guard < behaviour.ListsWrites {
		return u.readAll(ctx, f.State, runs)
	}
	if err := u.removeDeleted(ctx, isComplete); err != nil {
		return err
	}
	unreported, err := f.unreported(ctx, store)
	if err != nil {
		return err
	}
	err = u.readBranches(ctx, slices.Concat(f.unseen(runs), unreported, f.OpenBranches))
	if !slices.Equal(next.Unknown, f.Unknown) { // an unknown outcome on another branch ends a series too
		next.Series = nil
	}
	return err
}

// unseen returns those of the conversation's Runs, which are listed newest first, that f knew nothing about when it received
// its history. Those are the Runs after it, and any that another request stored while f was being admitted.
func (f *Followed) unseen(runs []string) []string {
	isKnown := func(id string) bool {
		return id == f.RunID || slices.Contains(f.SeenRuns, seenID(id)) || slices.Contains(f.OpenBranches, id)
	}
	sawAll := len(f.SeenRuns) > 0 && len(f.SeenRuns) < maxSeenRuns
	for i, id := range slices.Backward(runs) {
		isOldestSeen := id == f.RunID || slices.Contains(f.SeenRuns, seenID(id))
		if isOldestSeen && !sawAll { // f has the writes of the Runs before this one from its own history
			runs = runs[:i]
			break
		}
	}
	return slices.DeleteFunc(slices.Clone(runs), isKnown)
}

// BranchFromStart returns what a Run inherits if it follows no other Run. That is no messages, but a list of the tool
// calls that may have changed something in the thread's other conversations. If the Run replaces the first message of a
// conversation, or its predecessor was deleted, the list includes that conversation's calls. Otherwise the parameter
// conversation is "". queued is as in [Followed.UpdateWrites].
func BranchFromStart(ctx context.Context, store journal.Store, thread runlog.Thread, conversation, queued string) (next journal.HistoryJoined, err error) {
	var runs []string
	if conversation != "" {
		runs, err = searchRoster(ctx, store, thread.Scope, conversation)
		if err != nil {
			return next, err
		}
		runs = runs[slices.Index(runs, queued)+1:]
	}
	u := newWriteUpdate(store, thread.Scope, &next, runs)
	u.related, err = searchThread(ctx, store, thread, conversation, time.Time{})
	if err != nil {
		return next, err
	}
	err = u.readBranches(ctx, runs)
	return next, err
}

// searchThread returns the IDs of a thread's root Runs that are not in the given conversation, newest first; see
// [runlog.Thread.Runs]. It returns nil if the thread has no name, or the store cannot search.
func searchThread(ctx context.Context, store journal.Store, thread runlog.Thread, conversation string, since time.Time) (runs []string, err error) {
	searcher := storeext.Find[journal.Searcher](store)
	if searcher == nil || thread.Name == "" {
		return nil, nil
	}
	found, err := thread.Runs(ctx, searcher, since, runlog.MaxRoster)
	for _, info := range found[:min(len(found), runlog.MaxRoster)] {
		if info.Conversation != conversation {
			runs = append(runs, info.RunID)
		}
	}
	return runs, Failure(err)
}

// searchRoster returns the IDs of a conversation's root Runs, newest first and at most [runlog.MaxRoster] of them. It
// returns nil if the store cannot search.
func searchRoster(ctx context.Context, store journal.Store, scope messages.Scope, conversation string) (runs []string, err error) {
	searcher := storeext.Find[journal.Searcher](store)
	if searcher == nil {
		return nil, nil
	}
	found, err := searcher.Search(ctx, journal.Filter{
		Query:        journal.Query{Tenant: scope.Tenant, Principal: scope.Principal, Limit: runlog.MaxRoster},
		Conversation: conversation,
		Kind:         journal.KindAgent,
	})
	for _, info := range found {
		runs = append(runs, info.RunID)
	}
	return runs, Failure(err)
}

// writeUpdate edits next, the history that a new Run inherits, to update its lists of the tool calls that may have
// changed something.
type writeUpdate struct {
	store journal.Store
	scope messages.Scope
	next  *journal.HistoryJoined
	// related holds the IDs of the Runs in the thread's other conversations that the history may not list yet.
	related []string
	// exists caches, by ID, whether a root Run is stored. A Run has an entry once it has been listed or looked up.
	exists map[string]bool
	// unknownOf holds the unknown outcomes of each Run that has been read.
	unknownOf map[string][]journal.UnknownWrite
}

// newWriteUpdate returns the update of next. runs holds the IDs of the conversation's newest Runs.
func newWriteUpdate(store journal.Store, scope messages.Scope, next *journal.HistoryJoined, runs []string) writeUpdate {
	u := writeUpdate{
		store:     store,
		scope:     scope,
		next:      next,
		exists:    make(map[string]bool, len(runs)),
		unknownOf: map[string][]journal.UnknownWrite{},
	}
	for _, id := range runs {
		u.exists[id] = true
	}
	for _, id := range runs[:min(len(runs), maxSeenRuns)] {
		next.SeenRuns = append(next.SeenRuns, seenID(id))
	}
	return u
}

// read is like [readWrites], and adds the Run's unknown outcomes to u.next.
func (u writeUpdate) read(ctx context.Context, id string) (*runWrites, error) {
	run, err := readWrites(ctx, u.store, u.scope, id)
	u.exists[id] = run != nil
	if run != nil {
		u.unknownOf[id] = run.unknown
		u.next.Unknown = journal.MergeUnknown(u.next.Unknown, run.unknown...)
	}
	return run, err
}

// lookUp reports whether a root Run exists. A search can miss a Run that an older release stored, so one that is not listed
// is looked up by its ID.
func (u writeUpdate) lookUp(ctx context.Context, id string) (bool, error) {
	if found, known := u.exists[id]; known {
		return found, nil
	}
	_, err := statusOf(ctx, u.store, id)
	if err != nil && !errors.Is(err, runlog.ErrUnknownRun) {
		return false, err
	}
	u.exists[id] = err == nil
	return err == nil, nil
}

// removeDeleted removes from the history the writes (tool calls that may have changed something) of Runs that no longer
// exist. isComplete is true if the update was given all the Runs of the conversation.
func (u writeUpdate) removeDeleted(ctx context.Context, isComplete bool) error {
	// If the list of Runs is incomplete, a Run may be missing from it only because it is old. So do not look for deleted
	// Runs until the loop has reached a write of a Run that is listed.
	isListed := isComplete
	for _, message := range u.next.History {
		for _, write := range message.Writes {
			isListed = isListed || u.exists[write.RunID]
			if !isListed {
				continue
			}
			if _, err := u.lookUp(ctx, write.RunID); err != nil {
				return err
			}
		}
	}
	u.remove(func(write model.Write) bool {
		found, known := u.exists[write.RunID]
		return known && !found
	})
	return nil
}

// remove deletes from the history the writes for which selects returns true. It copies what it changes, because a cache
// may share the messages.
func (u writeUpdate) remove(selects func(model.Write) bool) {
	hasSelected := func(message model.Message) bool { return slices.ContainsFunc(message.Writes, selects) }
	if !slices.ContainsFunc(u.next.History, hasSelected) {
		return
	}
	history := slices.Clone(u.next.History)
	for i := range history {
		history[i].Writes = slices.DeleteFunc(slices.Clone(history[i].Writes), selects)
	}
	u.next.History = history
}

// readBranches reads the given Runs, which are on other branches of the conversation and listed newest first, and adds
// their writes to u.next. It does the same for u.related. It lists the unfinished ones in OpenBranches, so that the next
// Run reads them again. It is the last step of every update.
func (u writeUpdate) readBranches(ctx context.Context, runs []string) error {
	others := slices.DeleteFunc(slices.Clone(u.related), func(id string) bool { return slices.Contains(runs, id) })
	for _, id := range slices.Backward(slices.Concat(others, runs)) {
		run, err := u.read(ctx, id)
		if err != nil {
			return err
		}
		if run == nil {
			continue
		}
		if !run.finished {
			u.next.OpenBranches = slices.Insert(u.next.OpenBranches, 0, id)
		}
		u.addBranch(id, run)
	}
	return u.reviseUnknown(ctx)
}

// addBranch adds to u.next the writes (tool calls that may have changed something) of one Run on another branch of the
// conversation. A write's arguments may quote labelled data, so addBranch also adds the labels that the Run had at each
// write.
func (u writeUpdate) addBranch(id string, run *runWrites) {
	var writes []model.Write
	for _, call := range run.calls {
		if call.onlyFiles { // each branch has its own /files, so this one does not have the change
			continue
		}
		call.write.Branch = true
		writes = append(writes, call.write)
		u.next.Labels = journal.AddLabels(u.next.Labels, call.labels...)
	}
	writes = writelist.Fit(writes, writelist.MaxBytes)

	// If this Run was unfinished when it was last read, the history may already list some of its writes. If its writes
	// have not changed since, leave them where they are. Otherwise replace them.
	ofRun := func(write model.Write) bool { return write.Branch && write.RunID == id }
	var known []model.Write
	for _, message := range u.next.History {
		for _, write := range message.Writes {
			if ofRun(write) {
				known = append(known, write)
			}
		}
	}
	if slices.Equal(known, writes) {
		return
	}
	u.remove(ofRun)
	u.next.BranchWrites = writelist.Fit(append(u.next.BranchWrites, writes...), writelist.MaxBytes)
}

// readAll rebuilds the history's lists of writes by reading all the given Runs, which are listed newest first. It is
// needed if the followed Run comes from an older release, whose histories did not list the writes of earlier Runs.
// Later Runs inherit the rebuilt lists, so they need not do this again.
func (u writeUpdate) readAll(ctx context.Context, followed *journal.State, runs []string) error {
	// The history already lists the followed Run's own writes. If that Run had sub-agents, the list may lack theirs,
	// which older releases did not include, so drop it and read the Run again below.
	hasOwn := followed.Children == 0
	u.remove(func(write model.Write) bool { return !hasOwn || write.RunID != followed.RunID })
	if !slices.Contains(runs, followed.RunID) {
		runs = append(slices.Clip(runs), followed.RunID)
	}
	var branches []string
	ancestor := followed.RunID
	unmatched := len(u.next.History)
	for _, id := range runs {
		if id != ancestor {
			branches = append(branches, id)
			continue
		}
		if id == followed.RunID && hasOwn {
			ancestor = cmp.Or(followed.Started.Follows, followed.Started.Retries)
			continue
		}
		run, err := u.read(ctx, id)
		if err != nil {
			return err
		}
		if run != nil {
			ancestor = run.continues
			unmatched = u.addToResults(run, unmatched)
		}
	}
	return u.readBranches(ctx, branches)
}

// addToResults attaches each write of an earlier Run to the history's message with the result of that tool call. It
// searches only the first n messages. It returns the index of the earliest message that it changed, or n if it changed
// none. Pass that index as n for the next older Run.
func (u writeUpdate) addToResults(run *runWrites, n int) int {
	byCall := map[string][]model.Write{}
	for _, call := range run.calls {
		byCall[call.modelCallID] = append(byCall[call.modelCallID], call.write)
	}
	if len(byCall) == 0 {
		return n
	}
	history := slices.Clone(u.next.History)
	for i := n - 1; i >= 0 && len(byCall) > 0; i-- {
		if writes, found := byCall[history[i].CallID]; found {
			history[i].Writes = writelist.Fit(writes, writelist.MaxBytes)
			delete(byCall, history[i].CallID)
			n = i
		}
	}
	u.next.History = history
	return n
}
