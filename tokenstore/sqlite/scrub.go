package sqlite

import (
	"context"
	"database/sql"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
	"github.com/psych-systems/psych-go/internal/storage/sqlitefile"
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
	file    *sqlitefile.File
	stop    context.CancelFunc
	running sync.WaitGroup
	// stalePages is true while the pages may still hold copies of deleted records.
	stalePages atomic.Bool
	// rounds counts the deletions that have begun to empty the log.
	rounds atomic.Uint64

	// lock is held during each checkpoint, because SQLite rejects a concurrent one without waiting. A checkpoint may
	// sleep, and waiting for a mutex meanwhile would stop the clock of a testing/synctest bubble.
	lock chan struct{}
	// staleLog is like stalePages. logInUse means that the last attempt to empty the log has failed.
	staleLog, logInUse bool
}

// startScrubber returns a scrubber that runs until it is closed.
func startScrubber(ctx context.Context, file *sqlitefile.File) *scrubber {
	s := &scrubber{file: file, lock: make(chan struct{}, 1), staleLog: true} // a process may have crashed just after a deletion
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.running.Go(func() {
		for wait := scrubInterval; backoff.Sleep(ctx, wait) == nil; {
			start := time.Now()
			s.scrub(ctx)
			wait = max(scrubInterval, pauseFactor*time.Since(start))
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
	seen := s.rounds.Load()
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	if !s.rounds.CompareAndSwap(seen, seen+1) {
		return // a round that began after this deletion has covered it
	}
	attempts := truncateAttempts
	if s.logInUse { // probably a long read, which no deletion should wait for
		attempts = 1
	}
	for s.staleLog = true; s.staleLog && attempts > 0; attempts-- {
		s.staleLog = !s.truncateLog(context.WithoutCancel(ctx)) // other deletions depend on it
	}
}

func (s *scrubber) scrub(ctx context.Context) {
	s.lock <- struct{}{}
	defer func() { <-s.lock }()
	if s.stalePages.Swap(false) {
		s.stalePages.CompareAndSwap(false, !s.rebuild(ctx))
		s.staleLog = true
	}
	s.staleLog = s.staleLog && !s.truncateLog(ctx)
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

// truncateLog reports whether it has emptied the log. s.lock is held.
func (s *scrubber) truncateLog(ctx context.Context) bool {
	var blocked bool
	err := s.file.Read(ctx, func(ctx context.Context, db *sql.DB) error {
		return db.QueryRowContext(ctx, sqliteconn.TruncateLog).Scan(&blocked, new(int64), new(int64))
	})
	s.logInUse = err != nil || blocked
	return !s.logInUse
}
