package postgres

import (
	"context"
	"errors"
	"sync"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/storage/groupcommit"
	"github.com/psych-systems/psych-go/internal/storage/pgdatabase"
	"github.com/psych-systems/psych-go/journal"
)

// appender keeps a tenant whose rows are locked out of the commits that the other tenants share. While one of its
// appends waits for a lock, all of them go through a second queue, which has its own writer.
type appender struct {
	shared, isolated *groupcommit.Queue
	// checkWritten is [writer.checkWritten], with retries.
	checkWritten func(ctx context.Context, pending *groupcommit.Append, at int64) error

	mu sync.RWMutex
	// locked counts each tenant's appends that are waiting for a lock.
	locked fair.Counter
}

// lockedError is the result of an append that found its tenant's rows locked.
type lockedError struct {
	// inDoubt is the append, if an earlier attempt got no response and may have written it.
	inDoubt *groupcommit.Append
}

func (*lockedError) Error() string { return connshare.ErrLocked.Error() }
func (*lockedError) Unwrap() error { return connshare.ErrLocked }

func newAppender(database *pgdatabase.Database, features *features) *appender {
	isolated := newWriter(database, features)
	return &appender{
		shared:   groupcommit.NewQueue(newWriter(database, features).commit),
		isolated: groupcommit.NewQueue(isolated.commit),
		checkWritten: func(ctx context.Context, pending *groupcommit.Append, at int64) error {
			var refused error
			err := database.Patiently(ctx, func(ctx context.Context) (err error) {
				refused, err = isolated.checkWritten(ctx, pending, at)
				return err
			})
			if err != nil {
				return journalError(database.Told(ctx, "read", err))
			}
			return refused
		},
	}
}

func (a *appender) append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	tenant := fair.Tenant(ctx)
	waiting := false
	var inDoubt *groupcommit.Append
	err := connshare.RetryLocked(ctx, func() error {
		err := a.queueOf(tenant).Append(ctx, runID, expected, records)
		if locked, ok := errors.AsType[*lockedError](err); ok {
			if locked.inDoubt != nil {
				inDoubt = locked.inDoubt
			}
			if !waiting {
				waiting = true
				a.count(tenant, 1)
			}
		}
		return err
	})
	if !waiting {
		return err
	}
	a.count(tenant, -1)
	if conflict, ok := errors.AsType[*journal.Conflict](err); ok && inDoubt != nil && conflict.Actual >= inDoubt.Last() {
		return a.checkWritten(ctx, inDoubt, conflict.Actual)
	}
	return err
}

func (a *appender) queueOf(tenant string) *groupcommit.Queue {
	a.mu.RLock()
	defer a.mu.RUnlock()
	if a.locked.Held(tenant) > 0 {
		return a.isolated
	}
	return a.shared
}

func (a *appender) count(tenant string, change int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.locked.Add(tenant, change)
}

// close waits for the queued appends, and reports whether this was the first call.
func (a *appender) close() (first bool) {
	first = a.shared.Close()
	a.isolated.Close()
	return first
}

// LockedAppends returns the number of appends that are waiting because another transaction has locked rows of their
// tenant. They do not delay other tenants.
func (s *Store) LockedAppends() int {
	s.appends.mu.RLock()
	defer s.appends.mu.RUnlock()
	return s.appends.locked.Total()
}
