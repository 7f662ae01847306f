package placement

import (
	"cmp"
	"slices"
)

// Node is a member that can own identities.
type Node struct {
	// ID is unique. Address is the host:port of the node's actors, and is the hash input.
	ID, Address string
}

// Places maps identities to a fixed set of nodes. It is immutable and safe for concurrent use. The zero value
// has no nodes.
type Places struct{ addresses []string }

// Among returns the placement for nodes, whose order does not matter.
func Among(nodes []Node) *Places {
	// On equal scores, the greater ID wins.
	sorted := slices.SortedFunc(slices.Values(nodes), func(a, b Node) int { return cmp.Compare(b.ID, a.ID) })
	places := &Places{addresses: make([]string, len(sorted))}
	for i, member := range sorted {
		places.addresses[i] = member.Address
	}
	return places
}

// Of returns the address of an identity's owner, or "" if there are no nodes.
func (p *Places) Of(identity string) string {
	owner := ""
	highest := uint32(0)
	prefix := hash(basis, identity)
	for _, address := range p.addresses {
		if score := hash(prefix, address); score > highest || owner == "" {
			owner = address
			highest = score
		}
	}
	return owner
}

// FNV-1a of 32 bits, as in hash/fnv.
const (
	basis = 2166136261
	prime = 16777619
)

// hash adds text to an existing FNV-1a state, so that an identity is hashed only once for all nodes.
func hash(before uint32, text string) uint32 {
	for i := range len(text) {
		before = (before ^ uint32(text[i])) * prime
	}
	return before
}
