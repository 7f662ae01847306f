package psych

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/programfiles"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/engine/schedules"
	"github.com/psych-systems/psych-go/internal/mcp/sessionkey"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/lifecycle"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/secret"
)

// Tenant is one tenant's policy. The zero value permits everything except launchers.
//
// In a map of tenants, the entry "*" applies to every tenant without an entry of its own.
// Entries are not merged, so the others must set each field by which "*" restricts tenants, or name it in Lifts.
// Patterns are exact names, or prefixes followed by "*".
type Tenant struct {
	// Servers reserves aliases: a Spec may use such an alias only for the given URL.
	Servers map[string]string
	// Allow lists patterns of permitted tools, by alias. Nil and {"*": {"*"}} permit everything. Otherwise
	// a server without patterns is closed: it offers no tools and receives no request.
	Allow map[string][]string
	// DenyHosts narrows the process's egress for this tenant.
	DenyHosts []string
	// Describe tells the model what each server is for, by alias.
	Describe map[string]string
	// Credentials binds secrets, by name, to the URLs of the MCP servers that they may be
	// used for. It covers bearer tokens, OAuth client secrets and private keys. The entry
	// "*" applies to unlisted secrets, which are otherwise unrestricted.
	Credentials map[string][]string
	// Specs lists patterns of the Specs that the tenant may see and start. Nil permits all.
	Specs []string
	// Models lists patterns of the model endpoints that the tenant may use, where "default"
	// is [Options.Model]. Nil permits all.
	Models []string
	// ModelCredentials names the tenant's own key for a model endpoint, by endpoint name.
	// These secrets are never sent to an MCP server or an authorization server.
	ModelCredentials map[string]string
	// Launchers lists patterns of the [Options.Launchers] that the tenant may use. Nil permits
	// none. In Servers and Credentials, a launcher's URL is "stdio:NAME".
	Launchers []string
	// MaxProcesses limits the tenant's stdio servers on each node. The default is 32.
	MaxProcesses int
	// Budget limits the model usage of the tenant, and of each of its users, across all processes. It requires the
	// SQLite or PostgreSQL store.
	Budget model.Budget
	// Webhooks, by name, are notified when a Run suspends or finishes. They require the SQLite
	// or PostgreSQL store, and [Runtime.Serve] delivers them.
	Webhooks map[string]journal.Webhook
	// Retention overrides [Options.Retention], field by field.
	Retention journal.Retention
	// DeleteRuns is who may delete a Run through the API: "owner", which is the default and includes
	// admins, or "admin".
	DeleteRuns string
	// Rules allow, hold or deny the tenant's calls, in addition to those of [Options.Approvals].
	Rules []approval.Rule
	// Bind lists the arguments that the runtime fills in, in addition to those of [Options.Approvals].
	Bind []approval.Binding
	// ApprovalsByOther turns on [approval.Rules.ByOther] for this tenant. False does not turn it off.
	ApprovalsByOther bool
	// SeriesTools adds to [approval.Series.Tools] for this tenant.
	SeriesTools []string
	// IdentityURLs lists the servers for which a Spec that the tenant's admin publishes may set [spec.Server.Identity].
	// Nil permits none. It does not limit the operator's Specs.
	IdentityURLs []string
	// Lifts names the restrictions of the entry "*" that this tenant omits on purpose. It takes the names of the
	// configuration file, such as "budget" or "allow".
	Lifts []string
}

func compilePolicy(tenants map[string]Tenant) (*policy.Policy, error) {
	settings := make(map[string]policy.Tenant, len(tenants))
	for name, tenant := range tenants {
		settings[name] = policy.Tenant(tenant)
	}
	return policy.New(settings)
}

// PermitsSpec reports whether a tenant may see and start the named Spec; see [Tenant.Specs].
func (r *Runtime) PermitsSpec(tenant, name string) bool {
	return r.planes.AdmitSpec(tenant, name) == nil
}

// PublishedSpec returns the Spec that a name refers to for a tenant, if the tenant's policy permits it. It
// looks in the files map, which may be nil, then in the platform's stored Specs, then in the tenant's stored
// Specs.
func (r *Runtime) PublishedSpec(tenant, name string, files map[string]Version) (Version, bool) {
	version, found := files[name]
	if !found {
		version, _ = r.admin.Spec(tenant, name)
	}
	if version.Hash() == "" || !r.PermitsSpec(tenant, version.Name()) {
		return Version{}, false
	}
	return version, true
}

