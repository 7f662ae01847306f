package sqljournal

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/core/runlog"
)

// What is read ahead outlives the charges to the memory account, which are refunded after each Run. So it is charged only
// when it is used, like the rows of a page, and these limits keep it small.
const (
	// aheadBytes limits the stored records that are held, and also the documents that their Runs share.
	aheadBytes = 256 << 10
	// aheadRunBytes is the stored size of the largest Run that is read ahead. A larger one takes its own queries.
	aheadRunBytes = maxInline
	// rowOverhead is the approximate size of a [row] without its body.
	rowOverhead = 96
)

// fetched is what a store has read for one [runlog.ReadAhead].
type fetched struct {
	store *Store
	// page is the first ID of the current page of the list. groups divides the page's small and finished Runs into groups of
	// at most aheadBytes.
	page   string
	groups [][]string
	// group is the current one of those, and rows holds the records of its Runs, still sealed and compressed.
	group []string
	rows  map[string][]row
	// histories holds the histories of the group's Runs. It is nil until a read needs one.
	histories *prefetched
	// shared holds the Specs and tool lists that have been read, by digest, and sharedBytes is their size.
	shared      map[string][]byte
	sharedBytes int
}

// withFetched calls use with what has been read ahead, unless the reader's Run is in no [runlog.ReadAhead].
func (r *reader) withFetched(use func(*fetched)) {
	if r.ahead == nil {
		return
	}
	r.ahead.Lock()
	defer r.ahead.Unlock()
	f, _ := r.ahead.Fetched.(*fetched)
	if f == nil || f.store != r.Store { // a wrapper may route the Runs to several stores
		f = &fetched{store: r.Store, shared: map[string][]byte{}}
		r.ahead.Fetched = f
	}
	use(f)
}

// rowsAhead returns all stored records of the reader's Run, which must not be modified. It returns none if the Run cannot
// be read ahead.
func (r *reader) rowsAhead(ctx context.Context) (rows []row, err error) {
	r.withFetched(func(f *fetched) {
		if err = f.moveTo(ctx, r.ahead.Page(r.runID), r.runID); err == nil {
			rows = f.rows[r.runID]
		}
	})
	return rows, err
}

// moveTo fetches the group with a Run of a page, if there is one and it is not the current one.
func (f *fetched) moveTo(ctx context.Context, page []string, runID string) error {
	if slices.Contains(f.group, runID) {
		return nil
	}
	if f.page != page[0] {
		groups, err := f.store.groupBySize(ctx, page)
		if err != nil {
			return err
		}
		f.page = page[0]
		f.groups = groups
	}
	i := slices.IndexFunc(f.groups, func(group []string) bool { return slices.Contains(group, runID) })
	if i < 0 {
		return nil
	}
	rows, err := f.store.rowsOfRuns(ctx, f.groups[i])
	if err != nil {
		return err
	}
	f.group = f.groups[i]
	f.rows = rows
	f.histories = nil
	return nil
}

// finishedAmong returns the SQL condition that a row of runs has finished, and that its ID is in the list $1. Appending an
// empty string keeps the planner from using an index on the status.
func finishedAmong(d Dialect) string {
	return `runs.run_id` + d.inList("$1") + ` AND runs.status || '' NOT IN ` + unfinishedStatuses
}

// groupBySize returns a value for [fetched.groups]. The sizes take a query of their own, because PostgreSQL sends all rows of
// a result even if the client stops reading.
func (s *Store) groupBySize(ctx context.Context, ids []string) (groups [][]string, _ error) {
	d := s.db.Dialect()
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !Storable(id) })
	sizes := map[string]int64{}
	err := ForEach(ctx, s.db, func(result Row) error {
		var id string
		var size int64
		err := result.Scan(&id, &size)
		sizes[id] = size
		return err
	}, `SELECT run_id, coalesce((SELECT CASE WHEN max(seq) < $2 THEN sum(length(body) + $3) END
			FROM psych_journal.records WHERE run = runs.id AND seq <= $2), 0)
		FROM psych_journal.runs WHERE `+finishedAmong(d), listArg(d, ids), pageRecords, rowOverhead)
	if err != nil {
		return nil, err
	}
	var free int64
	for _, id := range ids {
		size := sizes[id]
		if size == 0 || size > aheadRunBytes {
			continue
		}
		if size > free {
			groups = append(groups, nil)
			free = aheadBytes
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], id)
		free -= size
	}
	return groups, nil
}

