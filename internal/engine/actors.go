package engine

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/psych-systems/psych-go/actors/pool"
	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/engine/scheduler"
	"github.com/psych-systems/psych-go/internal/engine/targets"
	"github.com/psych-systems/psych-go/internal/runs/runtimestore"
	"github.com/psych-systems/psych-go/messages"
)

// spawn starts the top-level actors.
func (e *Engine) spawn() {
	var servers run.Targets = e.Targets
	var hostTools run.Hosts = e.hosts
	if e.hooks.Simulate != nil {
		simulated := e.hooks.Simulate(e.hosts, e.hosts.names())
		e.pool = e.system.Root.Spawn(actor.PropsFromFunc(simulated.Receive))
		servers = simulated
		hostTools = simulated
		e.front = e.pool
	} else if e.config.MCP != nil {
		var opened, ended func(messages.PoolKey)
		if e.cluster != nil {
			opened = e.cluster.MarkConnection
			ended = e.cluster.UnmarkConnection
		}
		settings := targets.ConnectionOptions{
			CatalogueTTL:   e.mcp.CatalogueTTL,
			ConnectTimeout: e.mcp.ConnectTimeout,
			IdleClose:      e.mcp.IdleClose,
			OnSupervision:  e.config.OnSupervision,
			Middleware:     e.hooks.Middleware,
			Faults:         e.config.Faults,
		}
		e.pool = e.system.Root.Spawn(pool.Props(pool.Deps{
			Connection:     func(key messages.PoolKey) *actor.Props { return e.Targets.Connection(key, settings) },
			Opened:         opened,
			Ended:          ended,
			Admit:          e.Planes.AdmitTarget,
			CatchUp:        e.Registry.Sync, // needs no rate limit, because the pool makes one call at a time
			MaxConnections: e.mcp.MaxConnections,
			MaxPerTenant:   e.mcp.MaxConnectionsPerTenant,
			Logger:         e.Logger,
			Observe:        e.config.OnSupervision,
			Middleware:     e.hooks.Pool,
			Delivery:       e.config.Faults.Delivery("pool"),
		}))
		e.front = e.pool
	}
	if e.cluster != nil {
		e.front = e.cluster.Spawn(e.pool, e.MemoryBudget, e.config.OnSupervision, e.hooks.Middleware)
	}
	var leaseUntil func() time.Time
	if e.lease != nil {
		leaseUntil = e.lease.Until
	}
	var beforeAppend runtimestore.Hook
	if e.durable == nil { // otherwise that wrapper calls it
		beforeAppend = e.unknownOutcomes().BeforeAppend
	}
	e.runs = e.system.Root.Spawn(run.SupervisorProps(run.Deps{
		MemoryBudget:         e.MemoryBudget,
		Budgets:              e.Budgets,
		AdmitWarning:         e.Warnings.Admit,
		Webhooks:             e.Planes.Webhooks,
		Model:                e.Model,
		Store:                runtimestore.WithoutClaims(e.Store),
		Pool:                 e.front,
		Targets:              servers,
		Hosts:                hostTools,
		Sandbox:              e.config.Sandbox,
		IsSandboxed:          e.isSandboxed,
		Planes:               e.Planes,
		Owner:                e.owner,
		Lease:                e.config.Lease,
		LeaseUntil:           leaseUntil,
		Gate:                 e.Gate,
		Notes:                e.Features.Notes,
		BeforeAppend:         beforeAppend,
		MemoryFiles:          e.Features.MemoryFiles,
		CheckMemoryQuota:     e.CheckMemoryQuota,
		CheckFileQuota:       e.Quotas.CheckFiles,
		Skills:               e.Features.Skills.Store,
		Children:             children{e},
		Searcher:             e.Features.Searcher,
		Policy:               e.config.Policy,
		Patience:             e.config.Patience,
		BudgetChars:          e.mcp.BudgetChars,
		TrustAnnotations:     e.config.TrustAnnotations,
		PartialToolLists:     e.hooks.Simulate != nil,
		AtTerminal:           e.config.AtTerminal,
		CallTimeout:          e.mcp.CallTimeout,
		ConnectTimeout:       e.mcp.ConnectTimeout,
		TraceParent:          e.config.TraceParent,
		Clock:                e.Clock,
		Logger:               e.Logger,
		MiddlewareFor:        e.hooks.OfRuns(e.config.Faults),
		SupervisorMiddleware: e.hooks.Runs,
		Observe:              e.config.OnSupervision,
	}))
	e.Scheduler = e.newScheduler()
	e.Commits.Start(e.Scheduler)
	if e.cluster != nil {
		e.cluster.SpawnRelay(e.Hub, e.Scheduler, e.config.OnSupervision)
	}
}

func (e *Engine) newScheduler() *scheduler.Scheduler {
	deps := scheduler.Deps{
		Root:             e.system.Root,
		Runs:             e.runs,
		Store:            runtimestore.WithoutClaims(e.Store),
		OwnedLister:      e.Features.OwnedLister,
		Owner:            e.owner,
		Lease:            e.lease,
		MinCheckInterval: e.hooks.MinCheckInterval,
		MemoryBudget:     e.MemoryBudget,
		Changed:          e.Hub.Changed,
		MaxRuns:          e.config.MaxRuns,
		MaxRunsPerTenant: e.config.MaxRunsPerTenant,
		Refusal:          e.refusal,
		Capabilities:     e.capabilities,
		Gate:             e.Gate,
		Refresh:          e.Registry.Sync,
		NewHandle:        e.newUnrequestedHandle,
		Logger:           e.Logger,
		Observe:          e.config.OnSupervision,
		Middleware:       e.hooks.Scheduler,
	}
	if c := e.cluster; c != nil {
		deps.Placement = scheduler.Placement{Prefers: c.OwnsRun, Mark: c.MarkRun, Unmark: c.UnmarkRun}
	}
	return scheduler.New(deps)
}

// isSandboxed reports whether the launcher that a Spec names is a sandboxed process, and not a host server. Only an
// evaluation can use a name that is not defined, and it assumes the default.
func (e *Engine) isSandboxed(name string) bool {
	isHostServer := e.mcp.HostServers[name] != nil
	return !isHostServer && e.config.Launchers[name].Sandboxed()
}
