// Package placement assigns identities to nodes. Nodes with the same member list agree on each owner, and a membership
// change moves as few identities as possible.
//
// It uses rendezvous hashing: each member has a score for an identity, and the member with the highest score
// owns it. The scores must equal Proto.Actor's, because Proto.Actor stops a virtual actor that it would have
// placed elsewhere; a test compares the two. Proto.Actor's own implementation allocates and locks for each
// identity, which is too slow for ten thousand connections among a thousand nodes.
package placement
