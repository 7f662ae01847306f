package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/engine/scheduler"
	"github.com/psych-systems/psych-go/internal/engine/schedules"
	"github.com/psych-systems/psych-go/internal/engine/targets"
	"github.com/psych-systems/psych-go/internal/llm/modelrouter"
	"github.com/psych-systems/psych-go/internal/llm/ratelimit"
	"github.com/psych-systems/psych-go/internal/mcp/identitytoken"
	"github.com/psych-systems/psych-go/internal/mcp/sessionkey"
	"github.com/psych-systems/psych-go/internal/mcp/sessionstore"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/runs/failover"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/runs/runtimestore"
	"github.com/psych-systems/psych-go/internal/storage/processes"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/lifecycle"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/tenant/relabel"
	"github.com/psych-systems/psych-go/internal/turn/budget"
	"github.com/psych-systems/psych-go/internal/turn/callcheck"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// configure checks and compiles the settings. Its last step creates the egress, so a failure leaves nothing to close.
func (e *Engine) configure() (err error) {
	if e.hosts, err = newHosts(e.config.Tools, e.Logger); err != nil {
		return err
	}
	approvals, err := gate.Compile(e.config.Approvals)
	if err != nil {
		return err
	}
	e.approvals.Store(approvals)
	if err := e.wrapStore(); err != nil {
		return err
	}
	if !e.config.OnlyInspects {
		if err := processes.CheckAtStart(e.config.Store, e.Logger); err != nil {
			return runstore.Failure(err)
		}
	}
	if e.mcp.Elicitation && !e.Store.Durable() {
		return failure.New(failure.KindInvalidArguments,
			"MCP.Elicitation needs a durable store; set Options.Store", nil)
	}
	if err := checkHostServers(e.mcp.HostServers, e.config.Launchers); err != nil {
		return err
	}
	if err := e.checkMounts(e.mcp.Secrets); err != nil {
		return err
	}
	compiled, err := policy.New(e.config.Tenants)
	if err != nil {
		return err
	}
	if err := e.checkStoreEnforces(compiled, approvals); err != nil {
		return err
	}
	e.Planes = policy.NewPlanes(compiled, e.mcp.Describe)
	e.Planes.HostServers = slices.Collect(maps.Keys(e.mcp.HostServers))
	e.Budgets = &budget.Enforcer{
		Ledger: e.Features.Ledger,
		Owner:  e.owner,
		Budget: e.Planes.Budget,
		Now:    e.Clock,
		Logger: e.Logger,
	}
	if err := e.Budgets.SetPrices(e.config.Prices); err != nil {
		return err
	}
	e.Egress, err = egress.New(egress.Options{
		Policy:           e.config.Egress,
		Proxy:            e.config.Proxy,
		Tenants:          tenantPolicies(compiled),
		MaxResponseBytes: e.mcp.MaxResponseBytes,
		RootCAs:          e.config.RootCAs,
		Logger:           e.Logger,
		Around:           e.config.Faults.Transport,
		Dial:             e.hooks.Dial,
		FromFile:         e.config.FromFile,
	})
	return err
}

// wrapStore sets Store to the configured store, inside the wrappers that report its errors and pass on hints.
func (e *Engine) wrapStore() (err error) {
	e.Store = &runtimestore.Reporting{Store: e.config.Store, To: e.Warnings}
	if !e.Store.Durable() {
		return nil
	}
	guarding := failover.Options{Audit: e.Features.Admin, Owner: e.owner, Logger: e.Logger, OnChange: e.keyWatch.request}
	if e.durable, err = runtimestore.New(e.Store, e.wake, e.unknownOutcomes().BeforeAppend, guarding); err != nil {
		return err
	}
	e.durable.Memory = e.MemoryBudget
	e.Store = e.durable
	e.Commits = e.durable.Guard
	return nil
}

// assemble builds the parts that admission and the actors use, and acquires the lease on a durable store.
func (e *Engine) assemble() (err error) {
	e.Features.Deleter = runstore.DroppingFrom(historycache.Cache{Budget: e.MemoryBudget}, e.Features.Deleter)
	if err := e.loadAdmin(); err != nil {
		return err
	}
	if err := e.manageData(); err != nil {
		return err
	}
	if e.models, err = e.connectModels(); err != nil {
		return err
	}
	e.Model = e.config.Faults.Model(modelrouter.New(e.models, e.Planes.AdmitModel, e.Secrets))
	e.Budgets.RateLimits = &ratelimit.Queues{
		Policy:        e.Planes.AdmitModel,
		Secrets:       e.Secrets,
		Runs:          e.config.MaxRuns,
		RunsPerTenant: e.config.MaxRunsPerTenant,
		Logger:        e.Logger,
	}
	if e.Targets, err = e.newTargets(); err != nil {
		return err
	}
	e.capabilities = e.newCapabilities()
	if e.Store.Durable() {
		e.lease, err = scheduler.Acquire(e.Store, e.owner, e.config.Lease, e.Logger)
	}
	return err
}

