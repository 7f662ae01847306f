// Package peerprotocol builds and reads a node's member ID. Every membership store and every release passes that ID on
// unchanged, so it can tell other nodes about the node before they send it a message.
package peerprotocol

const (
	// Releases 0.2.0 to 0.6.0 send WatchRun and RunUpdate only to a node whose ID ends with revision. This release does
	// not read it. To find out whether a node accepts a new message, use package release.
	revision  = separator + "2"
	separator = ".p"
)

// MemberID adds the suffix that older releases expect to a unique ID.
func MemberID(unique string) string { return unique + revision }
