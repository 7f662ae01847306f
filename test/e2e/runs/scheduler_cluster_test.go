//go:build !race

// Proto.Actor's remote package has data races.

package runs_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestCluster_FreeNodeTakesRunsOfFullNode(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	const runs = 40
	store, leases, tokens, authority := harness.NewStore(t), memory.New(), tokenmemory.New(), linktest.NewCA(t)
	join := func(name string, slots int, port modelFunc) *psych.Runtime {
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		// The leases outlast the test, so it fails if a node waits for one.
		runtime := newSchedulerRuntime(t, port, psych.Options{
			Store: store, Lease: time.Hour, MaxRuns: slots, MCP: &psych.MCP{TokenStore: tokens},
			Cluster: &psych.Cluster{
				Join: node.Join, Node: name, Listen: testenv.LoopbackAddress(t), Leases: leases.Open(), Lease: 2 * time.Minute,
				TLS: mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
			},
		})
		go runtime.Serve(t.Context())
		return runtime
	}
	full := join("full", 1, func(request model.Request, onText func(string)) (model.Response, error) {
		<-t.Context().Done()
		return done(request, onText)
	})
	join("free", 8, done)
	_, err := full.Start(t.Context(), acme, agent(t), "block")
	check(t, err)
	for range runs {
		_, err := full.Admit(t.Context(), acme, agent(t), "go")
		check(t, err)
	}
	harness.WaitUntil(t, "the free node completes every admitted run", func() bool {
		completed, err := store.Runs(t.Context(), journal.Query{Status: journal.Status(journal.StateCompleted), Limit: 2 * runs})
		return err == nil && len(completed) == runs
	})
}

// unnoticedNode is a node whose peers take longer to notice its drain than any context allows.
type unnoticedNode struct{ cluster.Node }

func (n unnoticedNode) Drain(ctx context.Context) error {
	err := n.Node.Drain(ctx)
	<-ctx.Done()
	return err
}

func TestCluster_ShortCloseReleasesASlowRun(t *testing.T) {
	testenv.Heavy(t, "waits for the deadline of Close")
	t.Parallel()
	join := func(ctx context.Context, system *actor.ActorSystem, options cluster.Options) (cluster.Node, error) {
		joined, err := node.Join(ctx, system, options)
		return unnoticedNode{joined}, err
	}
	ca, certificate, key := linktest.NewCA(t).Files(t, "one", "127.0.0.1")
	address := testenv.LoopbackAddress(t)
	store := harness.NewStore(t)
	port := &pacedModel{takes: time.Hour, turns: 1}
	// The node takes the Run over from an earlier process. Only a handover then resets its count of takeovers.
	earlier := harness.Start(t, psych.Options{Store: store, Model: psych.UseModel(port)})
	run, err := earlier.Start(t.Context(), acme, agent(t), "hi")
	check(t, err)
	harness.WaitUntil(t, "the model has the first request", func() bool { return port.requests.Load() == 1 })
	check(t, earlier.Close(t.Context()))

	runtime := harness.Start(t, psych.Options{
		Store:     store,
		Model:     psych.UseModel(port),
		MCP:       &psych.MCP{TokenStore: tokenmemory.New()},
		DrainTime: time.Minute,
		Cluster: &psych.Cluster{
			Join:   join,
			Node:   "one",
			Listen: address,
			Leases: memory.New().Open(),
			Lease:  2 * time.Minute,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		},
	})
	go runtime.Serve(t.Context())
	harness.WaitUntil(t, "the node has repeated the request", func() bool { return port.requests.Load() == 2 })

	// Proto.Actor takes two more seconds to stop, so Close reports its deadline.
	_ = runtime.Close(harness.Timeout(t, 8*time.Second))
	records, err := store.Read(t.Context(), run.ID(), 0)
	check(t, err)
	if last := records[len(records)-1].Entry; !journal.IsProgress(last) {
		t.Errorf("the last record is %s, so the next process counts a crash", last.Type())
	}
	harness.WaitUntil(t, "Proto.Actor has stopped", func() bool {
		listener, err := net.Listen("tcp", address)
		return err == nil && listener.Close() == nil
	})
}
