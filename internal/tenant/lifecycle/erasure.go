package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/skillcopy"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/tokenstore"
)

const (
	// gracePeriod is the minimum duration of an erasure. It is longer than the time for which other processes
	// may still accept the Scope's requests.
	gracePeriod = 3 * time.Second
	// revokeTimeout limits how long authorization servers can delay the start of an erasure.
	revokeTimeout = 10 * time.Second
	retryDelay    = 10 * time.Second
)

// StartErasure durably starts to erase a Scope, provided that authorize succeeds.
func (m *Manager) StartErasure(ctx context.Context, actor, scope messages.Scope, authorize func() error) error {
	if err := cmp.Or(m.checkErasable(), m.Registry.Sync(ctx), authorize()); err != nil {
		return err
	}
	// Revoking grants cannot be undone, so from here on the erasure must be recorded even if the client
	// disconnects.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	m.warn(ctx, "cannot revoke all grants before an erasure", m.revokeGrants(ctx, scope), zap.Stringer("scope", scope))
	return m.Registry.StartErasure(ctx, actor, scope, authorize)
}

func (m *Manager) checkErasable() error {
	if !m.Store.Durable() {
		return failure.New(failure.KindInvalidArguments, "erasure needs a durable store; set Options.Store", errors.ErrUnsupported)
	}
	if !m.Features.Has.Deleter {
		return storeext.Unsupported("erasure")
	}
	return nil
}

// revokeGrants revokes a Scope's OAuth grants. It must run before the erasure starts, because it needs the
// Scope's policy and client secrets.
func (m *Manager) revokeGrants(ctx context.Context, scope messages.Scope) error {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	if grants, err := oauthgrant.List(ctx, m.Tokens, ownerOf(scope)); len(grants) == 0 {
		return err
	}
	return cmp.Or(pass{Manager: m, Erasure: registry.Erasure{Scope: scope}}.cancelRuns(ctx), m.Disconnect(ctx, scope), ctx.Err())
}

