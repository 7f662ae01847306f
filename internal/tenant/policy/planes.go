package policy

import (
	"slices"
	"sync/atomic"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/narrow"
)

// Planes checks requests against the current policy. It is safe for concurrent use.
type Planes struct {
	// CheckErasure, if set before the first use, fails while a Scope is being erased.
	CheckErasure func(messages.Scope) error
	// HostServers, if set before the first use, names the MCP servers that run in this process.
	HostServers []string
	// Approvals, if set before the first use, returns the current rules that apply to all tenants.
	Approvals func() *gate.Settings

	describe func(scope messages.Scope, alias string) string
	current  atomic.Pointer[Policy]
}

// NewPlanes returns Planes with an initial policy. If the describe function returns a non-empty description of
// a server, that replaces the description in the policy.
func NewPlanes(initial *Policy, describe func(scope messages.Scope, alias string) string) *Planes {
	p := &Planes{describe: describe}
	p.current.Store(initial)
	return p
}

// Policy returns the current policy.
func (p *Planes) Policy() *Policy { return p.current.Load() }

// Swap replaces the policy and returns the previous one.
func (p *Planes) Swap(next *Policy) *Policy { return p.current.Swap(next) }

// Grant implements [run.Planes].
func (p *Planes) Grant(tenant, alias string) narrow.Grant {
	return p.current.Load().Tools(tenant, alias)
}

// Describe implements [run.Planes].
func (p *Planes) Describe(scope messages.Scope, alias string) string {
	if line := p.describe(scope, alias); line != "" {
		return line
	}
	return p.current.Load().Description(scope.Tenant, alias)
}

// Admit checks a use of an MCP server against the current policy.
func (p *Planes) Admit(use Use) error {
	use.isHostServer = p.IsHostServer(use.URL)
	return p.current.Load().Check(use)
}

// IsHostServer reports whether an address is that of an MCP server in this process.
func (p *Planes) IsHostServer(address string) bool {
	name, ok := messages.LauncherOf(address)
	return ok && slices.Contains(p.HostServers, name)
}

// AdmitTarget checks a message to a connection against the current policy. A Scope that is being
// erased gets no connection, because that would recreate its grants and directories.
func (p *Planes) AdmitTarget(key messages.PoolKey, target *messages.Target) error {
	if p.CheckErasure != nil {
		if err := p.CheckErasure(key.Scope()); err != nil {
			return err
		}
	}
	if err := p.Admit(UseOfTarget(key, target)); err != nil {
		return err
	}
	// The URL has been removed from identity_urls since the target was derived. Only the sender knows whether its Spec
	// is exempt, so it must derive the target again.
	if target.GetIdentityListed() && !p.current.Load().ListsIdentityURL(key.Scope().Tenant, key.URL()) {
		return messages.ErrStaleKey
	}
	return nil
}

// AdmitSpec checks that a tenant may use the named Spec.
func (p *Planes) AdmitSpec(tenant, name string) error {
	return p.current.Load().CheckSpec(tenant, name)
}

// AdmitModel checks that a tenant may use a model endpoint ("" for the default one) and
// returns the name of the tenant's own key for it, or "".
func (p *Planes) AdmitModel(tenant, endpoint string) (credential string, err error) {
	return p.current.Load().CheckModel(tenant, endpoint)
}

// MaxProcesses returns how many stdio servers a tenant may run.
func (p *Planes) MaxProcesses(tenant string) int { return p.current.Load().MaxProcesses(tenant) }

// Budget returns a tenant's budget.
func (p *Planes) Budget(tenant string) model.Budget { return p.current.Load().Budget(tenant) }

// Webhooks returns a tenant's webhooks, by name.
func (p *Planes) Webhooks(tenant string) map[string]journal.Webhook {
	return p.current.Load().Webhooks(tenant)
}
