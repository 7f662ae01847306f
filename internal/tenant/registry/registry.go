// Package registry keeps an in-memory replica of the resources in a [journal.AdminStore], so that
// requests need no query. The replica polls the store's revision and loads only what has changed.
// While the store is unavailable it keeps its state, and [Registry.Fresh] fails.
package registry

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	pollInterval = 250 * time.Millisecond
	// maxAge is how old the replica may be when a request is admitted.
	maxAge = 2 * time.Second
	// syncTimeout limits each query, and the wait for another caller's sync.
	syncTimeout = 10 * time.Second
	pageSize    = 1000
)

// ApplyTenants receives changed resources of [KindTenant] and [KindErased], before the other
// resources of the same sync become visible. If reset is true, they replace all earlier ones.
type ApplyTenants func(changed []journal.Resource, reset bool) error

// Registry is the replica. It is empty if the store is not a [journal.AdminStore]. It is safe for
// concurrent use.
type Registry struct {
	// OnErasure, if set, is called with the tenant when the replica learns that an erasure has started, and with the
	// erased Scope when it has finished. Set it before [Registry.Start].
	OnErasure func(messages.Scope)

	store    journal.AdminStore
	internal storeext.Internal
	// unsupported is the error to return if the store does not support administration.
	unsupported  error
	applyTenants ApplyTenants
	logger       *zap.Logger
	stop         func()

	// syncing and writing are locks that a context can interrupt.
	syncing chan struct{}
	writing *fair.Semaphore
	// started counts the syncs that have started. succeeded is the number of the last successful sync, and is
	// guarded by the syncing lock.
	started   atomic.Int64
	succeeded int64
	// syncedAt is when the last successful sync started.
	syncedAt atomic.Pointer[time.Time]
	revision atomic.Int64
	// headWrite is the ID of a write at or after revision; see [head]. It is guarded by the syncing lock.
	headWrite string
	updates   atomic.Int64
	catchUps  catchUps

	mu    sync.RWMutex
	index index
}

// Load returns a replica that has loaded all resources. If the store does not support administration, the replica
// stays empty.
func Load(ctx context.Context, features storeext.Features, apply ApplyTenants, logger *zap.Logger) (*Registry, error) {
	r := &Registry{
		store:        features.Admin,
		internal:     features.Internal,
		applyTenants: apply,
		logger:       logger,
		stop:         func() {},
		index:        newIndex(),
		syncing:      make(chan struct{}, 1),
		writing:      fair.New(fair.Limits{Total: 1}),
	}
	if !features.Has.Admin {
		r.unsupported = storeext.Unsupported("administration")
	} else if err := r.load(ctx); err != nil {
		return nil, failure.New(failure.KindInternal, "cannot load the stored tenant policies: "+err.Error(), err)
	}
	return r, nil
}

// Store returns the store, or the error for a store without administration.
func (r *Registry) Store() (journal.AdminStore, error) { return r.store, r.unsupported }

// Start polls the store until [Registry.Close].
func (r *Registry) Start() {
	if r.unsupported != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var polling sync.WaitGroup
	polling.Go(func() { r.poll(ctx) })
	r.stop = func() {
		cancel()
		polling.Wait()
	}
}

// Close stops polling.
func (r *Registry) Close() { r.stop() }

func (r *Registry) poll(ctx context.Context) {
	for failing := false; connshare.SleepUntilPoll(ctx, pollInterval) == nil; {
		err := r.Sync(connshare.MarkPoll(ctx))
		if err != nil && !failing && ctx.Err() == nil && r.revision.Load() > 0 {
			r.logger.Warn("cannot refresh the stored tenant policies; new requests are rejected until the store responds", zap.Error(errors.Unwrap(err)))
		}
		failing = err != nil
	}
}

// Fresh calls [Registry.Sync] if the replica is more than two seconds old. If nothing has ever been stored, it
// relies on background polling instead, so that a store outage does not affect a deployment that is configured
// only by files.
func (r *Registry) Fresh(ctx context.Context) error {
	if r.revision.Load() == 0 || time.Since(*r.syncedAt.Load()) < maxAge {
		return nil
	}
	return r.Sync(ctx)
}

