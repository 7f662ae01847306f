package leaseholder_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/cluster/membership/memory"
)

func TestMembership_LogsWhichNodesJoinDrainAndLeave(t *testing.T) {
	withCluster(t, "a", func(t *testing.T, cluster *memory.Cluster, nodes []*testNode) {
		core, logs := observer.New(zap.InfoLevel)
		b, logged := options(cluster, "b")
		logged.Logger = zap.New(core)
		mustStart(t, b, logged)
		if err := nodes[0].Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease)
		nodes[0].Stop()
		time.Sleep(2 * lease)
		var got []string
		for _, entry := range logs.FilterMessage("the members of the cluster changed").All() {
			fields := entry.ContextMap()
			got = append(got, fmt.Sprint(fields["joined"], fields["draining"], fields["left"]))
		}
		if want := []string{"[a b] [] []", "[] [a] []", "[] [] [a]"}; !slices.Equal(got, want) {
			t.Errorf("the nodes that joined, drained and left are %q, want %q", got, want)
		}
	})
}
