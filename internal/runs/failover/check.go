package failover

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// dropTimeout limits the wait for a Run's actor to stop. An actor that is late gets a conflict on its next append.
	dropTimeout = 5 * time.Second
	// vanishedAge is how long the ID of a Run that was lost entirely cannot be used again.
	vanishedAge = time.Hour
)

type vanishedRun struct {
	err   error
	until time.Time
}

// findings is the result of comparing the history with a server.
type findings struct {
	// losses is keyed by Run ID. lost holds the indexes of their appends in the history.
	losses map[string]*loss
	lost   map[int]bool
	// exhausted means that even the oldest append was lost.
	exhausted bool
}

// runCheck finds and resolves the lost appends, and then lets the waiting appends continue.
func (g *Guard) runCheck(ctx context.Context) {
	if g.options.OnChange != nil {
		g.options.OnChange()
	}
	g.inFlight.Wait() // from here on, only this goroutine changes the history
	server, found, err := g.tryCheck(ctx)
	for attempt := 1; err != nil; attempt++ {
		if attempt == 1 && ctx.Err() == nil {
			g.options.Logger.Warn("cannot check the journal for lost commits; appends wait until the check succeeds", zap.Error(err))
		}
		if backoff.Sleep(ctx, backoff.Exponential(100*time.Millisecond, pollInterval, attempt)) != nil {
			return
		}
		server, found, err = g.tryCheck(ctx)
	}
	g.report(ctx, found)
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, loss := range found.losses {
		if loss.action == actionVanished && loss.hasWrites() {
			g.vanished[id] = vanishedRun{loss.err(), time.Now().Add(vanishedAge)}
		}
	}
	g.server = server
	g.history = g.history.without(found.lost)
	g.claimsAt = time.Now().Add(claimDelay)
	g.checking.affected = found.losses
	close(g.checking.done)
	g.checking = nil
}

// tryCheck makes one attempt to find and resolve the lost appends. It is safe to retry after an error.
func (g *Guard) tryCheck(ctx context.Context) (server int64, found findings, err error) {
	defer panics.Recover(g.options.Logger, &err)
	if server, err = g.servers.ServerID(ctx); err != nil {
		return 0, found, err
	}
	if found, err = g.find(ctx); err != nil {
		return 0, found, err
	}
	// A child's ID extends its parent's. Children come first, so that the parent learns of their writes.
	pending := slices.SortedFunc(maps.Keys(found.losses), byLength)
	for len(pending) > 0 {
		latest := found.losses[pending[len(pending)-1]]
		pending = pending[:len(pending)-1]
		if err := g.resolve(storeext.WithServer(fair.WithTenant(ctx, latest.scope.Tenant), server), latest); err != nil {
			return 0, found, err
		}
		if parent := latest.parentID(); parent != "" && latest.hasWrites() {
			if found.losses[parent] == nil {
				found.losses[parent] = &loss{runID: parent, scope: latest.scope}
				at, _ := slices.BinarySearchFunc(pending, parent, byLength)
				pending = slices.Insert(pending, at, parent)
			}
			found.losses[parent].inherit(latest)
		}
	}
	if current, err := g.servers.ServerID(ctx); err != nil || current != server {
		return 0, found, cmp.Or(err, storeext.ErrServerChanged)
	}
	return server, found, nil
}

func byLength(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

// find looks up the remembered appends in the store, newest first. A standby has a prefix of the primary's commits, so if B
// exists and A was acknowledged before B started, A exists too. After a plain restart, find thus reads only a few Runs.
func (g *Guard) find(ctx context.Context) (findings, error) {
	found := findings{losses: map[string]*loss{}, lost: map[int]bool{}}
	h := &g.history
	logs := map[string][]mark{}
	for i, proven := len(h.acks)-1, h.start; h.start+int64(i) >= proven; i-- {
		a := h.acks[i]
		log, read := logs[a.runID]
		if !read {
			var err error
			if log, err = g.marks(ctx, a.runID); isUnreadable(err) {
				continue
			}
			if err != nil {
				return found, err
			}
			logs[a.runID] = log
		}
		if a.last <= int64(len(log)) && log[a.last-1] == a.mark {
			proven = max(proven, a.follows)
		} else {
			found.lost[i] = true
		}
	}
	for _, i := range slices.Sorted(maps.Keys(found.lost)) {
		a := h.acks[i]
		if found.losses[a.runID] == nil {
			found.losses[a.runID] = newLoss(a, logs[a.runID])
		}
		found.losses[a.runID].add(a)
	}
	found.exhausted = found.lost[0] && h.overflowed
	return found, nil
}

// marks returns the marks of a Run's stored records.
func (g *Guard) marks(ctx context.Context, id string) (log []mark, err error) {
	for record, err := range runlog.Each(ctx, g.store, id, 0, journal.DetailOutline) {
		if err != nil {
			return nil, err
		}
		log = append(log, markOf(record))
	}
	return log, nil
}

// isUnreadable reports whether this process can never read a Run, and so cannot execute it either.
func isUnreadable(err error) bool {
	_, corrupt := errors.AsType[*journal.Contradiction](err)
	_, incomplete := errors.AsType[*journal.UnknownDocument](err)
	_, newer := errors.AsType[*journal.NewerFormat](err)
	return corrupt || incomplete || newer
}

// report logs and counts the losses, and removes the affected Runs from the scheduler.
func (g *Guard) report(ctx context.Context, found findings) {
	logger := g.options.Logger
	logger.Info("the database server has restarted or been replaced")
	if found.exhausted {
		logger.Error("the database lost more commits than this process remembers; runs may repeat tool calls")
	}
	for id, loss := range found.losses {
		if loss.action == actionDeleted {
			continue
		}
		logger.Error("the database lost acknowledged records; use synchronous replication to prevent this",
			zap.String("run", id), zap.String("tenant", loss.scope.Tenant), zap.Int64("records", loss.records),
			zap.Strings("writes", loss.names()), zap.String("action", string(loss.action)))
		dropping, cancel := context.WithTimeout(ctx, dropTimeout)
		g.scheduler.Drop(dropping, id, loss.err())
		cancel()
		if loss.action == actionFailed {
			g.scheduler.Adopt(id, loss.scope.Tenant)
		}
		g.lost.Add(loss.records)
	}
}
