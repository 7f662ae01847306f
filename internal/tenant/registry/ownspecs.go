package registry

import (
	"context"
	"math"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/journal"
)

// HasOwnSpec reports whether a Version may be that of a Spec which a tenant has, or had, in the store. If not, the
// Version cannot be its admin's. That spares the Specs of files and of Go programs the search of the audit log that
// [Authors.IsByTenantAdmin] makes.
func (a Authors) HasOwnSpec(ctx context.Context, tenant, name, hash string) (bool, error) {
	isStoreEmpty := a.Registry.revision.Load() == 0
	if isStoreEmpty || a.isShared(tenant, name, hash) {
		return false, nil
	}
	former := formerSpec{name, a.Registry.Revision()}
	key := journal.ResourceKey{Kind: KindSpec, Tenant: tenant, Name: name}
	if a.Registry.Get(key) != nil {
		return true, nil
	}
	// The Spec may have been deleted while one of its Runs is unfinished.
	cache := membudget.Cache[formerSpec, bool]{Budget: a.Memory}
	owner := membudget.Scope{Tenant: tenant}
	if existed, found := cache.Get(owner, former); found {
		return existed, nil
	}
	history, err := a.Registry.store.ResourceHistory(ctx, key, math.MaxInt64, 1)
	if err != nil {
		return false, unavailable(err)
	}
	existed := len(history) > 0
	cache.Put(owner, former, existed, int64(len(name)))
	return existed, nil
}

// formerSpec identifies a name that none of a tenant's Specs has at a [Registry.Revision].
type formerSpec struct {
	name     string
	revision int64
}
