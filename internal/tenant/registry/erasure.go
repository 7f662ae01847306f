package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// kindErasing holds the Scope of an unfinished erasure. Its tenant is [All], so that all of them
	// can be listed.
	kindErasing = "erasing"

	actionEraseTenant    = "tenant.erase"
	actionErasePrincipal = "principal.erase"
	purgeBatch           = 200
)

// Erasure is one erasure of a Scope.
type Erasure struct {
	Scope     messages.Scope
	StartedAt time.Time
	// Revision distinguishes the erasures of one Scope.
	Revision int64
}

// Process is the actor in the audit records of background work.
var Process = messages.Scope{Tenant: All, Principal: "process"}

// errUnchanged aborts a write that another process has made unnecessary.
var errUnchanged = errors.New("nothing to write")

func erasureKey(scope messages.Scope) journal.ResourceKey {
	return Marker(kindErasing, All, string(stable.Format("%q%q", scope.Tenant, scope.Principal))).ResourceKey
}

func erasureAudit(actor, scope messages.Scope, detail string) *journal.AuditRecord {
	if scope.Principal == "" {
		return &journal.AuditRecord{
			Actor:  actor,
			Action: actionEraseTenant,
			Tenant: scope.Tenant,
			Target: scope.Tenant,
			Detail: detail,
		}
	}
	return &journal.AuditRecord{
		Actor:  actor,
		Action: actionErasePrincipal,
		Tenant: scope.Tenant,
		Target: scope.Principal,
		Detail: detail,
	}
}

// StartErasure atomically records an erasure and invalidates the Scope's tokens, secrets and Specs. If the
// Scope is a whole tenant, it also denies the tenant all access. It writes nothing if authorize fails.
func (r *Registry) StartErasure(ctx context.Context, actor, scope messages.Scope, authorize func() error) error {
	data, err := json.Marshal(scope)
	if err != nil {
		return err
	}
	resources := []journal.Resource{{ResourceKey: erasureKey(scope), Data: data}, Marker(KindPurge, scope.Tenant, scope.Principal)}
	if scope.Principal == "" {
		resources = append(resources, Marker(KindErased, scope.Tenant, ""))
		for _, kind := range inventory.Resources(inventory.EraseOnStart) {
			resources = append(resources, journal.Resource{ResourceKey: journal.ResourceKey{Kind: kind, Tenant: scope.Tenant}})
		}
	}
	_, err = r.Write(ctx, erasureAudit(actor, scope, "started"), func() ([]journal.Resource, error) { return resources, authorize() })
	return err
}

// FinishErasure records the end of an erasure, unless it has ended or was started again.
func (r *Registry) FinishErasure(ctx context.Context, erasure Erasure) error {
	audit := erasureAudit(Process, erasure.Scope, "finished")
	_, err := r.Write(ctx, audit, func() ([]journal.Resource, error) {
		if current, _ := r.Erasure(erasure.Scope); current.Revision != erasure.Revision {
			return nil, errUnchanged
		}
		if erasure.Scope.Principal != "" && r.Count(KindErased, erasure.Scope.Tenant) > 0 {
			audit.Target = "" // the tenant's audit log may already have been purged
		}
		return []journal.Resource{{ResourceKey: erasureKey(erasure.Scope)}}, nil
	})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}

// reportErasures calls OnErasure for changes that the replica is about to apply.
func (r *Registry) reportErasures(changes []*Entry) {
	if r.OnErasure == nil {
		return
	}
	for _, change := range changes {
		switch change.Kind {
		case KindPurge: // the marker has only a digest of the principal
			r.OnErasure(messages.Scope{Tenant: change.Tenant})
		case kindErasing: // the deletion that finishes an erasure has no data
			if started := r.Get(change.ResourceKey); started != nil {
				r.OnErasure(*decodeOrZero[messages.Scope](started.Data))
			}
		}
	}
}

// Erasure returns the unfinished erasure of exactly this Scope.
func (r *Registry) Erasure(scope messages.Scope) (Erasure, bool) {
	if r.Count(kindErasing, All) == 0 { // saves a digest for each new Run
		return Erasure{}, false
	}
	entry := r.Get(erasureKey(scope))
	if entry == nil {
		return Erasure{}, false
	}
	return Erasure{scope, entry.At, entry.Revision}, true
}

// Revision counts the updates of the replica. Unlike the store's revision, it never goes back.
func (r *Registry) Revision() int64 { return r.updates.Load() }

// ErasedSince reports whether an erasure of a Scope or its tenant has started after a [Registry.Revision].
// The erasure may have finished.
func (r *Registry) ErasedSince(scope messages.Scope, revision int64) bool {
	if r.Revision() == revision {
		return false
	}
	return slices.ContainsFunc([]journal.Resource{Marker(KindPurge, scope.Tenant, scope.Principal), Marker(KindErased, scope.Tenant, "")},
		func(marker journal.Resource) bool {
			entry := r.Get(marker.ResourceKey)
			return entry != nil && entry.loaded > revision
		})
}

// CheckErasure fails with [failure.Busy] while a principal is being erased, and until this process's clock has passed the
// erasure's time. New data is therefore never dated before [Registry.ErasedAt], even if another machine's clock is ahead.
func (r *Registry) CheckErasure(scope messages.Scope) error {
	if _, erasing := r.Erasure(scope); erasing || time.Now().Before(r.ErasedAt(scope)) {
		return failure.New(failure.KindBusy, "the principal's data is being erased; try again later", nil)
	}
	return nil
}

// Erasures returns the unfinished erasures, oldest first.
func (r *Registry) Erasures() (erasures []Erasure) {
	for _, entry := range r.List(kindErasing, All) {
		// Skip a corrupt entry, which could decode to a wider Scope than was requested.
		if scope := *decodeOrZero[messages.Scope](entry.Data); erasureKey(scope) == entry.ResourceKey {
			erasures = append(erasures, Erasure{scope, entry.At, entry.Revision})
		}
	}
	slices.SortFunc(erasures, func(a, b Erasure) int { return cmp.Compare(a.Revision, b.Revision) })
	return erasures
}

// PurgeAudit removes a tenant's audit log, except for the records of its erasure.
func (r *Registry) PurgeAudit(ctx context.Context, tenant string) error {
	err := r.unsupported
	for removed := int64(1); err == nil && removed > 0; {
		removed, err = r.store.PurgeAudit(ctx, tenant, actionEraseTenant, purgeBatch)
	}
	return err
}

// Purge removes the rows of a Scope's resources that belong to a step and were written before a revision.
func (r *Registry) Purge(ctx context.Context, scope messages.Scope, before int64, step inventory.EraseStep) error {
	err := r.unsupported
	for _, kind := range inventory.Resources(step) {
		for removed := int64(1); err == nil && removed > 0; {
			removed, err = r.store.PurgeResources(ctx, kind, scope, before, purgeBatch)
		}
	}
	return err
}