// Admin returns a client with all permissions for the stored tenants, Specs, secrets and API
// tokens, and for export and erasure. It needs the SQLite or PostgreSQL store.
func (r *Runtime) Admin() admin.Client { return admin.New(&r.admin, r.data) }

// Authenticator returns an authenticator that accepts the stored API tokens and any token that the others
// argument accepts; others may be nil. It denies callers from deleted and erased tenants. Package httpapi
// always uses it.
func (r *Runtime) Authenticator(others access.Authenticator) access.Authenticator {
	if others == nil {
		others = access.Chain{}
	}
	return registry.Authenticator{
		Registry:   r.admin.Registry,
		Planes:     r.planes,
		Others:     others,
		SessionKey: r.data.SessionKey,
		Logger:     r.options.Logger,
	}
}

// loadAdmin loads the stored policies. It must run early, so that nothing acts on the configured policies
// without the stored ones.
func (r *Runtime) loadAdmin(configured secret.Resolver) (err error) {
	r.admin = registry.Host{
		Planes:    r.planes,
		Register:  r.Register,
		HasPrice:  r.budgets.HasPrice,
		Config:    config.Config{Models: map[string]config.Model{}, Launchers: r.options.Launchers},
		Approvals: func() approval.Rules { return r.approvals.Load().Source() },
	}
	for name := range r.options.Models {
		r.admin.Config.Models[name] = config.Model{}
	}
	if r.admin.Registry, err = registry.Load(context.Background(), r.adminFeatures(), r.applyStored, r.options.Logger); err != nil {
		return err
	}
	r.admin.Registry.OnErasure = r.dropCached
	r.planes.CheckErasure = r.admin.CheckErasure
	r.planes.Approvals = r.approvals.Load
	r.sources = &schedules.Sources{
		Sync:          r.admin.Sync,
		StoredToken:   r.admin.TokenCaller,
		PublishedSpec: r.PublishedSpec,
		PermitsSpec:   r.PermitsSpec,
		Expiry:        r.options.ScheduleExpiry,
	}
	r.admin.Authors = registry.Authors{Registry: r.admin.Registry, Files: r.sources, Memory: r.memory}
	r.admin.Secrets, err = registry.NewSecrets(r.admin.Registry, r.planes, configured, r.options.SecretKeys)
	return err
}

// dropCached discards what this process has cached for a Scope that is being erased. An operator who has tried a tenant's
// draft has a copy of its skills under their own Scope, so the erasure of a whole tenant discards all such copies.
func (r *Runtime) dropCached(scope Scope) {
	r.memory.DropCached(memory.Scope(scope))
	if r.planes.Policy().Erased(scope.Tenant) {
		programfiles.DropSkillCopies(r.memory)
	}
}

// adminFeatures returns the features of the store that holds the administered resources.
func (r *Runtime) adminFeatures() storeext.Features {
	if r.options.AdminStore != nil {
		return storeext.Resolve(r.options.AdminStore)
	}
	return r.features
}

// manageData sets up quotas, retention, export and erasure.
func (r *Runtime) manageData(mcp MCP) error {
	sessionKey, err := sessionkey.New(r.features, r.options.SecretKeys)
	if err != nil {
		return err
	}
	r.data = &lifecycle.Manager{
		Store:      r.store,
		Features:   r.features,
		Tokens:     mcp.TokenStore,
		Registry:   r.admin.Registry,
		Authors:    r.admin.Authors,
		Planes:     r.planes,
		SessionKey: sessionKey,
		Launchers:  stdio.Normalize(r.options.Launchers, "."),
		Logger:     r.options.Logger,
		Disconnect: func(ctx context.Context, scope Scope) (err error) {
			if r.pool != nil {
				_, err = r.Disconnect(ctx, scope, "")
			}
			return err
		},
	}
	r.data.Quotas = quota.New(r.data.Counters(r.adminFeatures()), r.options.Logger)
	r.admin.Quotas = r.data.Quotas
	r.features.Notes.Quotas = r.data.Quotas
	return cmp.Or(r.SetQuotas(r.options.Quotas), r.SetRetention(r.options.Retention))
}

// SetQuotas replaces [Options.Quotas]. A limit below what a tenant has stored rejects new work and deletes nothing.
func (r *Runtime) SetQuotas(quotas map[string]journal.Quotas) error { return r.data.SetQuotas(quotas) }

