package run

import (
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/spec"
)

func (r *run) toolCache() offer.Cache {
	return offer.Cache{Budget: r.deps.MemoryBudget, Scope: membudget.Scope(r.drive.Scope), Version: r.drive.Version.Hash()}
}

// aliases joins the names of servers for use in a cache key. The key needs them because a Run for a [Client]
// uses only a subset of the Spec's servers.
func aliases(servers []spec.Server) string {
	var joined []byte
	for i := range servers {
		joined = append(append(joined, servers[i].Name...), ' ')
	}
	return string(joined)
}

// offerKey returns the key under which the Run's tool set is cached. Runs of one Version can have different tool sets:
// a [Client] is not offered the tools that only a model gets, such as sub-agents and ask_user, and a Run may have
// memory turned off. The key distinguishes these cases.
func (r *run) offerKey() string {
	m := r.machine
	if len(m.rules.hosts) == len(m.spec.Tools) {
		return aliases(m.spec.MCPServers)
	}
	// The Run has a model and gets built-in tools or sub-agents. Which file tools it gets depends on its memory, which
	// can be turned off for a single Run; see journal.MemoryOff.
	if m.spec.Memory != nil {
		return "*memory"
	}
	return "*"
}

// loadOffer gives the machine the tool set that an earlier Run cached. [offer.Resolve] reuses it if it is
// still current.
func (r *run) loadOffer() {
	if len(r.machine.rules.clientTools) == 0 {
		r.machine.turn.startFrom(r.toolCache().Offer(r.offerKey()))
	}
}

// storeOffer caches the tool set that the machine has just resolved, if any, for other Runs of the same Scope and
// Version.
func (r *run) storeOffer() {
	if resolved, ok := r.machine.turn.takeNewOffer(); ok {
		r.toolCache().PutOffer(r.offerKey(), resolved)
	}
}

// startFrom sets the tool set that the Run's first turn tries to reuse.
func (t *turnRunner) startFrom(cached *offer.Offer) { t.offer = cached }

// takeNewOffer returns a newly resolved tool set that other Runs can reuse. It returns each one only once.
func (t *turnRunner) takeNewOffer() (resolved offer.Resolved, ok bool) {
	// Client tools belong to this Run alone, so a tool set that includes them is not cached.
	if t.newOffer == nil || len(t.rules.clientTools) > 0 {
		return resolved, false
	}
	resolved = offer.Resolved{Offer: t.newOffer, HostTools: len(t.rules.hosts), ForModel: t.client == nil}
	for _, server := range t.listings.results {
		resolved.Lists = append(resolved.Lists, server.snapshot)
	}
	t.newOffer = nil
	return resolved, true
}