// loadAdmin loads the stored policies. It must run early, so that nothing acts on the configured policies
// without the stored ones.
func (e *Engine) loadAdmin() (err error) {
	e.adminHost = registry.Host{
		Planes:    e.Planes,
		Register:  func(version spec.Version) error { return e.Admission.CheckCanExecute(version) },
		HasPrice:  e.Budgets.HasPrice,
		Config:    config.Config{Models: map[string]config.Model{}, Launchers: e.config.Launchers},
		Approvals: func() approval.Rules { return e.approvals.Load().Source() },
	}
	for name := range e.config.Models {
		e.adminHost.Config.Models[name] = config.Model{}
	}
	if e.Registry, err = registry.Load(context.Background(), e.adminFeatures(), e.applyStored, e.Logger); err != nil {
		return err
	}
	e.adminHost.Registry = e.Registry
	e.Registry.OnErasure = e.dropCached
	e.Planes.CheckErasure = e.Registry.CheckErasure
	e.Planes.Approvals = e.approvals.Load
	e.Sources = &schedules.Sources{
		Sync:          e.Registry.Sync,
		StoredToken:   e.adminHost.TokenCaller,
		PublishedSpec: e.PublishedSpec,
		PermitsSpec:   e.PermitsSpec,
		Expiry:        e.config.ScheduleExpiry,
	}
	e.adminHost.Authors = registry.Authors{Registry: e.Registry, Files: e.Sources, Memory: e.MemoryBudget}
	e.adminHost.Secrets, err = registry.NewSecrets(e.Registry, e.Planes, e.mcp.Secrets, e.config.SecretKeys)
	e.Secrets = e.adminHost.Secrets
	return err
}

// adminFeatures returns the features of the store that holds the administered resources.
func (e *Engine) adminFeatures() storeext.Features {
	if e.config.AdminStore != nil {
		return storeext.Resolve(e.config.AdminStore)
	}
	return e.Features
}

// manageData sets up quotas, retention, export and erasure.
func (e *Engine) manageData() error {
	sessionKey, err := sessionkey.New(e.Features, e.config.SecretKeys)
	if err != nil {
		return err
	}
	e.Data = &lifecycle.Manager{
		Store:      e.Store,
		Features:   e.Features,
		Tokens:     e.mcp.TokenStore,
		Registry:   e.Registry,
		Authors:    e.adminHost.Authors,
		Planes:     e.Planes,
		SessionKey: sessionKey,
		Launchers:  stdio.Normalize(e.config.Launchers, "."),
		Logger:     e.Logger,
		Disconnect: func(ctx context.Context, scope messages.Scope) (err error) {
			if e.pool != nil {
				_, err = e.Disconnect(ctx, scope, "")
			}
			return err
		},
	}
	e.Quotas = quota.New(e.Data.Counters(e.adminFeatures()), e.Logger)
	e.Data.Quotas = e.Quotas
	e.adminHost.Quotas = e.Quotas
	e.Features.Notes.Quotas = e.Quotas
	return cmp.Or(e.Data.SetQuotas(e.config.Quotas), e.Data.SetRetention(e.config.Retention))
}

// connectModels returns the port of each model endpoint by name. The default endpoint has the empty name.
func (e *Engine) connectModels() (map[string]model.Port, error) {
	ports := map[string]model.Port{}
	var err error
	if e.config.Model != nil {
		if ports[""], err = e.config.Model(e.Egress, e.Logger); err != nil {
			return nil, err
		}
	}
	for name, connect := range e.config.Models {
		switch {
		case modelrouter.Canonical(name) == "":
			return nil, failure.New(failure.KindSpecInvalid, fmt.Sprintf("model endpoint name %q is reserved for Options.Model", name), nil)
		case connect == nil:
			return nil, failure.New(failure.KindSpecInvalid, fmt.Sprintf("model endpoint %q is nil", name), nil)
		}
		if ports[name], err = connect(e.Egress, e.Logger); err != nil {
			return nil, failure.New(failure.KindOf(err), fmt.Sprintf("model endpoint %q: %v", name, err), err)
		}
	}
	return ports, nil
}

