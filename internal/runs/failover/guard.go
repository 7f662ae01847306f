// Package failover keeps a process from repeating tool calls whose records the database has lost.
//
// With asynchronous replication, a promoted standby lacks the primary's last commits. A Run that made ten writes may
// then show four, and would send the other six again. A [Guard] remembers the process's recent appends, and lets each
// append reach only a server on which it has checked them. When the server changes, it holds all appends back, finds the
// lost ones, and fails each Run that lost a write.
//
// A Guard never writes lost records back: the Run may have a new owner, or may have been deleted or erased.
package failover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// pollInterval is the time between server ID checks, which let an idle process notice a failover.
	pollInterval = time.Second
	// claimDelay is how long after a change of server no Run is claimed. Other processes need that long to reconnect and
	// fail the Runs whose writes only they remember.
	claimDelay = 3 * time.Second
)

// Scheduler executes the process's Runs.
type Scheduler interface {
	// Drop stops executing a Run, discards its records in memory and ends its handle with err. It waits for that.
	Drop(ctx context.Context, id string, err error)
	// Adopt makes the scheduler read a Run, and wake the Runs that wait for it.
	Adopt(id, tenant string)
}

// Options configures a [Guard].
type Options struct {
	// Audit is read to distinguish a deleted Run from a lost one.
	Audit journal.AdminStore
	// Owner identifies this process in the store.
	Owner  string
	Logger *zap.Logger
	// OnChange, if set, is called when the server has restarted or been replaced. It must not block.
	OnChange func()
}

// Guard detects the lost commits of the appends that pass through it. It is safe for concurrent use. Start, Stop and Lost accept a nil Guard.
type Guard struct {
	store     journal.Store
	options   Options
	servers   storeext.ServerIdentifier
	scheduler Scheduler
	stop      func()
	// wake signals that checking is set. stopped is closed by Stop.
	wake, stopped chan struct{}
	inFlight      sync.WaitGroup
	lost          atomic.Int64

	mu sync.Mutex
	// server is the server that has all the appends in history.
	server  int64
	history history
	// checking is the check in progress, or nil. Appends wait until it has finished.
	checking *check
	claimsAt time.Time
	// vanished holds the Runs that made writes and were lost entirely, so that an idempotency key cannot start them again.
	vanished map[string]vanishedRun
}

// check is one search for lost appends.
type check struct {
	done chan struct{}
	// affected holds the losses that the check found, by Run ID. It is valid once done is closed.
	affected map[string]*loss
}

// New returns a Guard for a store, or nil if the store is not a [storeext.ServerIdentifier].
func New(store journal.Store, options Options) (*Guard, error) {
	servers := storeext.Find[storeext.ServerIdentifier](store)
	if servers == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), runstore.Timeout)
	defer cancel()
	server, err := servers.ServerID(ctx)
	if err != nil {
		return nil, runstore.Failure(err)
	}
	return &Guard{
		store:    store,
		options:  options,
		servers:  servers,
		server:   server,
		wake:     make(chan struct{}, 1),
		stopped:  make(chan struct{}),
		vanished: map[string]vanishedRun{},
	}, nil
}

// Start watches the server until [Guard.Stop].
func (g *Guard) Start(scheduler Scheduler) {
	if g == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	g.scheduler = scheduler
	g.stop = cancel
	go func() {
		defer close(g.stopped)
		g.watch(ctx)
	}()
}

// Stop ends the watch. Appends that wait for a check fail with [journal.ErrClosed].
func (g *Guard) Stop() {
	if g != nil {
		g.stop()
		<-g.stopped
	}
}

// Lost returns the number of this process's acknowledged records that were found missing.
func (g *Guard) Lost() int64 {
	if g == nil {
		return 0
	}
	return g.lost.Load()
}

// Append appends to the store. After a change of server, it waits until the earlier appends have been checked.
func (g *Guard) Append(ctx context.Context, runID string, expected int64, records []journal.Record) error {
	for {
		server, follows, err := g.enter(ctx, runID, expected, records)
		if err != nil {
			return err
		}
		if err := g.write(storeext.WithServer(ctx, server), runID, expected, records, follows); !errors.Is(err, storeext.ErrServerChanged) {
			return err
		}
		g.requestCheck(server)
	}
}

