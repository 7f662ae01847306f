// Package peerprotocol advertises which cluster messages a node accepts.
//
// A node closes a peer's link when it receives an unknown message type, so a sender must
// know the receiver's revision first. The revision is a suffix of the member ID, because
// every membership store and every release passes that ID on unchanged.
package peerprotocol

import (
	"strconv"
	"strings"
)

// LiveEvents is the revision that added WatchRun and RunUpdate.
const LiveEvents = 2

const (
	current   = LiveEvents
	separator = ".p"
)

// MemberID adds this build's revision to a unique ID.
func MemberID(unique string) string { return unique + separator + strconv.Itoa(current) }

// Supports reports whether a member accepts the messages of a revision.
func Supports(memberID string, revision int) bool {
	_, suffix, _ := strings.Cut(memberID, separator)
	advertised, err := strconv.Atoi(suffix)
	return err == nil && advertised >= revision
}
