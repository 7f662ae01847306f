package offer

import (
	"bytes"
	"encoding/json"

	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/base/schemacheck"
	"github.com/psych-systems/psych-go/messages"
)

// This file holds the resolved tool sets (offers) and compiled schemas that the Runs of one Scope and Version
// share. Entries are never invalidated. Instead, each use checks the entry against the current inputs.

const (
	// entryOverhead is the estimated size of a small decoded object, such as a tool or a schema.
	entryOverhead = 1 << 10
	// indexedToolBytes is the estimated size of one tool's entry in the search index. The index is kept for as long as
	// the server's tool list.
	indexedToolBytes = 4 << 10
)

// Cache is the part of a memory budget's cache that belongs to one Scope and Version.
type Cache struct {
	Budget *membudget.Budget
	Scope  membudget.Scope
	// Version is the hash of the Version.
	Version string
}

type cacheKey struct {
	version string
	// name is the tool's public name for a schema, and the name of the tool set for an offer.
	name string
}

// Offer returns the tool set that was cached under name, or nil. [Resolve] reuses it if it is still current.
func (c Cache) Offer(name string) *Offer {
	cached, _ := membudget.Cache[cacheKey, *Offer]{Budget: c.Budget}.Get(c.Scope, cacheKey{c.Version, name})
	return cached
}

// Resolved is a tool set, with the facts that determine its size.
type Resolved struct {
	Offer *Offer
	// Lists holds the servers' tool lists. They count towards the size, because the tool set refers to them even after
	// their connections have closed.
	Lists []*messages.Snapshot
	// HostTools is the number of tools that belong to no server.
	HostTools int
	// ForModel means that a model uses the tool set, which then also holds the search index and the encoded definitions.
	ForModel bool
}

// PutOffer caches a tool set under name.
func (c Cache) PutOffer(name string, resolved Resolved) {
	size := entryOverhead*(1+resolved.HostTools) + len(resolved.Offer.Lines)
	for _, list := range resolved.Lists {
		size += proto.Size(list) + entryOverhead*len(list.GetTools())/2
	}
	if resolved.ForModel {
		for _, server := range resolved.Offer.Servers {
			if server.Deferred {
				size += indexedToolBytes * server.ToolCount
			}
		}
		for _, document := range resolved.Offer.TurnStarted(c.Scope.Tenant, 0).Documents {
			size += len(document.Body)
		}
	}
	membudget.Cache[cacheKey, *Offer]{Budget: c.Budget}.Put(c.Scope, cacheKey{c.Version, name}, resolved.Offer, int64(size))
}

type compiledSchema struct {
	source json.RawMessage
	schema *schemacheck.Schema
}

// Schema returns the compiled form of a tool's input schema, from the cache unless source has changed. It returns nil
// if source is invalid or too large. Only the server validates the arguments then.
func (c Cache) Schema(tool string, source json.RawMessage) *schemacheck.Schema {
	schemas := membudget.Cache[cacheKey, compiledSchema]{Budget: c.Budget}
	known, found := schemas.Get(c.Scope, cacheKey{c.Version, tool})
	if !found || !bytes.Equal(known.source, source) {
		// Copy source, which may be a slice of a whole tool list that the cache would otherwise keep alive.
		known = compiledSchema{source: bytes.Clone(source)}
		known.schema, _ = schemacheck.Compile(source)
		size := entryOverhead*(1+bytes.Count(source, []byte{'{'})) + 4*len(source)
		schemas.Put(c.Scope, cacheKey{c.Version, tool}, known, int64(size))
	}
	return known.schema
}
