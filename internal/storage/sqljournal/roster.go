package sqljournal

import (
	"context"
	"errors"
	"strconv"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/runlog"
)

const conversationOfRun = `(SELECT ` + conversationID + ` FROM psych_journal.runs WHERE run_id = $1)`

// selectRoster lists the root Runs in the conversation of the Run $1, newest first. The conversation's first Run has an
// empty conversation column, so it is selected separately from the follow-ups. See followUpsOfRun for why the query
// uses BETWEEN.
var selectRoster = HintIndexed + `SELECT run_id FROM (
		SELECT id, run_id FROM psych_journal.runs WHERE run_id = ` + conversationOfRun + ` AND conversation = ''
		UNION ALL SELECT * FROM (SELECT id, run_id FROM psych_journal.runs
			WHERE conversation BETWEEN ` + conversationOfRun + ` AND ` + conversationOfRun + ` AND conversation <> '' AND kind <> 'child'
			ORDER BY conversation DESC, id DESC LIMIT ` + strconv.Itoa(runlog.MaxRoster) + `) AS follow_ups
	) AS members ORDER BY id DESC LIMIT ` + strconv.Itoa(runlog.MaxRoster)

// queryRecords runs the query for a page of a Run's records. If the caller has put a [runlog.Roster] for that Run in
// the context, queryRecords also fills it with the IDs of the conversation's Runs, in the same round trip where the
// database allows. If the Roster names the conversation, queryRecords also sets r.prefetched.
func (r *reader) queryRecords(ctx context.Context, q Querier, records Query) error {
	roster := runlog.WantedRoster(ctx, r.runID)
	if roster == nil {
		return q.Query(ctx, records.Each, records.SQL, records.Args...)
	}
	var runs []string
	members := Query{Statement{selectRoster, []any{r.runID}}, func(row Row) error {
		id, err := Value[string](row)
		runs = append(runs, id)
		return err
	}}
	queries := []Query{members}
	if roster.Conversation != "" && r.db.Dialect() == Postgres { // SQLite has no round trips to save
		cached, _ := historycache.From(ctx).Get(membudget.Scope(roster.Scope), roster.Conversation)
		queries = append(queries, r.prefetched.query(r.sealing, r.runID, cached.Last()))
	}
	// Query the records last. When the page is full, their callback returns errPageFull, which would abort any query
	// after it.
	err := QueryAll(ctx, q, append(queries, records)...)
	if err == nil || errors.Is(err, errPageFull) {
		roster.Runs = runs
		roster.Filled = true
	}
	return err
}
