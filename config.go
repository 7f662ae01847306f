package psych

import (
	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/mcp/inprocess"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
)

// config converts the options for the engine, which checks them and applies the defaults.
func (o Options) config() engine.Config {
	tools := make([]engine.HostTool, len(o.Tools))
	for i, tool := range o.Tools {
		tools[i] = tool.registered
	}
	models := make(map[string]engine.Model, len(o.Models))
	for name, connect := range o.Models {
		models[name] = connect
	}
	config := engine.Config{
		Model:            o.Model,
		MCP:              o.MCP.config(),
		Tools:            tools,
		Store:            o.Store,
		Approvals:        o.Approvals,
		Egress:           o.Egress,
		Logger:           o.Logger,
		Audit:            o.Audit,
		Models:           models,
		Prices:           o.Prices,
		Sandbox:          o.Sandbox,
		Launchers:        o.Launchers,
		Tenants:          tenantSettings(o.Tenants),
		Policy:           o.Policy,
		Pins:             o.Pins.set,
		Patience:         o.Patience,
		TrustAnnotations: o.TrustAnnotations,
		ScheduleExpiry:   o.ScheduleExpiry,
		Proxy:            o.Proxy,
		RootCAs:          o.RootCAs,
		ConsoleURL:       o.ConsoleURL,
		Retention:        o.Retention,
		Quotas:           o.Quotas,
		AdminStore:       o.AdminStore,
		SecretKeys:       o.SecretKeys,
		MaxRuns:          o.MaxRuns,
		MaxRunsPerTenant: o.MaxRunsPerTenant,
		MemoryBytes:      o.MemoryBytes,
		Lease:            o.Lease,
		DrainTime:        o.DrainTime,
		OnSupervision:    o.OnSupervision,
		TraceParent:      o.TraceParent,
		Faults:           o.Faults,
		Hooks:            testhook.Get(o),
	}
	if c := o.Cluster; c != nil {
		config.Join = c.Join
		config.Cluster = &cluster.Options{
			Node:      c.Node,
			Listen:    c.Listen,
			Advertise: c.Advertise,
			Control:   c.Control,
			TLS:       c.TLS,
			Leases:    c.Leases,
			Lease:     c.Lease,
		}
	}
	return config
}

func (m *MCP) config() *engine.MCP {
	if m == nil {
		return nil
	}
	servers := make(map[string]inprocess.Server, len(m.HostServers))
	for name, server := range m.HostServers {
		servers[name] = server
	}
	return &engine.MCP{
		Secrets:                 m.Secrets,
		HostServers:             servers,
		Describe:                m.Describe,
		CatalogueTTL:            m.CatalogueTTL,
		BudgetChars:             m.BudgetChars,
		MaxResponseBytes:        m.MaxResponseBytes,
		MaxConnections:          m.MaxConnections,
		MaxConnectionsPerTenant: m.MaxConnectionsPerTenant,
		MaxProcesses:            m.MaxProcesses,
		IdleClose:               m.IdleClose,
		ConnectTimeout:          m.ConnectTimeout,
		CallTimeout:             m.CallTimeout,
		TokenStore:              m.TokenStore,
		Redirect:                m.Redirect,
		Elicitation:             m.Elicitation,
		AuthorizationOverrides:  m.AuthorizationOverrides,
		IdentityIssuer:          m.IdentityIssuer,
	}
}

func tenantSettings(tenants map[string]Tenant) map[string]policy.Tenant {
	settings := make(map[string]policy.Tenant, len(tenants))
	for name, tenant := range tenants {
		settings[name] = policy.Tenant(tenant)
	}
	return settings
}
