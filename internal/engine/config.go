package engine

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/engine/testhook"
	"github.com/psych-systems/psych-go/internal/mcp/inprocess"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/journal"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// Config holds the settings of an [Engine]. psych.Options documents the fields.
type Config struct {
	Model     Model
	MCP       *MCP
	Tools     []HostTool
	Store     journal.Store
	Approvals approval.Rules
	Egress    egress.Policy
	Logger    *zap.Logger
	Audit     io.Writer

	Models    map[string]Model
	Prices    map[string]model.Prices
	Sandbox   sandbox.Sandbox
	Launchers map[string]launcher.Config

	Tenants          map[string]policy.Tenant
	Policy           approval.Policy
	Pins             *pins.Set
	Patience         time.Duration
	TrustAnnotations bool
	ScheduleExpiry   time.Duration

	Proxy      *egress.Proxy
	RootCAs    *x509.CertPool
	ConsoleURL string

	Retention  journal.Retention
	Quotas     map[string]journal.Quotas
	AdminStore journal.Store
	SecretKeys []secret.Text

	MaxRuns, MaxRunsPerTenant int
	MemoryBytes               int64
	Lease                     time.Duration
	DrainTime                 time.Duration
	// Cluster is nil in a standalone process. The engine fills in its Logger, KeyFingerprint and ReloadFailed.
	Cluster *cluster.Options
	Join    cluster.Join

	OnSupervision func(supervision.Event)
	TraceParent   func(runID, callID string) string
	Faults        *faults.Plan

	// OnlyInspects is set by a command that starts no Runs, such as "runtime tools". Its memory store is not the store of the
	// deployment's Runs, so the runtime does not report that this store cannot enforce a tenant's policy.
	OnlyInspects bool
	// ContentKeys, if set, returns the content keys with which the process would start now, which may be an empty list but not nil.
	// Otherwise those are the keys with which the store was opened.
	ContentKeys func() ([]secret.Text, error)
	// AtTerminal is as in run.Deps.
	AtTerminal bool
	// FromFile is as in egress.Options.
	FromFile bool

	Hooks testhook.Settings
}

// MCP holds the settings of connections to MCP servers. psych.MCP documents the fields.
type MCP struct {
	Secrets                                 secret.Resolver
	HostServers                             map[string]inprocess.Server
	Describe                                func(scope messages.Scope, server string) string
	CatalogueTTL                            time.Duration
	BudgetChars                             int
	MaxResponseBytes                        int64
	MaxConnections, MaxConnectionsPerTenant int
	MaxProcesses                            int
	IdleClose                               time.Duration
	ConnectTimeout                          time.Duration
	CallTimeout                             time.Duration
	TokenStore                              tokenstore.Store
	Redirect                                grant.AuthorizationRedirect
	Elicitation                             bool
	AuthorizationOverrides                  map[string]grant.Override
	IdentityIssuer                          string
}

// Model connects to a model endpoint; see psych.Model.
type Model = func(out *egress.Egress, logger *zap.Logger) (model.Port, error)

const (
	defaultCatalogueTTL     = 5 * time.Minute
	defaultBudgetChars      = 20_000
	defaultMaxResponseBytes = 16 << 20
	defaultMaxConnections   = 10_000
	defaultIdleClose        = 10 * time.Minute
	defaultConnectTimeout   = 30 * time.Second
	defaultPatience         = 24 * time.Hour
	defaultLease            = 10 * time.Second
	defaultMaxRuns          = 4000
	minLease                = time.Second
)

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, zap.NewNop())
	if c.Store == nil {
		c.Store = journalmemory.New(0)
	}
	if c.Sandbox == nil {
		c.Sandbox = noSandbox{}
	}
	if c.MemoryBytes <= 0 {
		c.MemoryBytes = membudget.DefaultBudget()
	}
	c.Patience = cmp.Or(c.Patience, defaultPatience)
	c.MaxRuns = cmp.Or(c.MaxRuns, defaultMaxRuns)
	c.MaxRunsPerTenant = cmp.Or(c.MaxRunsPerTenant, max(1, c.MaxRuns/2))
	c.Lease = max(cmp.Or(c.Lease, defaultLease), minLease)
	if c.Policy != nil {
		c.Policy = loggedPolicy{policy: c.Policy, logger: c.Logger}
	}
	c.Store = c.Faults.Journal(c.Store)
	if c.MCP != nil {
		mcp := c.MCP.withDefaults()
		mcp.TokenStore = c.Faults.Tokens(mcp.TokenStore)
		mcp.Secrets = c.Faults.Secrets(mcp.Secrets)
		c.MCP = &mcp
	}
	return c
}

func (m MCP) withDefaults() MCP {
	if m.Secrets == nil {
		m.Secrets = noSecrets{}
	}
	if m.TokenStore == nil {
		m.TokenStore = tokenmemory.New()
	}
	if m.Describe == nil {
		m.Describe = func(messages.Scope, string) string { return "" }
	}
	m.CatalogueTTL = cmp.Or(m.CatalogueTTL, defaultCatalogueTTL)
	m.BudgetChars = cmp.Or(m.BudgetChars, defaultBudgetChars)
	m.MaxResponseBytes = cmp.Or(m.MaxResponseBytes, defaultMaxResponseBytes)
	m.MaxConnections = cmp.Or(m.MaxConnections, defaultMaxConnections)
	m.IdleClose = cmp.Or(m.IdleClose, defaultIdleClose)
	m.ConnectTimeout = cmp.Or(m.ConnectTimeout, defaultConnectTimeout)
	return m
}

// noSecrets is the resolver of a runtime without MCP.Secrets.
type noSecrets struct{}

func (noSecrets) Resolve(_ context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	return secret.Credential{}, failure.New(failure.KindCredentialNotFound,
		fmt.Sprintf("no credential named %s is known for %s", secretname.Quote(name), scope), nil)
}

// noSandbox rejects all programs. It is the default of Options.Sandbox.
type noSandbox struct{}

var errNoSandbox = failure.New(failure.KindAccessDenied, "cannot run programs: no sandbox is configured", nil)

// Usable implements [sandbox.Sandbox].
func (noSandbox) Usable(context.Context) error { return errNoSandbox }

// Run implements [sandbox.Sandbox].
func (noSandbox) Run(context.Context, sandbox.Program, func(sandbox.Call)) (sandbox.Result, error) {
	return sandbox.Result{}, errNoSandbox
}
