package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/schemaversion"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// stored holds what the admin API has stored.
type stored struct {
	// policies holds the policy documents, and specs the Specs, by tenant.
	policies map[string][]byte
	specs    map[string][]spec.Version
	// tokenTenants holds the tenant of each token.
	tokenTenants []string
	// isUnread means that the store may hold more, because it was not read.
	isUnread bool
	// members holds the tokens that have the role of an approver group, and have not expired.
	members []access.Caller
}

// checkStore returns what the deployment has stored. A store that cannot be read is an error only if connect is set.
func (c *checker) checkStore(ctx context.Context, d *deployment.Deployment, connect bool) stored {
	found, err := readStored(ctx, d, connect)
	switch _, tooOld := errors.AsType[*schemaversion.TooOld](err); {
	case err != nil && connect && !tooOld:
		c.Results = append(c.Results, Result{Err: fmt.Errorf("cannot read the stored policies: %w", err)})
	case err != nil:
		c.warn("the stored policies were not checked: %v", err)
	}
	return found
}

// PolicyWarnings describes the tenants' policies that lift a restriction by omission, have bindings of their own, or lack a
// value that a binding reads.
func PolicyWarnings(ctx context.Context, d *deployment.Deployment) ([]string, error) {
	configured, err := d.Policy()
	if err != nil {
		return nil, err
	}
	found, err := readStored(ctx, d, true)
	if old, ok := errors.AsType[*schemaversion.TooOld](err); ok && old.Stored == 0 {
		err = nil // the database has no tables yet
	}
	if err != nil {
		return nil, err
	}
	var published []spec.Version
	if d.Config.Specs != "" && len(d.Config.Bind) > 0 {
		_, _ = d.LoadSpecs(func(version spec.Version) error { // "runtime check" reports the invalid ones
			published = append(published, version)
			return nil
		})
	}
	lifted := liftedRestrictions(configured, d, found)
	return slices.Concat(lifted, storedBindWarnings(d.Config, found), valueWarnings(d.Config, published, found)), nil
}

// liftedRestrictions describes each policy that lifts a restriction of the tenant "*" by omitting it. Such a policy was
// stored before the restriction or by an earlier release, or it is in the file while "*" is in the store.
func liftedRestrictions(configured *policy.Policy, d *deployment.Deployment, found stored) []string {
	update := configured.Update(false)
	tenants := map[string]policy.Tenant{}
	for name, data := range found.policies {
		// A tenant whose policy cannot be read is denied, so that policy lifts nothing.
		settings, err := registry.DecodeTenant(data)
		if err == nil && update.Set(name, settings, func(string, error) {}) == nil {
			tenants[name] = settings
		}
	}
	maps.Copy(tenants, d.Options().Tenants)
	current := update.Policy()
	var lifted []string
	for _, name := range keys(tenants) {
		if omissions := current.Omissions(name, tenants[name]); len(omissions) > 0 {
			lifted = append(lifted, policy.DescribeOmissions(name, omissions))
		}
	}
	return lifted
}

// readStored reads an existing SQLite store. It reads PostgreSQL only if connect is set, because that needs the network.
// It never migrates a store, after which the processes of the previous release could not restart.
func readStored(ctx context.Context, d *deployment.Deployment, connect bool) (stored, error) {
	found := stored{policies: map[string][]byte{}, specs: map[string][]spec.Version{}}
	kind := d.Config.Store.Kind
	inMemory := kind == config.Memory && !d.Config.Store.Unnamed
	found.isUnread = kind == config.Postgres && !connect
	if inMemory || found.isUnread {
		return found, nil
	}
	store, err := d.UnmigratedRecords(ctx)
	if errors.Is(err, fs.ErrNotExist) && kind != config.Postgres {
		return found, nil
	}
	if err != nil {
		return found, err
	}
	defer func() { _ = store.Close() }()
	ignore := func([]journal.Resource, bool) error { return nil }
	replica, err := registry.Load(ctx, storeext.Resolve(store), ignore, zap.NewNop())
	if err != nil {
		return found, err
	}
	found.addTenants(replica)
	for _, entry := range replica.ListAll(registry.KindSpec) {
		if version, err := entry.Spec(); err == nil {
			found.specs[entry.Tenant] = append(found.specs[entry.Tenant], version)
		}
	}
	return found, nil
}

// addTenants adds the policies and the tokens of a registry.
func (s *stored) addTenants(replica *registry.Registry) {
	for _, entry := range replica.ListAll(registry.KindTenant) {
		s.policies[entry.Tenant] = entry.Data
	}
	for _, entry := range replica.ListAll(registry.KindToken) {
		s.tokenTenants = append(s.tokenTenants, entry.Tenant)
		holder := access.Caller{Scope: messages.Scope{Tenant: entry.Tenant}, Roles: entry.Token.Roles}
		isValid := entry.Token.ExpiresAt.IsZero() || entry.Token.ExpiresAt.After(time.Now())
		if isValid && agentrun.GroupsOf(holder, entry.Tenant) != nil {
			s.members = append(s.members, holder)
		}
	}
}
