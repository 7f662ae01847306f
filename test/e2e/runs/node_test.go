package runs_test

import (
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	membershipmemory "github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	journalmemory "github.com/psych-systems/psych-go/journal/memory"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestNew_RejectsIncompleteClusterOptions(t *testing.T) {
	t.Parallel()
	leases := membershipmemory.New().Open()
	complete := &psych.Cluster{Join: node.Join, Node: "n1", Listen: "127.0.0.1:7701", Leases: leases}
	durable := harness.NewStore(t)
	for name, row := range map[string]struct {
		options psych.Options
		why     string
	}{
		"no way to join":    {psych.Options{Cluster: &psych.Cluster{Node: "n1", Listen: "127.0.0.1:7701", Leases: leases}}, "Cluster.Join"},
		"no name":           {psych.Options{Cluster: &psych.Cluster{Join: node.Join, Listen: "127.0.0.1:7701", Leases: leases}}, "Cluster.Node"},
		"no address":        {psych.Options{Cluster: &psych.Cluster{Join: node.Join, Node: "n1", Leases: leases}}, "Cluster.Listen"},
		"no leases":         {psych.Options{Cluster: &psych.Cluster{Join: node.Join, Node: "n1", Listen: "127.0.0.1:7701"}}, "Cluster.Leases"},
		"no store":          {psych.Options{Cluster: complete, MCP: &psych.MCP{TokenStore: tokenmemory.New()}}, "a durable store that all nodes share"},
		"records in memory": {psych.Options{Cluster: complete, Store: journalmemory.New(0), MCP: &psych.MCP{TokenStore: tokenmemory.New()}}, "a durable store that all nodes share"},
		"no MCP":            {psych.Options{Cluster: complete, Store: durable}, "a token store"},
		"no token store":    {psych.Options{Cluster: complete, Store: durable, MCP: &psych.MCP{}}, "a token store"},
	} {
		made, err := psych.New(row.options)
		if made != nil || failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), row.why) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRuntime_StandaloneIsNotClusterMember(t *testing.T) {
	t.Parallel()
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{}})
	if got := runtime.Ready(); !got.Ready || got.Member || got.Node != "" {
		t.Errorf("readiness is %+v", got)
	}
	if got, err := runtime.Cluster(t.Context()); err != nil || len(got.Nodes) > 0 {
		t.Errorf("its cluster is %+v, %v", got, err)
	}
	if runtime.Lost() != nil {
		t.Error("Lost returned a channel")
	}
	if err := runtime.Drain(t.Context()); err != nil {
		t.Error(err)
	}
	if got := runtime.Ready(); got.Ready || !got.Draining || got.Why == "" {
		t.Errorf("after Drain, readiness is %+v", got)
	}
}
