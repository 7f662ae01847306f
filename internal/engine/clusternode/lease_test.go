package clusternode

import (
	"testing"

	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership"
)

// leasedNode is a node whose lease the test controls.
type leasedNode struct {
	cluster.Node
	epoch   int64
	isValid bool
}

func (n *leasedNode) Self() membership.Member { return membership.Member{Epoch: n.epoch} }

func (n *leasedNode) Valid() bool { return n.isValid }

func TestWatchLease_StaysFalseAfterTheNodeRejoins(t *testing.T) {
	member := &leasedNode{epoch: 1, isValid: true}
	node := &Node{node: member}
	hasLease := node.WatchLease()
	if !hasLease() {
		t.Error("a valid lease counts as lost")
	}
	member.isValid = false
	if hasLease() {
		t.Error("a fenced node has its lease")
	}
	member.epoch = 2
	member.isValid = true
	if hasLease() || !node.WatchLease()() {
		t.Error("after the node has rejoined, only its new lease must count")
	}
}
