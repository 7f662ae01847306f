package engine

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/plaintokens"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/mcp/inprocess"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
)

// checkCluster validates the options of a cluster node. It must run before withDefaults, which replaces
// missing stores with in-memory ones.
func checkCluster(config Config) error {
	invalid := func(why string) error { return failure.New(failure.KindInvalidArguments, why, nil) }
	switch c := config.Cluster; {
	case c == nil:
		return nil
	case config.Join == nil:
		return invalid("Cluster.Join is required; use Join of package cluster/node")
	case c.Node == "" || c.Listen == "" || c.Leases == nil:
		return invalid("Cluster.Node, Cluster.Listen and Cluster.Leases are required")
	case config.Store == nil || !config.Store.Durable():
		return invalid("a cluster node needs a durable store that all nodes share; set Options.Store")
	case config.MCP == nil || config.MCP.TokenStore == nil:
		return invalid("a cluster node needs a token store that all nodes share; set MCP.TokenStore")
	}
	return nil
}

// checkTokenStore fails if the token store would write users' tokens to a database as plain text. mcp may be nil.
func checkTokenStore(mcp *MCP) error {
	if mcp != nil && isBareSQL(mcp.TokenStore) {
		return failure.New(failure.KindInvalidArguments, "MCP.TokenStore would store users' tokens unencrypted; "+
			"wrap it with tokenstore.Seal(store, key), which also encrypts the tokens that it already has", nil)
	}
	return nil
}

// isBareSQL reports whether store is a SQL store, or one of the runtime's wrappers directly around it.
func isBareSQL(store tokenstore.Store) bool {
	if wrapper, ok := store.(interface{ Unwrap() tokenstore.Store }); ok {
		return isBareSQL(wrapper.Unwrap())
	}
	return plaintokens.IsBare(store)
}

// checkHostServers validates the host servers.
func checkHostServers(servers map[string]inprocess.Server, launchers map[string]launcher.Config) error {
	for name, server := range servers {
		if _, err := messages.CanonicalAddress(messages.LauncherAddress(name)); err != nil {
			return failure.New(failure.KindSpecInvalid, fmt.Sprintf("the host server %q has an invalid name: %v", name, err), err)
		}
		if server == nil {
			return failure.New(failure.KindSpecInvalid, fmt.Sprintf("the host server %q is nil", name), nil)
		}
		if _, taken := launchers[name]; taken {
			return failure.New(failure.KindNameConflict,
				fmt.Sprintf("%q is the name of both a host server and a launcher; rename one of them", name), nil)
		}
	}
	return nil
}

// checkCanServe fails if the options, with their defaults, leave psych.Runtime.Serve no slot for a Run. [New] accepts such
// options, because psych.Runtime.Start never waits for a slot.
func (c Config) checkCanServe() error {
	const format = "Options.%s is %d, so Serve could never start a Run; set a positive limit, or 0 for the default"
	if c.MaxRuns < 0 {
		return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, "MaxRuns", c.MaxRuns), nil)
	}
	if c.MaxRunsPerTenant < 0 {
		return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, "MaxRunsPerTenant", c.MaxRunsPerTenant), nil)
	}
	return nil
}

// checkPatience rejects a value that a program may have meant as "no limit", but with which every wait would expire immediately.
func checkPatience(patience time.Duration) error {
	if patience < 0 {
		return failure.New(failure.KindInvalidArguments, "Options.Patience is negative; set a positive duration, or 0 for 24 hours", nil)
	}
	return nil
}

// checkMounts fails if a launcher's read-only mount would show the SQLite store or a secret's file to every tenant's sandbox.
func (e *Engine) checkMounts(secrets secret.Resolver) error {
	if len(e.config.Launchers) == 0 {
		return nil
	}
	var private []string
	if file, ok := secrets.(*secret.File); ok {
		private = file.Paths()
	}
	store, err := e.Features.Internal.Path(context.Background())
	if err != nil {
		return err
	}
	if store != "" {
		private = append(private, store)
	}
	launchers := stdio.Normalize(e.config.Launchers, ".")
	for _, name := range private {
		if err := stdio.CheckHidden(name, launchers); err != nil {
			return failure.New(failure.KindSpecInvalid, "Options.Launchers: "+err.Error(), err)
		}
	}
	return nil
}

// checkStoreEnforces fails if the settings have a total or a budget per user, and the store cannot keep it.
func (e *Engine) checkStoreEnforces(tenants *policy.Policy, settings *gate.Settings) error {
	hasTotals := gate.Rules{Process: settings}.HasTotals() || tenants.HasTotals()
	switch {
	case e.config.OnlyInspects:
		return nil
	case hasTotals && !e.Features.Has.Totals:
		return storeext.Unsupported("rules with a total")
	case tenants.HasUserBudgets() && !e.Features.Has.UserBudgets:
		return storeext.Unsupported("budgets per user")
	default:
		return nil
	}
}

// logUnsupportedTenants logs each configured tenant that cannot start a Run, because its policy needs something that the
// store lacks, such as the ledger for a budget. That is not an error of [New], because the other tenants work.
func (e *Engine) logUnsupportedTenants() {
	if e.config.OnlyInspects {
		return
	}
	for _, tenant := range slices.Sorted(maps.Keys(e.config.Tenants)) {
		if err := e.Admission.CheckStoreFeatures(tenant); err != nil {
			e.Logger.Warn("every run of this tenant will be rejected; set store (in Go, Options.Store) to SQLite or PostgreSQL",
				zap.String("tenant", tenant), zap.Error(err))
		}
	}
}