// FinishErasure works on a Scope's erasure until it has finished, here or in another process.
func (m *Manager) FinishErasure(ctx context.Context, scope messages.Scope) error {
	if err := cmp.Or(m.checkErasable(), m.Registry.Sync(ctx)); err != nil {
		return err
	}
	for seen := time.Now(); ; {
		if finished, err := m.advance(ctx, scope, seen); finished || err != nil {
			return err
		}
		if !sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// erasureLoop works on every unfinished erasure, whichever process started it, because this process may have
// connections, directories and grants that no other process can reach.
func (m *Manager) erasureLoop(ctx context.Context) {
	type progress struct{ seen, retryAt time.Time }
	for known := map[messages.Scope]progress{}; sleep(ctx, pollInterval); {
		pending := map[messages.Scope]progress{}
		for _, erasure := range m.Registry.Erasures() {
			p := cmp.Or(known[erasure.Scope], progress{seen: time.Now()})
			if time.Now().After(p.retryAt) {
				finished, err := m.advance(connshare.WithoutRetry(fair.WithTenant(ctx, erasure.Scope.Tenant)), erasure.Scope, p.seen)
				if errors.Is(err, connshare.ErrLocked) { // the other erasures must not wait for these rows
					p.retryAt = time.Now().Add(pollInterval)
				} else if err != nil {
					p.retryAt = time.Now().Add(retryDelay)
					m.warn(ctx, "an erasure failed and will be retried", err, zap.Stringer("scope", erasure.Scope))
				} else if finished {
					continue
				}
			}
			pending[erasure.Scope] = p
		}
		known = pending
	}
}

// advance runs one pass of an erasure, unless this process is already running one. The grace period is
// measured from seen, the time when the caller first saw the erasure, so it does not depend on another
// machine's clock.
func (m *Manager) advance(ctx context.Context, scope messages.Scope, seen time.Time) (finished bool, err error) {
	defer panics.Recover(m.Logger, &err)
	if _, busy := m.erasing.LoadOrStore(scope, true); busy {
		return false, nil
	}
	defer m.erasing.Delete(scope)
	if erasure, pending := m.Registry.Erasure(scope); pending {
		p := pass{m, erasure, time.Since(seen) >= gracePeriod}
		empty, err := p.run(ctx)
		if err == nil && empty && p.afterGrace {
			if err = m.scrub(ctx); err == nil {
				err = m.Registry.FinishErasure(ctx, erasure)
			}
		}
		if err != nil && !errors.Is(err, errSuperseded) {
			return false, err
		}
	}
	_, pending := m.Registry.Erasure(scope)
	return !pending, nil
}

// scrub removes the copies of deleted data from SQLite's files. It fails if it cannot empty the write-ahead
// log. A failed rebuild is only logged, so that a full disk does not block an erasure.
func (m *Manager) scrub(ctx context.Context) error {
	store := m.Features.Internal
	if err := store.ClearLog(ctx); err != nil { // so that retries do not fill the log with rebuilds
		return err
	}
	m.rebuild(ctx)
	return store.ClearLog(ctx)
}

func (m *Manager) rebuild(ctx context.Context) {
	m.rebuilding.Lock()
	defer m.rebuilding.Unlock()
	start := time.Now()
	m.warn(ctx, "cannot rebuild the journal, which may keep fragments of deleted data; run VACUUM", m.Features.Internal.Rebuild(ctx))
	erasurePace.pause(ctx, start)
}

// deleteLeftovers deletes data that has a fixed lifetime, and data of erased tenants that the erasure missed because a process
// was stopped or paused at the time. It also deletes the documents of deleted Runs and empties SQLite's write-ahead log,
// in case an earlier deletion could not, and removes the sandbox's copies of skills that crashed processes have left.
func (m *Manager) deleteLeftovers(ctx context.Context) (err error) {
	defer panics.Recover(m.Logger, &err)
	failed := cmp.Or(m.expireByAge(ctx), skillcopy.RemoveAbandoned())
	for _, tenant := range m.Planes.Policy().ErasedNames() {
		scope := messages.Scope{Tenant: tenant}
		start := time.Now()
		if _, pending := m.Registry.Erasure(scope); pending || ctx.Err() != nil {
			continue
		}
		hasData, err := m.HasData(ctx, tenant)
		failed = cmp.Or(failed, err, m.removeDirectories(scope), m.deleteTotalsBefore(ctx, scope, time.Time{}))
		if hasData {
			failed = cmp.Or(failed, m.Registry.StartErasure(ctx, registry.Process, scope, func() error { return nil }))
		}
		pace(0).pause(ctx, start)
	}
	return cmp.Or(failed, m.Features.Internal.CollectGarbage(ctx), m.Features.Internal.ClearLog(ctx))
}

// HasData reports whether a tenant has Runs, OAuth records, memory files or schedules. If it cannot read one kind, it
// returns the error together with the result for the others.
func (m *Manager) HasData(ctx context.Context, tenant string) (bool, error) {
	scope := messages.Scope{Tenant: tenant}
	runs, runsErr := m.Store.Runs(ctx, journal.Query{Tenant: tenant, Limit: 1})
	keys, keysErr := m.Tokens.List(ctx, ownerOf(scope))
	files, filesErr := m.Features.MemoryFiles.MemoryFiles(ctx, journal.MemoryQuery{Scope: scope, WholeTenant: true, Limit: 1})
	schedules, schedulesErr := m.Features.Schedules.Schedules(ctx, scope, "", 1)
	return len(runs)+len(keys)+len(files)+len(schedules) > 0, cmp.Or(runsErr, keysErr, filesErr, schedulesErr)
}

func (m *Manager) removeDirectories(scope messages.Scope) (err error) {
	for _, directory := range stdio.Directories(m.Launchers, scope) {
		err = errors.Join(err, directory.Remove())
	}
	return err
}

func ownerOf(scope messages.Scope) tokenstore.Owner {
	return tokenstore.Owner{Tenant: scope.Tenant, Principal: scope.Principal}
}
