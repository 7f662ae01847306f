package policy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	clusternode "github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

var largeText = strings.Repeat("0123456789abcde\n", 1<<16)

// The first call takes all of the tenant's memory for files. Its large response must still arrive.
func TestSendFiles_WaitsForMemory(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		m := newMailroom(t, psych.Options{Approvals: harness.NoApprovals, MemoryBytes: 16 << 20})
		release := make(chan struct{})
		response := fmt.Sprintf(`{"content":[{"type":"text","text":%q}]}`, largeText)
		m.server.On(mcptest.CallOf("send"), mcptest.Until(release).Then(mcptest.Answer(response)))
		var runs []*psych.Run
		for waiting := range 3 {
			run, err := m.runtime.Start(t.Context(), harness.Acme, m.version, harness.Steps(mailFile("a.csv")), uploaded("a.csv", largeText))
			check(t, err)
			runs = append(runs, run)
			time.Sleep(time.Second)
			if usage := m.runtime.Memory(); usage.Waiting != waiting || usage.InFlight < 6<<20 {
				t.Fatalf("with %d calls, the usage is %+v", len(runs), usage)
			}
		}
		runs[2].Cancel()
		harness.Follow(t, runs[2])
		if call := only[journal.ToolCallFinished](m.node, runs[2].ID()); call.Outcome == journal.OutcomeUnknown {
			t.Errorf("a call that was never sent has the outcome %+v", call)
		}
		close(release)
		m.wait(runs[0], nil)
		m.wait(runs[1], nil)
		m.expectFiles(largeText, largeText)
		harness.WaitUntil(t, "the memory is released", func() bool { return m.runtime.Memory().InFlight == 0 })
	})
}

// Each node executes one Run of the same user, so exactly one of the two calls is forwarded.
func TestSendFiles_ChargesBothNodes(t *testing.T) {
	t.Parallel()
	database := postgrestest.Start(t).Database()
	m := newMailroom(t, psych.Options{Approvals: harness.NoApprovals})
	leases := memory.New()
	tokens := tokenmemory.New()
	authority := linktest.NewCA(t)
	var nodes []*psych.Runtime
	for _, name := range []string{"one", "two"} {
		store, err := postgres.Open(t.Context(), database)
		check(t, err)
		t.Cleanup(func() { _ = store.Close() })
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		options := m.options
		options.Store = store
		options.MCP = &psych.MCP{TokenStore: tokens}
		options.Cluster = &psych.Cluster{
			Join:   clusternode.Join,
			Node:   name,
			Listen: testenv.LoopbackAddress(t),
			Leases: leases.Open(),
			Lease:  2 * time.Minute,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		}
		nodes = append(nodes, harness.Start(t, options))
	}
	for _, runtime := range nodes {
		harness.WaitUntil(t, "the node knows its peer", func() bool {
			cluster, err := runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	inFlight := func() int64 { return nodes[0].Memory().InFlight + nodes[1].Memory().InFlight }
	var copies []int64
	for i, runtime := range nodes {
		release := make(chan struct{})
		m.server.On(mcptest.CallOf("send"), mcptest.Until(release))
		run, err := runtime.Start(t.Context(), harness.Acme, m.version, harness.Steps(mailFile("a.csv")), uploaded("a.csv", largeText))
		check(t, err)
		harness.WaitUntil(t, "the server has the call", func() bool { return len(m.received()) > i })
		copies = append(copies, inFlight()/int64(len(largeText)))
		close(release)
		m.wait(run, nil)
		harness.WaitUntil(t, "the memory is released", func() bool { return inFlight() == 0 })
	}
	m.expectFiles(largeText, largeText)
	if slices.Min(copies) != 6 || slices.Max(copies) != 12 {
		t.Errorf("the calls were charged for %v copies, want 6 on each node that they passed", copies)
	}
}
