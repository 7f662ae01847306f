package runtimestore

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
)

// A Run that waits in each turn is read from its start several times per turn, by separate requests: the client's read,
// claim and decision, and then the scheduler. So a process caches the decoded records of the unfinished Runs that it reads.
//
// The cache never replaces a query. Each read fetches the last cached record again, together with those that follow it. If
// that record is missing or differs, as after a deletion or a failover that lost commits, the cached records are discarded.

const (
	// minCachedRecords is the length below which a log is cheap enough to read again.
	minCachedRecords = 32
	// maxCachedBytes limits the cached records of one Run and level of detail, because a read returns them as one page.
	maxCachedBytes = 2 << 20
	// offeredBytes is the approximate size of a tool or a server in a turn's record.
	offeredBytes = 192
)

type logKey struct {
	runID  string
	detail journal.Detail
}

// logPrefix holds the first records of a Run. They are shared, and must not be modified.
type logPrefix struct {
	records []journal.Record
	bytes   int64
	// turn is the last TurnStarted entry that has been read.
	turn journal.TurnStarted
}

// ReadPage implements [journal.Pager.ReadPage].
func (s *Store) ReadPage(ctx context.Context, runID string, after int64, detail journal.Detail) ([]journal.Record, bool, error) {
	if after > 0 || (detail != journal.DetailOutline && detail != journal.DetailAbridged) {
		return s.Diverted.ReadPage(ctx, runID, after, detail)
	}
	key := logKey{runID, detail}
	if prefix, found := s.logs().Get(key); found {
		if records, more, err := s.readAfter(ctx, key, prefix); len(records) > 0 || err != nil {
			return records, more, err
		}
		s.logs().Delete(key)
	}
	records, more, err := s.Diverted.ReadPage(ctx, runID, 0, detail)
	if err == nil && len(records) >= minCachedRecords {
		s.remember(key, logPrefix{}, records)
	}
	return records, more, err
}

func (s *Store) logs() membudget.UniqueCache[logKey, logPrefix] {
	return membudget.UniqueCache[logKey, logPrefix]{Budget: s.Memory}
}

// readAfter returns the cached records and the page that follows them. It returns neither records nor an error if the log
// must be read from its start.
func (s *Store) readAfter(ctx context.Context, key logKey, prefix logPrefix) ([]journal.Record, bool, error) {
	last := prefix.records[len(prefix.records)-1]
	page, more, err := s.Diverted.ReadPage(ctx, key.runID, last.Seq-1, key.detail)
	_, isCorrupt := errors.AsType[*journal.Contradiction](err)
	_, isNewer := errors.AsType[*journal.NewerFormat](err)
	switch {
	case isCorrupt, isNewer: // the caller may need only the first page
		return nil, false, nil
	case err != nil:
		return nil, false, err
	case len(page) == 0, !reflect.DeepEqual(page[0], last):
		return nil, false, nil
	}
	// The caller keeps and encodes these records like any others, even after the cache has evicted them.
	if err := membudget.From(ctx).Charge(ctx, prefix.bytes*membudget.Copies); err != nil {
		return nil, false, err
	}
	if len(page) > 1 {
		s.remember(key, prefix, page[1:])
	}
	return slices.Concat(prefix.records, page[1:]), more, nil
}

// remember caches a prefix together with as many of the following records as fit. If the Run has finished, it removes the
// Run's entry instead.
func (s *Store) remember(key logKey, prefix logPrefix, following []journal.Record) {
	if following[len(following)-1].Entry.Type() == journal.TypeRunFinished {
		s.logs().Delete(key)
		return
	}
	prefix.records = append(make([]journal.Record, 0, len(prefix.records)+len(following)), prefix.records...)
	for _, record := range following {
		size := runlog.Size(record)
		if turn, ok := record.Entry.(journal.TurnStarted); ok {
			size += shareOffer(&turn, prefix.turn)
			prefix.turn = turn
			record.Entry = turn
		}
		if prefix.bytes+size > maxCachedBytes {
			break
		}
		prefix.records = append(prefix.records, record)
		prefix.bytes += size
	}
	if len(prefix.records) < minCachedRecords {
		return
	}
	if started, ok := prefix.records[0].Entry.(journal.RunStarted); ok {
		s.logs().Put(membudget.Scope(started.Scope), key, prefix, prefix.bytes)
	}
}

// shareOffer makes a turn use the previous turn's lists of tools and servers, if they are equal, because each read decodes
// its own copies. It returns the size of the lists that differ, which [runlog.Size] does not count.
func shareOffer(turn *journal.TurnStarted, previous journal.TurnStarted) (bytes int64) {
	if reflect.DeepEqual(turn.Tools, previous.Tools) {
		turn.Tools = previous.Tools
	} else {
		bytes += int64(len(turn.Tools)) * offeredBytes
	}
	if reflect.DeepEqual(turn.Servers, previous.Servers) {
		turn.Servers = previous.Servers
	} else {
		bytes += int64(len(turn.Servers)) * offeredBytes
	}
	return bytes
}
