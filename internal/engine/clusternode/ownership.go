package clusternode

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/messages"
)

// MarkConnection adds a connection to what this node reports as owned. A server's URL may have a key in its query or path,
// so the report has only its masked address.
func (c *Node) MarkConnection(key messages.PoolKey) {
	c.node.Own(cluster.KindConnection, key.Digest(), key.Scope().String()+" "+secretname.Address(key.URL()))
}

// UnmarkConnection undoes [Node.MarkConnection].
func (c *Node) UnmarkConnection(key messages.PoolKey) {
	c.node.Disown(cluster.KindConnection, key.Digest())
}

func runIdentity(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:16])
}

// OwnsRun reports whether the Run's ID hashes to this node. It is false while the node's membership is
// invalid.
func (c *Node) OwnsRun(id string) bool { return c.node.IsOwn(cluster.KindRun, runIdentity(id)) }

// MarkRun adds a Run to what this node reports as owned.
func (c *Node) MarkRun(id string) { c.node.Own(cluster.KindRun, runIdentity(id), id) }

// UnmarkRun undoes [Node.MarkRun].
func (c *Node) UnmarkRun(id string) { c.node.Disown(cluster.KindRun, runIdentity(id)) }

// Status lists the members, with what this node owns and how many Runs it is executing. lastErrors has the
// errors of its connections, by their digests.
func (c *Node) Status(executing int, lastErrors map[string]string) control.Cluster {
	var status control.Cluster
	self := c.node.Self()
	for _, member := range c.node.Members() {
		node := control.Member{
			Name:    member.Node,
			ID:      member.ID,
			Release: release.Of(member.ID),
			Address: member.Address,
			State:   control.StateMember,
			Epoch:   member.Epoch,
			Joined:  member.Joined,
		}
		if member.Draining {
			node.State = control.StateDraining
		}
		if member.ID == self.ID {
			node.Runs = executing
			c.addOwned(&node, lastErrors)
		}
		status.Nodes = append(status.Nodes, node)
	}
	return status
}

func (c *Node) addOwned(node *control.Member, lastErrors map[string]string) {
	for _, owned := range c.node.Owned() {
		if owned.Kind == cluster.KindConnection {
			node.Connections++
		}
		node.Owned = append(node.Owned, control.Owned{
			Kind:     owned.Kind,
			Identity: owned.Identity,
			Epoch:    owned.Epoch,
			Since:    owned.Since.UTC(),
			About:    owned.About,
			Error:    lastErrors[owned.Identity],
		})
	}
}
