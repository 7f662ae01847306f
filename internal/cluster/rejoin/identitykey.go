package rejoin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/cluster/leaseholder"
)

var errOtherKey = errors.New("a member has a different identity key")

// keySeparator precedes the fingerprint of a node's identity key in its member ID. Every membership store passes that ID on
// unchanged, so other nodes can read it before they send the node a message.
const keySeparator = ".k"

// MemberID returns the member ID for a unique name and the fingerprint of the node's identity key, which may be empty.
func MemberID(unique, fingerprint string) string {
	if fingerprint == "" {
		return unique + release.Tag
	}
	return unique + release.Tag + keySeparator + fingerprint
}

// keyOf returns the fingerprint of a member's identity key, or "" if the member advertises none.
func keyOf(memberID string) string {
	_, fingerprint, _ := strings.Cut(memberID, keySeparator)
	return fingerprint
}

// start starts a membership, unless a member has a different identity key. Nodes with different keys derive different
// pool keys from one secret, so each would reject the other's requests as using a rotated credential.
func (m *Member) start(ctx context.Context, options leaseholder.Options) (*leaseholder.Membership, error) {
	if keyOf(options.Self.ID) == "" {
		return leaseholder.Start(ctx, options)
	}
	// Check before joining, because even a brief membership moves connections to this node. If the store is down,
	// leaseholder.Start reports that.
	members, _ := m.storedMembers()
	if err := checkKeys(options.Self, members); err != nil {
		return nil, err
	}
	joined, err := leaseholder.Start(ctx, options)
	if err != nil {
		return nil, err
	}
	// Two nodes that start concurrently both pass the first check. The one that joined later leaves.
	if err := checkKeys(joined.Self(), joined.Members()); err != nil {
		leaving, cancel := m.storeContext()
		defer cancel()
		_ = joined.Leave(leaving) // on failure the lease expires
		return nil, err
	}
	return joined, nil
}

// checkKeys compares the key of self with those of the members that precede it in the list, which is in the order of
// joining. It accepts a member that advertises no key.
func checkKeys(self membership.Member, members []membership.Member) error {
	own := keyOf(self.ID)
	for _, member := range members {
		if member.ID == self.ID {
			break
		}
		if key := keyOf(member.ID); key != "" && key != own {
			return failure.New(failure.KindSpecInvalid, fmt.Sprintf(
				"this node's identity key differs from that of node %.80q; give all nodes the same secrets.identity_key "+
					"(in Go, the key of secret.NewIdentities), and stop all of them before you change it", member.Node), errOtherKey)
		}
	}
	return nil
}
