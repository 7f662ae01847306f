package run

import (
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/cache"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/offer"
	"github.com/psych-systems/psych-go/spec"
)

// The limits are estimates in bytes. An offer counts with its tool lists, although it shares
// them with the connections for as long as those are open.
const (
	offerCacheLimit  = 512 << 20
	schemaCacheLimit = 128 << 20
	entryOverhead    = 1 << 10
)

// caches holds work that the Runs of one Scope and Version share. Nothing invalidates an
// entry: each use compares it with the current inputs.
type caches struct {
	offers  *cache.Cache[cacheKey, *offer.Offer]
	schemas *cache.Cache[cacheKey, compiledSchema]
}

type cacheKey struct {
	scope   messages.Scope
	version string
	// name is a tool's public name, or the aliases of an offer's servers.
	name string
}

func newCaches() caches {
	return caches{cache.New[cacheKey, *offer.Offer](offerCacheLimit), cache.New[cacheKey, compiledSchema](schemaCacheLimit)}
}

func (r *run) cacheKey(name string) cacheKey {
	return cacheKey{r.drive.Scope, r.drive.Version.Hash(), name}
}

// aliases distinguishes the subsets of a Spec's servers that clients' calls need.
func aliases(servers []spec.Server) string {
	var joined []byte
	for i := range servers {
		joined = append(append(joined, servers[i].Name...), ' ')
	}
	return string(joined)
}

// loadOffer gives the machine an earlier Run's offer, which [offer.Resolve] reuses if it is current.
func (r *run) loadOffer() {
	r.machine.turn.offer, _ = r.caches.offers.Get(r.cacheKey(aliases(r.machine.spec.MCPServers)))
}

// storeOffer caches the machine's new offer, if it has one.
func (r *run) storeOffer() {
	m := r.machine
	if m.turn.newOffer == nil {
		return
	}
	size := entryOverhead*(1+len(m.rules.hosts)) + len(m.turn.newOffer.Lines)
	for _, server := range m.turn.listings {
		size += proto.Size(server.snapshot) + entryOverhead*len(server.snapshot.GetTools())/2
	}
	r.caches.offers.Put(r.cacheKey(aliases(m.spec.MCPServers)), m.turn.newOffer, size)
	m.turn.newOffer = nil
}
