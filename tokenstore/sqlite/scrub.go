package sqlite

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/sqlitefile"
	"github.com/psych-systems/psych-go/tokenstore"
)

const (
	// truncateAttempts is how often a deletion tries to empty the log before it leaves that to the
	// background. Each attempt waits briefly for readers.
	truncateAttempts = 3
	// The pause between background passes is scrubInterval, or pauseFactor times the duration of the last pass
	// if that is longer.
	scrubInterval = time.Second
	pauseFactor   = 10
	closeTimeout  = 5 * time.Second
)

// scrubber removes the copies of deleted records from the write-ahead log and the database's pages.
type scrubber struct {
	file *sqlitefile.File
	// staleLog and stalePages are true while the log or the pages may still hold copies of deleted records.
	staleLog, stalePages atomic.Bool
	stop                 context.CancelFunc
	running              sync.WaitGroup
}

// startScrubber returns a scrubber that runs until it is closed.
func startScrubber(ctx context.Context, file *sqlitefile.File) *scrubber {
	s := &scrubber{file: file}
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.staleLog.Store(true) // a process may have crashed just after a deletion
	s.running.Go(func() {
		for wait := scrubInterval; ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case <-time.After(wait):
				start := time.Now()
				s.scrub(ctx)
				wait = max(scrubInterval, pauseFactor*time.Since(start))
			}
		}
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		s.scrub(last)
	})
	return s
}

func (s *scrubber) close() {
	s.stop()
	s.running.Wait()
}

// deleted is called after a record is deleted. It empties the write-ahead log, unless the log is in use, and
// leaves the remaining work to the background goroutine.
func (s *scrubber) deleted(ctx context.Context, key tokenstore.Key) {
	if !strings.HasPrefix(key.Name, "session/") { // a Run may delete one, which is too often for a rebuild
		s.stalePages.Store(true)
	}
	for range truncateAttempts {
		if s.truncateLog(ctx) {
			return
		}
		if s.staleLog.Load() { // probably a long read, which no deletion should wait for
			break
		}
	}
	s.staleLog.Store(true)
}

func (s *scrubber) scrub(ctx context.Context) {
	if s.stalePages.Swap(false) {
		s.stalePages.CompareAndSwap(false, !s.rebuild(ctx))
		s.staleLog.Store(true)
	}
	if s.staleLog.Swap(false) && !s.truncateLog(ctx) {
		s.staleLog.Store(true)
	}
}

// rebuild runs VACUUM if the database is small enough, and returns false if it should be retried. VACUUM
// writes the whole database to the log, so rebuild does not start it unless the log can be emptied first.
func (s *scrubber) rebuild(ctx context.Context) bool {
	return s.truncateLog(ctx) && s.file.Read(ctx, func(ctx context.Context, db *sql.DB) error {
		var small bool
		err := db.QueryRowContext(ctx, sqliteconn.CanRebuild).Scan(&small)
		if small {
			_, err = db.ExecContext(ctx, sqliteconn.Rebuild)
		}
		return err
	}) == nil
}

func (s *scrubber) truncateLog(ctx context.Context) bool {
	var blocked bool
	err := s.file.Read(ctx, func(ctx context.Context, db *sql.DB) error {
		return db.QueryRowContext(ctx, sqliteconn.TruncateLog).Scan(&blocked, new(int64), new(int64))
	})
	return err == nil && !blocked
}