// enter waits until an append may start, and counts it as in flight. follows is the number of appends that have been
// acknowledged by then.
func (g *Guard) enter(ctx context.Context, runID string, expected int64, records []journal.Record) (server, follows int64, err error) {
	for err = ctx.Err(); err == nil; {
		g.mu.Lock()
		checking := g.checking
		delay := time.Until(g.claimsAt)
		vanished := g.vanished[runID]
		switch {
		case checking != nil:
			g.mu.Unlock()
			if err = g.await(ctx, checking); err == nil && expected > 0 && checking.affected[runID] != nil {
				err = &journal.Conflict{RunID: runID, Expected: expected} // the caller may have read a lost record
			}
		case vanished.err != nil && expected == 0 && !slices.ContainsFunc(records, isFinish):
			g.mu.Unlock()
			err = vanished.err
		case delay > 0 && slices.ContainsFunc(records, isClaim):
			g.mu.Unlock()
			err = backoff.Sleep(ctx, delay)
		default:
			g.inFlight.Add(1)
			server = g.server
			follows = g.history.end()
			g.mu.Unlock()
			return server, follows, nil
		}
	}
	return 0, 0, err
}

func isFinish(record journal.Record) bool { return record.Entry.Type() == journal.TypeRunFinished }

// isClaim reports whether a record starts work that another process may already have done.
func isClaim(record journal.Record) bool {
	switch entry := record.Entry.(type) {
	case journal.RunContinued, journal.TakeoverStarted:
		return true
	case journal.RunStarted:
		return entry.Parent != nil
	default:
		return false
	}
}

func (g *Guard) await(ctx context.Context, checking *check) error {
	select {
	case <-checking.done:
		return ctx.Err()
	case <-g.stopped:
		return journal.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// write performs an append that enter has admitted, and adds it to the history if it succeeds.
func (g *Guard) write(ctx context.Context, runID string, expected int64, records []journal.Record, follows int64) error {
	defer g.inFlight.Done()
	err := g.store.Append(ctx, runID, expected, records)
	if len(records) == 0 {
		return err
	}
	if err == nil {
		g.remember(newAck(fair.Tenant(ctx), records, follows))
	} else if conflict, ok := errors.AsType[*journal.Conflict](err); ok && conflict.Actual >= expected+int64(len(records)) {
		// The time of the earlier attempt's commit is unknown, so follows is 0: finding it proves nothing about other appends.
		return cmp.Or(g.rememberIfStored(ctx, newAck(fair.Tenant(ctx), records, 0)), err)
	}
	return err
}

func (g *Guard) remember(a ack) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.history.add(a)
}

// rememberIfStored handles an append that timed out but committed. Its retry gets a conflict, after which the Run finds
// its records and sends their calls.
func (g *Guard) rememberIfStored(ctx context.Context, a ack) error {
	if len(a.writes) == 0 {
		return nil
	}
	stored, _, err := runlog.Page(ctx, g.store, a.runID, a.last-1, journal.DetailOutline)
	if len(stored) > 0 && markOf(stored[0]) == a.mark {
		g.remember(a)
	}
	return err
}

// requestCheck blocks new appends and requests a check, unless one is pending or g.server is no longer the given server.
func (g *Guard) requestCheck(server int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.server == server && g.checking == nil {
		g.checking = &check{done: make(chan struct{})}
		g.wake <- struct{}{} // it has room, because each check receives from it once
	}
}

func (g *Guard) watch(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
			g.runCheck(ctx)
		case <-time.After(connshare.NextPoll(pollInterval)):
			g.poll(ctx)
		}
	}
}

// poll compares the server with the known one. Old appends are forgotten only here, so that none is forgotten during
// an outage, however long.
func (g *Guard) poll(ctx context.Context) {
	start := time.Now()
	current, err := panics.Call(g.options.Logger, func() (int64, error) {
		return g.servers.ServerID(connshare.MarkPoll(ctx))
	})
	if err != nil {
		return // the lease's renewal logs the outage
	}
	g.mu.Lock()
	known := g.server
	if current == known {
		g.history.expire(start)
		maps.DeleteFunc(g.vanished, func(_ string, run vanishedRun) bool { return start.After(run.until) })
	}
	g.mu.Unlock()
	if current != known {
		g.requestCheck(known)
	}
}
