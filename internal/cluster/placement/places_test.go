package placement_test

import (
	"fmt"
	"slices"
	"testing"

	library "github.com/asynkron/protoactor-go/cluster"
	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/internal/cluster/placement"
)

// The two must agree, because Proto.Actor stops a virtual actor that it would have placed elsewhere.
func TestPlaces_MatchProtoActor(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		hosts := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-z0-9.-]{1,20}`), 0, 12, rapid.ID).Draw(t, "hosts")
		nodes, members := make([]placement.Node, len(hosts)), make(library.Members, len(hosts))
		for i, host := range hosts {
			port := rapid.Int32Range(1, 65535).Draw(t, "port")
			nodes[i] = placement.Node{ID: fmt.Sprint("id-", i), Address: fmt.Sprintf("%s:%d", host, port)}
			members[i] = &library.Member{Id: nodes[i].ID, Host: host, Port: port, Kinds: []string{"connection"}}
		}
		theirs := library.NewRendezvous()
		theirs.UpdateMembers(members)
		ours := placement.Among(nodes)
		for range 50 {
			identity := rapid.StringMatching(`[0-9a-f]{32}`).Draw(t, "identity")
			if own, other := ours.Of(identity), theirs.GetByClusterIdentity(library.NewClusterIdentity(identity, "connection")); own != other {
				t.Fatalf("%s is at %q, but Proto.Actor places it at %q", identity, own, other)
			}
		}
	})
}

func TestPlaces_MoveOnlyIdentitiesOfRemovedNode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nodes := make([]placement.Node, rapid.IntRange(2, 30).Draw(t, "nodes"))
		for i := range nodes {
			nodes[i] = placement.Node{ID: fmt.Sprint(i), Address: fmt.Sprintf("n%d:7701", i)}
		}
		lost := rapid.IntRange(0, len(nodes)-1).Draw(t, "lost")
		before, after := placement.Among(nodes), placement.Among(slices.Delete(slices.Clone(nodes), lost, lost+1))
		for range 100 {
			identity := rapid.StringMatching(`[0-9a-f]{32}`).Draw(t, "identity")
			owner, next := before.Of(identity), after.Of(identity)
			if (owner == nodes[lost].Address) == (owner == next) {
				t.Fatalf("%s was at %s and is at %s, where %s was lost", identity, owner, next, nodes[lost].Address)
			}
		}
	})
}

// The benchmark includes Proto.Actor's placement for comparison.
func BenchmarkPlaces_1000Nodes(b *testing.B) {
	nodes, members := make([]placement.Node, 1000), make(library.Members, 1000)
	for i := range nodes {
		host := fmt.Sprintf("n%d.psych", i)
		nodes[i] = placement.Node{ID: host, Address: host + ":7701"}
		members[i] = &library.Member{Id: host, Host: host, Port: 7701, Kinds: []string{"connection"}}
	}
	theirs, ours := library.NewRendezvous(), placement.Among(nodes)
	theirs.UpdateMembers(members)
	const identity = "0123456789abcdef0123456789abcdef"
	b.Run("own", func(b *testing.B) {
		for b.Loop() {
			ours.Of(identity)
		}
	})
	b.Run("library", func(b *testing.B) {
		for b.Loop() {
			theirs.GetByClusterIdentity(library.NewClusterIdentity(identity, "connection"))
		}
	})
}
