package targets

import (
	"cmp"
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// checkBoundAlias fails if a server's alias would escape a binding. A binding names tools by their server's alias, so it is
// compared with the other aliases of that server: those in the server's own Spec, which own returns, those in the published
// Specs, and the reserved ones. Another tenant's Specs do not count, or its admin could block this tenant's servers.
func (t *Targets) checkBoundAlias(
	ctx context.Context, tenant string, server spec.Server, own func() ([]policy.NamedServer, error), find func() (specSource, error),
) error {
	bindings := t.Planes.Bindings(tenant)
	if bindings.IsEmpty() {
		return nil
	}
	inSpec, err := own()
	if err != nil {
		return unknownSource(err)
	}
	reserved := t.Planes.Policy().ReservedServers(tenant)
	known := slices.Concat(inSpec, reserved)
	for _, version := range t.publishedFor(tenant) {
		known = append(known, t.serversOf(tenant, version)...)
	}
	named := policy.NameOf(server)
	if err := policy.CheckBoundAlias(bindings, named, known); err != nil {
		return err
	}
	// An operator may give one server two aliases with different values. A tenant's admin may use only the reserved ones.
	denial := policy.CheckAdminsAlias(bindings, named, known)
	if denial == nil || slices.Contains(reserved, named) {
		return nil
	}
	source, err := find()
	if err != nil {
		return unknownSource(err)
	}
	restricted, err := t.hasTenantAdminsNames(ctx, tenant, source)
	if err != nil {
		return unknownSource(err)
	}
	if restricted {
		return denial
	}
	return nil
}

// publishedFor returns the shared Specs and the tenant's own, whether or not the tenant may use them.
func (t *Targets) publishedFor(tenant string) (versions []spec.Version) {
	if t.FileSpecs != nil {
		versions = t.FileSpecs()
	}
	for _, owner := range [...]string{registry.All, tenant} {
		for _, entry := range t.Registry.List(registry.KindSpec, owner) {
			if version, err := entry.Spec(); err == nil { // an unreadable Spec cannot be run either
				versions = append(versions, version)
			}
		}
	}
	return versions
}

// versionHash is the key under which the servers of a Version are cached.
type versionHash string

func (t *Targets) serverCache() membudget.Cache[versionHash, []policy.NamedServer] {
	return membudget.Cache[versionHash, []policy.NamedServer]{Budget: t.Memory}
}

// serversOf is [policy.NamedServers] with a cache.
func (t *Targets) serversOf(tenant string, version spec.Version) []policy.NamedServer {
	const entryOverhead = 64
	owner := membudget.Scope{Tenant: tenant}
	if cached, found := t.serverCache().Get(owner, versionHash(version.Hash())); found {
		return cached
	}
	servers := policy.NamedServers(version)
	size := entryOverhead
	for _, server := range servers {
		size += entryOverhead + len(server.Alias) + len(server.Site)
	}
	t.serverCache().Put(owner, versionHash(version.Hash()), servers, int64(size))
	return servers
}

// serversOfRun returns the servers of all Runs that may share a Run's root.
func (t *Targets) serversOfRun(ctx context.Context, started *journal.RunStarted) ([]policy.NamedServer, error) {
	source, err := t.sourceOfRun(ctx, started)
	if err != nil {
		return nil, err
	}
	tenant := started.Scope.Tenant
	if cached, found := t.serverCache().Get(membudget.Scope{Tenant: tenant}, versionHash(source.hash)); found {
		return cached, nil
	}
	root := started
	if started.Parent != nil {
		if root, err = runstore.Start(ctx, t.Journal, started.Parent.Root); root == nil {
			return nil, cmp.Or(err, runlog.UnknownRun(started.Parent.Root))
		}
	}
	version, err := storedspec.OfRun(ctx, "the Spec "+root.Spec, root)
	if err != nil {
		return nil, err
	}
	return t.serversOf(tenant, version), nil
}
