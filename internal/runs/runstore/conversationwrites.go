package runstore

import (
	"context"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// ConversationWrites returns the calls that a root Run's conversation has sent to the given tools, on any branch, unless
// they were read-only. It is the list that a follow-up would inherit now, together with the Run's unfinished turn. A call
// that is in flight has the outcome "unknown". The Run's own calls come last, and those of deleted Runs are omitted. It
// fails if the Run's records and history need more than limit bytes.
//
// A sub-agent or run_code changes nothing by itself. If tools names one, the list has the calls that were made through it.
func ConversationWrites(ctx context.Context, store journal.Store, id string, tools []string, limit int64) ([]model.Write, error) {
	followed, err := loadInherited(ctx, store, id, limit)
	if err != nil {
		return nil, err
	}
	next := History(followed.State)
	if err := followed.UpdateWrites(ctx, store, &next, runlog.ThreadOf(followed.Started), ""); err != nil {
		return nil, err
	}
	var writes []model.Write
	for _, message := range next.History {
		writes = append(writes, message.Writes...)
	}
	writes = append(writes, next.BranchWrites...)
	for i, write := range writes { // a history lists the writes of an unreported sub-agent under that sub-agent's own ID
		writes[i].RunID, _, _ = strings.Cut(write.RunID, childSeparator)
	}

	// The Run's own writes come from its records, which also have the calls in flight.
	writes = slices.DeleteFunc(writes, func(write model.Write) bool { return write.RunID == id })
	own, err := readWrites(ctx, store, followed.Started.Scope, id)
	if err != nil {
		return nil, err
	}
	if own == nil {
		return nil, runlog.UnknownRun(id)
	}
	for _, call := range own.calls {
		writes = append(writes, call.write)
	}
	writes = slices.DeleteFunc(writes, func(write model.Write) bool {
		return !slices.Contains(tools, write.Tool) && !slices.Contains(tools, write.Via)
	})
	return withoutDeleted(ctx, store, followed, writes)
}

// loadInherited is like [LoadFollowed], but returns the state in which the Run was when it received its history. It
// always lists the conversation's Runs.
func loadInherited(ctx context.Context, store journal.Store, id string, limit int64) (*Followed, error) {
	followed := &Followed{roster: runlog.Roster{Of: id}}
	records, err := runlog.Load(runlog.WithRoster(ctx, &followed.roster), store, id, 0, journal.DetailAbridged, limit)
	if err != nil {
		return nil, Failure(err)
	}
	if len(records) == 0 {
		return nil, runlog.UnknownRun(id)
	}
	joined := slices.IndexFunc(records, func(record journal.Record) bool { return record.Entry.Type() == journal.TypeHistoryJoined })
	followed.State, err = journal.Fold(slices.Values(records[:max(joined, 0)+1]))
	if err != nil {
		return nil, failure.New(failure.KindInternal, err.Error(), err)
	}
	followed.roster.Runs, err = followed.conversationRuns(ctx, store)
	followed.roster.Filled = true
	return followed, err
}

// withoutDeleted removes the writes of deleted Runs. [Followed.UpdateWrites] has removed most of them, but it does not look
// at the Runs that precede the newest [runlog.MaxRoster].
func withoutDeleted(ctx context.Context, store journal.Store, followed *Followed, writes []model.Write) (kept []model.Write, _ error) {
	u := newWriteUpdate(store, followed.Started.Scope, &journal.HistoryJoined{}, followed.roster.Runs)
	for _, write := range writes {
		exists, err := u.lookUp(ctx, write.RunID)
		if err != nil {
			return nil, err
		}
		if exists {
			kept = append(kept, write)
		}
	}
	return kept, nil
}
