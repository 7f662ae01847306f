package catalog

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

var watchBackoff = supervise.Backoff{Base: time.Second, Cap: time.Minute}

// fetch lists the tools on a worker, which sends the result as a fetched message. If the server's list equals the
// cached one, the listing has no tools, and the result reuses the cached ones.
func (c *catalog) fetch(wanted fetch) {
	source := c.deps.Source
	inspect := c.deps.Inspect
	inspection := c.inspection
	cached := c.machine.snapshot
	c.stopFetch = async.Go(c.work, 0,
		func(ctx context.Context) (fetched, error) {
			listing, err := source.ListTools(ctx, wanted.etag, wanted.wanted)
			if err != nil {
				return fetched{}, err
			}
			result := fetched{snapshot: snapshotOf(listing, source), ttl: ttlOf(listing), inspection: inspection}
			if listing.GetUnchanged() {
				result.snapshot.Tools = cached.GetTools()
				result.snapshot.AppTools = cached.GetAppTools()
				result.snapshot.SkippedTools = cached.GetSkippedTools()
			}
			isNew := cached == nil || listing.GetEtag() != cached.GetEtag()
			if inspection.Done && !isNew {
				return result, nil
			}
			latest, err := inspect(ctx, result.snapshot)
			if err != nil && !isNew {
				return result, nil // the list's earlier inspection still applies
			}
			result.inspection = latest
			return result, err
		},
		func(result fetched, err error) any {
			result.number = wanted.number
			result.err = err
			return result
		})
}

func snapshotOf(listing *messages.Listing, source Source) *messages.Snapshot {
	return &messages.Snapshot{
		Etag:            listing.GetEtag(),
		Tools:           listing.GetTools(),
		AppTools:        listing.GetAppTools(),
		SkippedTools:    listing.GetSkippedTools(),
		CacheScope:      listing.GetCacheScope(),
		ProtocolVersion: source.ProtocolVersion(),
		Instructions:    source.Instructions(),
	}
}

func ttlOf(listing *messages.Listing) *time.Duration {
	if listing.TtlMs == nil {
		return nil
	}
	return new(time.Duration(min(listing.GetTtlMs(), maxTTL.Milliseconds())) * time.Millisecond)
}

// jitter returns a random delay for a background fetch, so that thousands of catalogs do not react to one
// notification at the same time.
func (c *catalog) jitter() time.Duration { return rand.N(c.deps.Spread() + 1) }

func (c *catalog) openWatch(wanted openWatch) {
	if wanted.breaks == 0 {
		c.watch(wanted.epoch)
		return
	}
	c.work.After(watchBackoff.Wait(wanted.breaks), watchDue{wanted.epoch})
}

// watch subscribes to list_changed on a worker, until the stream, the session or the actor ends. It sends at most one
// watchChanged at a time; see catalog.changePending.
func (c *catalog) watch(epoch uint64) {
	if epoch != c.machine.epoch || c.machine.state == stateDetached {
		return
	}
	c.watchedLabel = c.sessionLabel()
	source := c.deps.Source
	work := c.work
	changePending := c.changePending
	c.stopWatch = async.Go(work, 0,
		func(ctx context.Context) (bool, error) {
			return source.Watch(ctx,
				func() { work.Tell(watchOpened{epoch}) },
				func() {
					if changePending.CompareAndSwap(false, true) {
						work.Tell(watchChanged{epoch})
					}
				})
		},
		func(again bool, err error) any { return watchEnded{epoch, again, err} })
}

func (c *catalog) onWatchChanged(ctx actor.Context, message watchChanged) {
	c.changePending.Store(false)
	if message.epoch == c.machine.epoch {
		c.apply(ctx, c.machine.onChanged(time.Now()))
		c.checkReplaced(ctx)
	}
}

// checkReplaced notifies the machine if the session has been replaced since the latest attempt to open the change
// stream. A session reports its replacement as a change of the list, which may arrive before or after that attempt ends.
func (c *catalog) checkReplaced(ctx actor.Context) {
	if c.sessionLabel() != c.watchedLabel {
		c.apply(ctx, c.machine.onSessionReplaced())
	}
}

// sessionLabel returns the label of the server's current session, or "" if there is none.
func (c *catalog) sessionLabel() string {
	if source, ok := c.deps.Source.(toolcall.Labelled); ok {
		return source.Label()
	}
	return ""
}
