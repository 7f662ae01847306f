package sqljournal

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// Each time a Run is suspended, it records at least one open wait of each reason, in consecutive records. The column
// runs.reason describes only the first. SQL cannot read the others, which may be compressed, but it can find them by their type.
const (
	// lastWait is an SQL expression for the sequence number of a Run's last wait.
	lastWait = `(SELECT seq FROM psych_journal.records WHERE run = runs.id AND type LIKE 'suspended%' ORDER BY seq DESC LIMIT 1)`
	// hasSeveralWaits is the SQL condition that a Run's last suspension has more than one record.
	hasSeveralWaits = `(SELECT type LIKE 'suspended%' FROM psych_journal.records WHERE run = runs.id AND seq = ` + lastWait + ` - 1)`
	// firstWait is like lastWait, for the first wait of the same suspension.
	firstWait = `(SELECT seq + 1 FROM psych_journal.records WHERE run = runs.id AND seq < ` + lastWait + `
		AND type NOT LIKE 'suspended%' ORDER BY seq DESC LIMIT 1)`

	// loginPrefix starts the record of a wait for a login.
	loginPrefix = `{"reason":"` + journal.ReasonAuthorization + `"`
	// minCandidates is the least number of Runs that SearchWithOwnLogins requests at a time.
	minCandidates = 500
)

func (s internal) SearchWithOwnLogins(ctx context.Context, filter journal.Filter, user messages.Scope) ([]journal.RunInfo, error) {
	return s.searchInSlot(ctx, filter, func(ctx context.Context) ([]journal.RunInfo, error) { return s.searchWithOwnLogins(ctx, filter, user) })
}

// searchInSlot runs a search of several queries in one of the tenant's slots.
func (s *Store) searchInSlot(
	ctx context.Context, filter journal.Filter, search func(context.Context) ([]journal.RunInfo, error),
) (found []journal.RunInfo, err error) {
	ctx = forTenant(ctx, filter.Tenant)
	if err := s.prepareSearch(ctx, filter); err != nil {
		return nil, err
	}
	inSlot := s.list
	if mayScan(filter) {
		inSlot = s.scan
	}
	err = inSlot(ctx, filter.Tenant, func(ctx context.Context) (err error) {
		found, err = search(ctx)
		return err
	})
	return found, err
}

func (s *Store) searchWithOwnLogins(ctx context.Context, filter journal.Filter, user messages.Scope) (found []journal.RunInfo, err error) {
	limit := cmp.Or(filter.Limit, journal.DefaultLimit)
	filter.Limit = max(limit, minCandidates)
	for {
		q, err := s.newRunQuery(ctx, filter)
		if err != nil {
			return nil, err
		}
		isOwn := `(runs.tenant = ` + q.bind(user.Tenant) + ` AND runs.principal = ` + q.bind(user.Principal) + `)`
		q.where(`(runs.reason <> 'authorization' OR ` + isOwn + ` OR ` + hasSeveralWaits + `)`)
		candidates, err := Select(ctx, s.db, s.scanRunInfo, q.page(s.runInfoColumns()), q.args...)
		if err != nil {
			return nil, err
		}
		kept, err := s.withoutLoginsOfOthers(ctx, candidates, user)
		if err != nil {
			return nil, err
		}
		found = append(found, kept...)
		if len(found) >= limit || len(candidates) < filter.Limit {
			return found[:min(len(found), limit)], nil
		}
		filter.Before = candidates[len(candidates)-1].RunID
	}
}

// withoutLoginsOfOthers returns a copy of runs without those of other users whose waits are all logins.
func (s *Store) withoutLoginsOfOthers(ctx context.Context, runs []journal.RunInfo, user messages.Scope) ([]journal.RunInfo, error) {
	var ids []string
	omitted := map[string]bool{}
	for _, run := range runs {
		if run.Reason == journal.ReasonAuthorization && run.Scope != user {
			ids = append(ids, run.RunID)
			omitted[run.RunID] = true
		}
	}
	if len(ids) == 0 {
		return runs, nil
	}
	// A wait may hold megabytes of arguments. Such a record is not compressed, so its start is enough.
	bodyStart := `substr(waits.body, 1, ` + strconv.Itoa(journalformat.MaxCompressed) + `)`
	if s.sealing != nil { // a part of a sealed body cannot be decrypted
		bodyStart = `waits.body`
	}
	isLaterWait := `waits.run = runs.id AND waits.seq > ` + firstWait + ` AND waits.type LIKE 'suspended%'`
	d := s.db.Dialect()
	// OFFSET 0 makes PostgreSQL look up the records of each Run, instead of scanning the table.
	join := d.Pick(
		`psych_journal.records AS waits ON `+isLaterWait,
		`LATERAL (SELECT seq, body FROM psych_journal.records AS waits WHERE `+isLaterWait+` OFFSET 0) AS waits`)
	err := ForEach(ctx, s.db, func(row Row) error {
		var id string
		var seq int64
		var stored []byte
		if err := row.Scan(&id, &seq, &stored); err != nil {
			return err
		}
		body, _ := s.sealing.OpenRecord(id, seq, stored) // a damaged wait is no login
		if !bytes.HasPrefix(body, []byte(loginPrefix)) {
			delete(omitted, id)
		}
		return nil
	}, `SELECT runs.run_id, waits.seq, `+bodyStart+` FROM psych_journal.runs CROSS JOIN `+join+` WHERE runs.run_id`+d.inList("$1"), listArg(d, ids))
	return slices.DeleteFunc(slices.Clone(runs), func(run journal.RunInfo) bool { return omitted[run.RunID] }), err
}
