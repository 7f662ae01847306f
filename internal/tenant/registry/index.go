package registry

import (
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

type (
	collection struct{ kind, tenant string }
	member     struct{ principal, name string }
)

// locate returns a key's position in the index. A token's name is unique in its tenant, so its
// principal is ignored.
func locate(key journal.ResourceKey) (collection, member) {
	if key.Kind == KindToken {
		key.Principal = ""
	}
	return collection{key.Kind, key.Tenant}, member{key.Principal, key.Name}
}

// index holds the resources that exist.
type index struct {
	entries map[collection]map[member]*Entry
	// tokens is keyed by SHA-256 digest.
	tokens map[string]*Entry
	// deleted has the Unix times of recent deletions, oldest first.
	deleted map[collection][]int64
}

func newIndex() index {
	return index{map[collection]map[member]*Entry{}, map[string]*Entry{}, map[collection][]int64{}}
}

// apply updates the index with one changed resource. Changes must be applied in revision order.
func (x index) apply(entry *Entry) {
	in, at := locate(entry.ResourceKey)
	x.remove(in, at)
	if len(entry.Data) == 0 {
		x.deleted[in] = recent(append(x.deleted[in], entry.At.Unix()))
		return
	}
	if x.entries[in] == nil {
		x.entries[in] = map[member]*Entry{}
	}
	x.entries[in][at] = entry
	switch entry.Kind {
	case KindToken:
		x.tokens[string(entry.Token.SHA256)] = entry
	case KindPurge:
		x.purge(entry)
	case KindSpecOrder:
		x.orderSpec(entry)
	}
}

// orderSpec applies a [KindSpecOrder] resource to the Spec that was written with it, unless that has been replaced.
func (x index) orderSpec(order *Entry) {
	specs := x.entries[collection{KindSpec, order.Tenant}]
	at := member{name: order.Name}
	published := specs[at]
	if published == nil || published.Revision != order.Revision-1 {
		return
	}
	ordered := Decode(published.Resource) // entries are immutable
	ordered.OutputOrder = string(order.Data)
	ordered.loaded = published.loaded
	specs[at] = ordered
}

func (x index) purge(marker *Entry) {
	for _, kind := range revokedKinds {
		in := collection{kind, marker.Tenant}
		for at, entry := range x.entries[in] {
			if marker.Name == "" || marker.Name == digest(entry.Principal) {
				x.remove(in, at)
			}
		}
	}
}

func (x index) remove(in collection, at member) {
	if old := x.entries[in][at]; old != nil && old.Token != nil {
		delete(x.tokens, string(old.Token.SHA256))
	}
	delete(x.entries[in], at)
	if len(x.entries[in]) == 0 {
		delete(x.entries, in)
	}
}

// Get returns a resource, or nil.
func (r *Registry) Get(key journal.ResourceKey) *Entry {
	in, at := locate(key)
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.index.entries[in][at]
}

// List returns a tenant's resources of one kind, in no particular order.
func (r *Registry) List(kind, tenant string) []*Entry {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return slices.Collect(maps.Values(r.index.entries[collection{kind, tenant}]))
}

// ListAll returns every tenant's resources of one kind, in no particular order.
func (r *Registry) ListAll(kind string) (entries []*Entry) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for in, members := range r.index.entries {
		if in.kind == kind {
			entries = slices.AppendSeq(entries, maps.Values(members))
		}
	}
	return entries
}

// TenantsWith returns the tenants that have a resource of one of the kinds, in no particular order and perhaps repeatedly.
func (r *Registry) TenantsWith(kinds ...string) (tenants []string) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for in := range r.index.entries {
		if slices.Contains(kinds, in.kind) {
			tenants = append(tenants, in.tenant)
		}
	}
	return tenants
}

// Count returns the length of [Registry.List].
func (r *Registry) Count(kind, tenant string) int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.index.entries[collection{kind, tenant}])
}

// Spec looks up a stored Spec by name for a tenant. A platform-wide Spec takes precedence over the tenant's
// own. The owner result is [All] or the tenant accordingly, and is empty if there is no such Spec or this
// release cannot parse it.
func (r *Registry) Spec(tenant, name string) (version spec.Version, owner string) {
	for _, owner := range [...]string{All, tenant} {
		if entry := r.Get(journal.ResourceKey{Kind: KindSpec, Tenant: owner, Name: name}); entry != nil {
			if version, err := entry.Spec(); err == nil {
				return version, owner
			}
			break
		}
	}
	return spec.Version{}, ""
}
