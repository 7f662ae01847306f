package scheduler

import (
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// Provided lists the features of this process that a Spec can require, such as MCP servers and host tools.
type Provided struct {
	// MCP is set if the process can call MCP servers.
	MCP bool
	// HostTools names the registered Go tools. AnyHostTool is set if calls are simulated, so that every name works.
	HostTools   []string
	AnyHostTool bool
	// MemoryStore and Searcher are set if the store implements [journal.MemoryStore] and [journal.Searcher],
	// respectively.
	MemoryStore, Searcher bool
	// Policy is set if the process has a Go policy.
	Policy bool
	// IdentityErr says why the process cannot sign identity tokens. It is nil if it can.
	IdentityErr error
}

// Capabilities checks whether a process can execute a Spec. Processes that share a store may be configured differently, so
// the check is made both when a Run is admitted and when it is claimed. It is safe for concurrent use.
type Capabilities struct {
	provided Provided
	// accepted caches the hashes of the Versions that have passed the check.
	accepted *cache.Cache[string, struct{}]
}

// NewCapabilities returns a checker that accepts the Specs which need only the provided features.
func NewCapabilities(provided Provided) *Capabilities {
	const cachedVersions = 4096
	return &Capabilities{provided: provided, accepted: cache.New[string, struct{}](cachedVersions)}
}

// Check fails with [failure.SpecInvalid] if a Version or one of its sub-agents needs something that the process lacks,
// such as a host tool that is not registered.
func (c *Capabilities) Check(version spec.Version) error {
	if _, known := c.accepted.Get(version.Hash()); known {
		return nil
	}
	for _, agent := range version.Tree() {
		if err := c.provided.check(agent.Spec()); err != nil {
			return err
		}
	}
	c.accepted.Put(version.Hash(), struct{}{}, 1)
	return nil
}

// CheckRun is like [Capabilities.Check], for a stored Run of that Version. It also checks what the Run's first record requires.
func (c *Capabilities) CheckRun(run *journal.RunStarted, version spec.Version) error {
	if err := gate.CheckPolicy(run, c.provided.Policy); err != nil {
		return err
	}
	return c.Check(version)
}

func (p Provided) check(definition spec.Spec) error {
	if len(definition.MCPServers) > 0 && !p.MCP {
		return unsupported("Spec %q names MCP servers, but Options.MCP is not set", definition.Name)
	}
	for _, server := range definition.MCPServers {
		if server.Identity && p.IdentityErr != nil {
			return unsupported("Spec %q, server %q: %v", definition.Name, server.Name, p.IdentityErr)
		}
	}
	for _, name := range definition.Tools {
		if !p.AnyHostTool && !slices.Contains(p.HostTools, name) {
			return unsupported("Spec %q names host tool %q, which this program does not have (in Go, Options.Tools)", definition.Name, name)
		}
	}
	if definition.Memory != nil && !p.MemoryStore {
		return unsupported("Spec %q has memory, which needs a store that is a journal.MemoryStore", definition.Name)
	}
	limitsSpending := definition.Limits.MaxTokens > 0 || definition.Limits.MaxCost > 0
	if len(definition.Agents) > 0 && limitsSpending && !p.Searcher {
		return unsupported("Spec %q shares its limits with sub-agents, which needs a store that is a journal.Searcher", definition.Name)
	}
	return nil
}

func unsupported(format string, args ...any) error {
	return failure.New(failure.KindSpecInvalid, fmt.Sprintf(format, args...), nil)
}
