package postgres

import "github.com/psych-systems/psych-go/internal/storage/runindex"

const (
	// likeOneRow follows an unnest whose rows are joined with runs, and removes none of them. The planner expects ten rows
	// from an array. While runs is small, it would scan the table rather than look up ten Runs, and keep that plan as the
	// table grows. It expects a limit that it cannot evaluate to leave a tenth of the rows, so it uses the index.
	likeOneRow = `LIMIT (SELECT NULL::bigint)`

	totalColumns = `tokens, cost, outcome, call_error, run_error`
	setTotals    = `tokens = runs.tokens + changed.tokens, cost = runs.cost + changed.cost, run_error = changed.run_error,
		outcome = CASE changed.outcome WHEN '' THEN runs.outcome ELSE changed.outcome END,
		call_error = CASE changed.outcome WHEN '' THEN runs.call_error ELSE changed.call_error END`

	// addTotals adds to the totals of Runs. It changes no indexed column, so PostgreSQL can update the rows
	// without index writes.
	addTotals = `UPDATE psych_journal.runs SET ` + setTotals + `
		FROM (SELECT * FROM unnest((SELECT $1::text[]), (SELECT $2::bigint[]), (SELECT $3::float8[]), (SELECT $4::text[]),
			(SELECT $5::text[]), (SELECT $6::text[])) ` + likeOneRow + `) AS changed (run_id, ` + totalColumns + `)
		WHERE runs.run_id = changed.run_id COLLATE "C" AND (kind = 'gateway' OR changed.tokens <> 0 OR changed.cost <> 0 OR changed.run_error <> '')`
)

// updateRuns adds the updates of the Runs' totals and scheduling states to a commit. It updates each Run at most once. It
// requires r.records to be sorted by Run.
func (r *rows) updateRuns(commit *statements) {
	var (
		ids                        []string
		standings                  []standing
		onlyTotals, standingTotals totalArrays
	)
	for i := 0; i < len(r.records); {
		var totals runindex.Totals
		id := r.records[i].RunID
		for ; i < len(r.records) && r.records[i].RunID == id; i++ {
			totals.Add(r.records[i].Records...)
		}
		if _, isAgent := r.offers[id]; isAgent {
			// Only a gateway call is listed with an outcome and a call error.
			totals.Outcome = ""
			totals.CallError = ""
		}
		if changed, found := r.standings[id]; found {
			standings = append(standings, changed)
			standingTotals.add(totals)
		} else if totals != (runindex.Totals{}) {
			ids = append(ids, id)
			onlyTotals.add(totals)
		}
	}
	if len(ids) > 0 {
		commit.add(addTotals, append([]any{ids}, onlyTotals.arguments()...)...)
	}
	if len(standings) > 0 {
		commit.add(setStandings, append(standingArguments(standings), standingTotals.arguments()...)...)
	}
}

// totalArrays holds the values of totalColumns for several Runs.
type totalArrays struct {
	tokens                          []int64
	costs                           []float64
	outcomes, callErrors, runErrors []string
}

func (a *totalArrays) add(totals runindex.Totals) {
	a.tokens = append(a.tokens, totals.Tokens)
	a.costs = append(a.costs, totals.Cost)
	a.outcomes = append(a.outcomes, totals.Outcome)
	a.callErrors = append(a.callErrors, totals.CallError)
	a.runErrors = append(a.runErrors, totals.RunError)
}

func (a *totalArrays) arguments() []any {
	return []any{a.tokens, a.costs, a.outcomes, a.callErrors, a.runErrors}
}