// rowsOfRuns returns a value for [fetched.rows].
func (s *Store) rowsOfRuns(ctx context.Context, ids []string) (rows map[string][]row, err error) {
	d := s.db.Dialect()
	// OFFSET 0 makes PostgreSQL search the index for each Run.
	records := d.Pick(`psych_journal.records ON run = runs.id`,
		`LATERAL (SELECT seq, at, type, body FROM psych_journal.records WHERE run = runs.id OFFSET 0) AS records`)
	err = s.db.Read(ctx, func(ctx context.Context, q Querier) error {
		rows = map[string][]row{}
		return q.Query(ctx, func(result Row) error {
			var id string
			var stored row
			err := result.Scan(&id, &stored.Seq, &stored.At, (*string)(&stored.Type), &stored.size, &stored.Body)
			rows[id] = append(rows[id], stored)
			return err
		}, `SELECT run_id, seq, at, type, length(body), CASE WHEN length(body) <= $2 THEN body END
			FROM psych_journal.runs CROSS JOIN `+records+` WHERE `+finishedAmong(d)+` ORDER BY runs.id, seq`, listArg(d, ids), maxInline)
	})
	return rows, err
}

// prefetchHistories sets r.prefetched to the histories of the current group, if that has the reader's Run. Behind a wrapper
// without a ReadPage method, every read includes the Run's history, and the Runs of a conversation share most of theirs.
func (r *reader) prefetchHistories(ctx context.Context) (err error) {
	r.withFetched(func(f *fetched) {
		if len(f.rows[r.runID]) == 0 {
			return
		}
		if f.histories == nil {
			f.histories, err = r.historiesOfRuns(ctx, f.group)
		}
		if err == nil {
			r.prefetched = *f.histories
		}
	})
	return err
}

// historiesOfRuns returns the small documents without a prefix that Runs refer to, which include the messages of their
// histories. It returns none if they exceed pageBytes, because a part of a history would not save a query.
func (s *Store) historiesOfRuns(ctx context.Context, ids []string) (*prefetched, error) {
	d := s.db.Dialect()
	roots := d.Pick(`psych_journal.run_documents AS roots ON run = runs.id`,
		`LATERAL (SELECT digest FROM psych_journal.run_documents WHERE run = runs.id OFFSET 0) AS roots`)
	query := `WITH RECURSIVE chain (digest) AS (
			SELECT roots.digest FROM psych_journal.runs CROSS JOIN ` + roots + ` WHERE runs.run_id` + d.inList("$1") + ` AND roots.digest NOT LIKE '%-%'
			UNION SELECT links.digest FROM chain CROSS JOIN ` + linksOfChain(d) + ` WHERE links.digest NOT LIKE '%-%')
		SELECT digest, (SELECT body FROM psych_journal.documents WHERE digest = chain.digest AND length(body) <= $2) FROM chain
		WHERE (SELECT sum((SELECT length(body) FROM psych_journal.documents WHERE digest = sized.digest AND length(body) <= $2)) FROM chain AS sized) <= $3`
	histories := &prefetched{}
	err := s.db.Read(ctx, func(ctx context.Context, q Querier) error {
		histories.bodies = map[string][]byte{}
		total := 0
		return q.Query(ctx, func(result Row) error {
			if histories.bodies == nil {
				return nil
			}
			name, body, err := s.sealing.scanDocument(result)
			total += len(body)
			isDamaged := err != nil             // that must fail only the Runs which need the document, so each reads its own history
			if isDamaged || total > pageBytes { // the query has added up the compressed sizes
				histories.bodies = nil
			} else if len(body) > 0 {
				histories.bodies[name] = body
			}
			return nil
		}, query, listArg(d, ids), maxInline, pageBytes)
	})
	if err != nil {
		return nil, err
	}
	return histories, nil
}

// sharedDocument returns a document that was passed to [reader.share] for an earlier Run of the list, or nil.
func (r *reader) sharedDocument(digest string) (body []byte) {
	r.withFetched(func(f *fetched) { body = bytes.Clone(f.shared[digest]) })
	return body
}

// share keeps a document that the next Runs of the list probably have too, such as their Spec. It skips files and results,
// whose digests have a prefix.
func (r *reader) share(digest string, body []byte) {
	if strings.Contains(digest, "-") || len(body) > aheadBytes {
		return
	}
	r.withFetched(func(f *fetched) {
		if f.sharedBytes+len(body) > aheadBytes {
			clear(f.shared)
			f.sharedBytes = 0
		}
		f.shared[digest] = bytes.Clone(body)
		f.sharedBytes += len(body)
	})
}

// aheadFor returns the list that the first attempt to read a Run may use. The second one must see the store as it is now.
func aheadFor(ctx context.Context, runID string, attempt int) *runlog.ReadAhead {
	if attempt > 1 {
		return nil
	}
	return runlog.ReadAheadFor(ctx, runID)
}
