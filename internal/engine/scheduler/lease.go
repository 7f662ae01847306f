package scheduler

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// leaveTimeout limits each of the best-effort store operations at shutdown.
const leaveTimeout = 2 * time.Second

// acquireTimeout is the minimum timeout of the first renewal. That one may have to connect to the database, which can
// take longer than a short lease.
const acquireTimeout = 10 * time.Second

// Lease marks a process as alive in a durable store. While it is valid, no other process takes over this one's Runs. A
// goroutine renews it until [Lease.Release] is called.
type Lease struct {
	store  journal.Store
	owner  string
	length time.Duration
	logger *zap.Logger
	stop   context.CancelFunc
	done   chan struct{}
	// idle is set while the scheduler has no Runs, so that no cancellation request can concern it.
	idle atomic.Bool

	mu        sync.Mutex
	term      term
	err       error
	cancelled []string
}

// Acquire takes a lease for owner and keeps renewing it.
func Acquire(store journal.Store, owner string, length time.Duration, logger *zap.Logger) (*Lease, error) {
	ctx, stop := context.WithCancel(context.Background())
	l := &Lease{
		store:  store,
		owner:  owner,
		length: length,
		logger: logger,
		stop:   stop,
		done:   make(chan struct{}),
	}
	if err := l.renew(ctx, max(length, acquireTimeout)); err != nil {
		stop()
		return nil, runstore.Failure(err)
	}
	// The lease counts from the start of the renewal, so a slow first one leaves little of it.
	if time.Until(l.Until()) < length/2 {
		_ = l.renew(ctx, length) // after an error, the goroutine below retries
	}
	go func() {
		defer close(l.done)
		every(ctx, renewInterval(length), func() {
			if err := l.renew(ctx, length); err != nil && ctx.Err() == nil {
				logger.Warn("cannot renew the lease in the journal store", zap.Error(err))
			}
		})
	}()
	return l, nil
}

func every(ctx context.Context, interval time.Duration, do func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			do()
		}
	}
}

func (l *Lease) renew(ctx context.Context, timeout time.Duration) error {
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	if l.idle.Load() {
		ctx = storeext.WithIdleOwner(ctx)
	}
	start := time.Now()
	cancelled, err := panics.Call(l.logger, func() ([]string, error) {
		return l.store.Renew(ctx, l.owner, l.length)
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
	if err == nil {
		l.term = l.term.renewed(start, time.Now(), l.length)
		l.cancelled = cancelled
	}
	return err
}

// Until returns the time before which no other process can claim this one's Runs.
func (l *Lease) Until() time.Time { return l.current().until }

// Err returns the error of the latest attempt to renew the lease, or nil if that attempt succeeded.
func (l *Lease) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *Lease) current() term {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.term
}

// takeCancelled returns the IDs of this process's Runs that have a cancellation request, which the store reports with
// each renewal. It then returns nil until the next renewal.
func (l *Lease) takeCancelled() (ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ids = l.cancelled
	l.cancelled = nil
	return ids
}

// Release ends the lease, even if ctx is done, so that other processes can claim this
// one's Runs immediately. If the store is down, the lease expires instead.
func (l *Lease) Release(ctx context.Context) {
	l.stop()
	<-l.done
	l.mu.Lock()
	l.term.until = time.Now()
	l.mu.Unlock()
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer stop()
	if err := l.store.Leave(ctx, l.owner); err != nil {
		l.logger.Warn("cannot release the lease in the journal store", zap.Error(err))
	}
}