// Sync loads every change that was committed before the call, or fails with [failure.Busy].
// Concurrent callers share a query.
func (r *Registry) Sync(ctx context.Context) error {
	if r.unsupported != nil {
		return nil //nolint:nilerr // a store without administration has nothing to load
	}
	return r.syncAfter(ctx, r.started.Load())
}

// syncAfter returns once a sync has succeeded that started later than the one with the number arrival.
func (r *Registry) syncAfter(ctx context.Context, arrival int64) error {
	select {
	case r.syncing <- struct{}{}:
		defer func() { <-r.syncing }()
	case <-ctx.Done():
		return unavailable(ctx.Err())
	case <-time.After(syncTimeout):
		return unavailable(context.DeadlineExceeded)
	}
	if r.succeeded > arrival {
		return nil
	}
	// All tenants' requests wait for this, so it must neither wait out an outage nor queue behind the caller's reads.
	return unavailable(r.load(connshare.WithRequest(fair.WithTenant(ctx, ""))))
}

// unavailable returns the error for a failed sync. Its message omits the text of the cause, which may describe
// the database.
func unavailable(err error) error {
	if err == nil {
		return nil
	}
	return failure.New(failure.KindBusy, "the journal store is unavailable; try again later", err)
}

func (r *Registry) load(ctx context.Context) (err error) {
	defer panics.Recover(r.logger, &err)
	number := r.started.Add(1)
	start := time.Now()
	known := head{r.revision.Load(), r.headWrite}
	current, descends, err := r.readHead(ctx, known)
	if err == nil && (!descends || current.revision != known.revision) {
		err = r.loadChanges(ctx, current, !descends)
	} else if err == nil {
		r.headWrite = current.write // older audit records may be pruned
	}
	if err == nil {
		r.succeeded = number
		r.syncedAt.Store(&start)
	}
	return err
}

// loadChanges loads all new changes and applies them together, so that a token or Spec never becomes visible
// before its tenant's policy. If rewound is set, the store may have lost changes that the replica has, so it loads
// everything.
func (r *Registry) loadChanges(ctx context.Context, current head, rewound bool) error {
	after := r.revision.Load()
	reset := rewound || r.lagging()
	if reset {
		after = 0
	}
	var entries []*Entry
	var tenants []journal.Resource
	for more := true; more; {
		query, cancel := context.WithTimeout(ctx, syncTimeout)
		page, err := r.store.ResourceChanges(query, after, pageSize)
		cancel()
		if err != nil {
			return err
		}
		for _, resource := range page {
			entries = append(entries, Decode(resource))
			after = resource.Revision
			if resource.Kind == KindTenant || resource.Kind == KindErased {
				tenants = append(tenants, resource)
			}
		}
		more = len(page) == pageSize
	}
	if after > current.revision { // the pages include later writes, which the head must identify too
		later, descends, err := r.readHead(ctx, head{after, current.write})
		if err != nil || !descends {
			return cmp.Or(err, errRewound)
		}
		current = head{after, later.write}
	}
	if reset || len(tenants) > 0 {
		if err := r.applyTenants(tenants, reset); err != nil {
			return err
		}
	}
	if rewound {
		r.logger.Warn("the store no longer has the last administrative change that this process saw, so everything was reloaded; "+
			"after a failover or a restore, repeat the latest changes", zap.Int64("known_revision", r.revision.Load()), zap.Int64("revision", current.revision))
	}
	r.reportErasures(entries)
	r.apply(entries, current, reset)
	return nil
}

// apply makes loaded entries visible. If reset is true, they replace all earlier ones.
func (r *Registry) apply(entries []*Entry, current head, reset bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	previous := r.index
	update := r.updates.Load() + 1
	if reset {
		r.index = newIndex()
	}
	for _, entry := range entries {
		entry.loaded = update
		in, at := locate(entry.ResourceKey)
		if old := previous.entries[in][at]; old != nil && old.Revision == entry.Revision && old.At.Equal(entry.At) {
			entry.loaded = old.loaded
		}
		r.index.apply(entry)
	}
	r.headWrite = current.write
	r.revision.Store(current.revision)
	r.updates.Store(update)
}