func (e *Engine) newTargets() (*targets.Targets, error) {
	return targets.New(targets.Options{
		Secrets:         e.adminHost.Secrets,
		Registry:        e.Registry,
		Authors:         e.adminHost.Authors,
		Published:       e.Sources.Published,
		FileSpecs:       e.Sources.FileSpecs,
		Journal:         e.Store,
		Planes:          e.Planes,
		Egress:          e.Egress,
		Logger:          e.Logger,
		Memory:          e.MemoryBudget,
		ExchangeTimeout: e.hooks.ExchangeTimeout,
		Elicitation:     e.mcp.Elicitation,
		NewFence:        e.newFence,
		Identity:        identitytoken.New(e.mcp.IdentityIssuer, e.config.SecretKeys),
		Quotas:          e.Quotas,
		MaxProcesses:    e.mcp.MaxProcesses,
		InCluster:       e.config.Cluster != nil,
		StartProcess:    e.hooks.StartProcess,
		TokenStore:      e.mcp.TokenStore,
		Redirect:        e.mcp.Redirect,
		Overrides:       e.mcp.AuthorizationOverrides,
		Launchers:       e.config.Launchers,
		HostServers:     e.mcp.HostServers,
		Pins:            e.config.Pins,
		Warnings:        e.Warnings,
		Classes:         relabel.New(e.adminFeatures(), e.keepsData, e.Logger),
		Conversations: sessionstore.Conversations{
			Journal:      e.Store,
			Features:     e.Features,
			Clock:        e.Clock,
			CheckErasure: e.Registry.CheckErasure,
		},
	})
}

// newCapabilities describes which Specs the runtime can execute with its options and its store.
func (e *Engine) newCapabilities() *scheduler.Capabilities {
	simulated := e.hooks.Simulate != nil
	provided := scheduler.Provided{
		MCP:         e.config.MCP != nil || simulated,
		HostTools:   e.hosts.names(),
		AnyHostTool: simulated,
		MemoryStore: e.Features.Has.Memory,
		Searcher:    e.Features.Has.Searcher,
		Policy:      e.config.Policy != nil,
	}
	if !simulated {
		provided.IdentityErr = e.Targets.Identity.Err()
	}
	return scheduler.NewCapabilities(provided)
}

// unknownOutcomes returns what passes a Run's unknown outcomes on to other conversations and to gateway clients.
func (e *Engine) unknownOutcomes() callcheck.Outcomes {
	inUse := func() bool {
		return e.config.Policy != nil || gate.Rules{Process: e.approvals.Load()}.UsesUnknown() || e.Planes.Policy().MayReadUnknown()
	}
	return callcheck.Outcomes{Store: e.config.Store, Notes: e.Features.Notes, ReadsClientLists: inUse}
}

func (e *Engine) newAdmitter() *admission.Admitter {
	return &admission.Admitter{
		Store:           e.Store,
		Features:        e.Features,
		Registry:        e.Registry,
		Planes:          e.Planes,
		Secrets:         e.Secrets,
		Quotas:          e.Quotas,
		MemoryBudget:    e.MemoryBudget,
		Scheduler:       e.Scheduler,
		Owner:           e.owner,
		Capabilities:    e.capabilities,
		Gate:            e.Gate,
		CheckAgentNames: e.Targets.CheckAgentNames,
		Models:          e.models,
		HistoryLimit:    e.MemoryBudget.HistoryLimit(),
		Histories:       historycache.Cache{Budget: e.MemoryBudget},
		Policy:          e.Policy,
		Clock:           e.Clock,
	}
}

func (e *Engine) newConversations() *conversation.Service {
	return &conversation.Service{
		Admission:    e.Admission,
		Store:        e.Store,
		Features:     e.Features,
		MemoryBudget: e.MemoryBudget,
		Scheduler:    e.Scheduler,
		Gate:         e.Gate,
		Clock:        e.Clock,
	}
}

func (e *Engine) newSchedules() *schedules.Service {
	var audit runstore.AuditWriter
	if store, err := e.adminHost.Store(); err == nil {
		audit = runstore.AuditTo(store)
	}
	return &schedules.Service{
		Store:        e.Store,
		Schedules:    e.Features.Schedules,
		ListAll:      e.Features.Internal.AllSchedules,
		Admitter:     e.Admission,
		Refusal:      e.refusal,
		Webhooks:     e.Planes.Webhooks,
		Audit:        audit,
		ErasedAt:     e.adminHost.ErasedAt,
		PollInterval: 500 * time.Millisecond,
		Logger:       e.Logger,
		Warnings:     e.Warnings,
		Sources:      e.Sources,
		CheckQuota: func(ctx context.Context, scope messages.Scope) error {
			return cmp.Or(e.Quotas.CheckNow(ctx, inventory.ScheduleQuota, scope.Tenant),
				e.Quotas.CheckNow(ctx, inventory.PrincipalScheduleQuota, inventory.Owner(scope.Tenant, scope.Principal)))
		},
	}
}