// Retention returns the current value of [Options.Retention].
func (r *Runtime) Retention() journal.Retention { return r.data.Retention() }

// SetRetention replaces [Options.Retention], also for a sweep in progress.
func (r *Runtime) SetRetention(retention journal.Retention) error {
	return r.data.SetRetention(retention)
}

// Sweep deletes the Runs whose retention period has passed, in paced batches, and returns their
// number. [Runtime.Serve] sweeps periodically, so only programs that do not serve need to call it.
func (r *Runtime) Sweep(ctx context.Context) (int, error) { return r.data.Sweep(ctx) }

// applyStored updates the policy after stored tenants have changed. It implements [registry.ApplyTenants].
func (r *Runtime) applyStored(changed []journal.Resource, reset bool) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	old := r.planes.Policy()
	next := registry.UpdatePolicy(old, changed, reset, r.options.Logger)
	if !maps.EqualFunc(old.DenyHosts(), next.DenyHosts(), slices.Equal) {
		if err := r.egress.SetTenants(tenantPolicies(next)); err != nil {
			return err
		}
	}
	r.planes.Swap(next)
	r.recheckConnections()
	return nil
}

func (r *Runtime) recheckConnections() {
	if r.pool != nil {
		r.system.Root.Send(r.pool, pool.Recheck{Admit: r.admitConnection})
	}
}

func tenantPolicies(compiled *policy.Policy) map[string]egress.Policy {
	policies := map[string]egress.Policy{}
	for name, hosts := range compiled.DenyHosts() {
		policies[name] = egress.Policy{DenyHosts: hosts}
	}
	return policies
}

// SetTenants replaces [Options.Tenants], from the next request on. Connections
// that the new policies forbid are closed once their calls in flight have finished. Each
// widening of access is logged as a warning. If a URL or pattern is invalid, SetTenants
// fails and changes nothing.
func (r *Runtime) SetTenants(tenants map[string]Tenant) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	return r.replacePolicy(tenants, r.approvals.Load().Source(), r.egressPolicy)
}

// Reload is like [Runtime.SetTenants], but also replaces the approval rules and the
// process's egress policy.
func (r *Runtime) Reload(tenants map[string]Tenant, approvals approval.Rules, out egress.Policy) error {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	return r.replacePolicy(tenants, approvals, out)
}

// replacePolicy applies all settings or none. The caller holds r.reloading.
func (r *Runtime) replacePolicy(tenants map[string]Tenant, approvals approval.Rules, out egress.Policy) error {
	compiled, err := compilePolicy(tenants)
	if err != nil {
		return err
	}
	settings, err := gate.Compile(approvals)
	if err := cmp.Or(err, r.data.CheckStore(compiled, r.Retention())); err != nil {
		return err
	}
	if err := r.checkStoreEnforces(compiled, settings); err != nil {
		return err
	}
	compiled = compiled.WithStored(r.planes.Policy())
	if err := r.egress.SetPolicies(out, tenantPolicies(compiled)); err != nil {
		return err
	}
	oldPolicy := r.planes.Swap(compiled)
	oldApprovals := r.approvals.Swap(settings)
	oldEgress := r.egressPolicy
	r.egressPolicy = out
	r.recheckConnections()
	const widened = "reload widens access"
	for _, widening := range policy.Widenings(oldPolicy, compiled) {
		r.options.Logger.Warn(widened, zap.String("tenant", widening.Tenant), zap.String("change", widening.Change))
	}
	for _, change := range append(registry.ApprovalWidenings(oldApprovals.Source(), approvals), registry.EgressWidenings(oldEgress, out)...) {
		r.options.Logger.Warn(widened, zap.String("change", change))
	}
	return nil
}

// gate returns the current rules for a tenant's calls.
func (r *Runtime) gate(tenant string) gate.Rules {
	return r.planes.Policy().Gate(r.approvals.Load(), tenant)
}

// admitConnection checks an open connection against the tenant's policy and its egress.
func (r *Runtime) admitConnection(key messages.PoolKey, target *messages.Target) error {
	if key.Transport() == messages.TransportStdio {
		return r.targets.AdmitLauncher(policy.UseOfTarget(key, target))
	}
	if err := r.planes.AdmitTarget(key, target); err != nil {
		return err
	}
	return r.egress.Judge(key.Scope().Tenant, key.URL())
}