// Write commits the resources that the plan function returns, together with an audit record, which plan may
// modify. The function sees the current replica and is called again if another process writes first, so all
// its checks still hold at the commit. Write returns the first resource as written.
func (r *Registry) Write(ctx context.Context, audit *journal.AuditRecord, plan func() ([]journal.Resource, error)) (written *Entry, err error) {
	// Locked rows are awaited here, where other tenants can write in between.
	err = connshare.RetryLocked(ctx, func() (err error) {
		written, err = r.write(connshare.WithoutRetry(ctx), audit, plan)
		return err
	})
	return written, err
}

func (r *Registry) write(ctx context.Context, audit *journal.AuditRecord, plan func() ([]journal.Resource, error)) (*Entry, error) {
	if r.unsupported != nil {
		return nil, r.unsupported
	}
	release, err := r.writing.Acquire(fair.WithTenant(ctx, audit.Actor.Tenant), 1)
	if err != nil {
		return nil, unavailable(err)
	}
	defer release()
	for {
		if err := r.Sync(ctx); err != nil {
			return nil, err
		}
		revision := r.revision.Load()
		resources, err := plan()
		if err != nil {
			return nil, err
		}
		audit.At = time.Now().UTC().Truncate(time.Microsecond)
		for i := range resources {
			if !inventory.HasResource(resources[i].Kind) {
				return nil, failure.New(failure.KindInternal, "the inventory of stored data has no resource of kind "+resources[i].Kind, nil)
			}
			resources[i].Revision = revision + 1 + int64(i)
			resources[i].At = audit.At
		}
		before := connshare.AcceptedWrites(ctx)
		switch err := r.store.WriteResources(ctx, *audit, resources...); {
		case err == nil:
			_ = r.Sync(ctx) // the write is committed, and polling loads it if this fails
			return Decode(resources[0]), nil
		case errors.Is(err, journal.ErrStaleRevision):
		case connshare.AcceptedWrites(ctx) > before:
			resolve := func(ctx context.Context) (bool, bool, error) { return r.outcomeOf(ctx, *audit, resources[0]) }
			return nil, &connshare.UnconfirmedError{Cause: err, Before: before, Resolve: resolve}
		default:
			return nil, err
		}
	}
}

// outcomeOf finds out whether the write that starts with a resource was committed. Only one write can take its revision.
func (r *Registry) outcomeOf(ctx context.Context, audit journal.AuditRecord, first journal.Resource) (committed, known bool, err error) {
	// Revision 0 is always stale. The store notices that under the lock that a commit in flight holds, so this waits for one.
	if err := r.store.WriteResources(ctx, audit, journal.Resource{}); !errors.Is(err, journal.ErrStaleRevision) {
		return false, false, err
	}
	if revision, err := r.store.AdminRevision(ctx); revision < first.Revision || err != nil {
		return false, err == nil, err
	}
	found, err := r.store.ResourceChanges(ctx, first.Revision-1, 1)
	if len(found) == 0 || found[0].Revision != first.Revision { // the resource of that revision has changed again
		return false, false, err
	}
	return found[0].ResourceKey == first.ResourceKey && found[0].At.Equal(first.At), true, nil
}

// head identifies a state of the store. The revision alone does not: if a failover loses revision 8, the next write
// is revision 8 again.
type head struct {
	revision int64
	// write is the random ID of the latest write, or "" if there is none or the store has no such IDs.
	write string
}

// headReader is an optional interface of a [journal.AdminStore].
type headReader interface {
	AdminHead(ctx context.Context, knownWrite string) (revision int64, write string, hasKnown bool, err error)
}

var errRewound = errors.New("the store lost administrative changes while they were read")

// readHead returns the store's head, and whether the store still has the writes up to an earlier head.
func (r *Registry) readHead(ctx context.Context, earlier head) (current head, descends bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	if reader, ok := r.store.(headReader); ok {
		current.revision, current.write, descends, err = reader.AdminHead(ctx, earlier.write)
	} else {
		current.revision, err = r.store.AdminRevision(ctx)
	}
	return current, (descends || earlier.write == "") && current.revision >= earlier.revision, err
}
