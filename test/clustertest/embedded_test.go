//go:build linux

package clustertest

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cluster/membership/etcd"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	clusternode "github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/etcdtest"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore/memory"
)

// testEmbeddedRejoin stops etcd while an embedded node has a call in flight.
func testEmbeddedRejoin(t *testing.T) {
	var calls atomic.Int64
	release := make(chan struct{})
	tools := mcptest.NewServer(t, mcptest.Modern(), mcptest.Tools(mcptest.Tool{
		Name: "charge", InputSchema: `{"type":"object"}`,
		Call: func(ctx context.Context, _ mcptest.Call) mcptest.Result {
			calls.Add(1)
			select {
			case <-release:
			case <-ctx.Done():
			}
			return mcptest.Text("charged")
		},
	}))
	model := mcptest.NewModel(t, mcptest.Ask(mcptest.ModelCall{ID: "1", Name: "ledger__charge", Arguments: "{}"}), mcptest.Say("done"))
	version, err := spec.Parse("a.yaml", []byte("{name: a, model: {model: any}, instructions: Charge., mcp_servers: [{name: ledger, url: '"+tools.URL()+"'}]}"))
	must(t, err)
	server := etcdtest.Start(t)
	leases, err := etcd.Open(t.Context(), etcd.Options{Endpoints: []string{server.URL()}})
	must(t, err)
	store, err := sqlite.Open(t.Context(), t.TempDir()+"/psych.db")
	must(t, err)
	defer store.Close()
	ca, certificate, key := linktest.NewCA(t).Files(t, "n1", "127.0.0.1")
	runtime, err := psych.New(psych.Options{
		Model: psych.OpenAI(model.URL(), nil), Store: store, MCP: &psych.MCP{TokenStore: memory.New()},
		Approvals: approval.Rules{Selectors: []string{}},
		Egress:    egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, AllowHTTP: true},
		Cluster: &psych.Cluster{
			Join: clusternode.Join, Node: "n1", Listen: hostPort("127.0.0.1", actorPort), Leases: leases, Lease: 3 * time.Second,
			TLS: mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		},
	})
	must(t, err)
	defer func() { must(t, runtime.Close(t.Context())) }()
	served := make(chan error, 1)
	go func() { served <- runtime.Serve(t.Context()) }()
	started, err := runtime.Start(t.Context(), scopeOf(0), version, "go")
	must(t, err)
	await(t, "the call is in flight", func() bool { return calls.Load() == 1 })

	server.Crash()
	await(t, "the node is unready", func() bool { return !runtime.Ready().Ready })
	if _, err := runtime.Start(t.Context(), scopeOf(0), version, "go"); failure.KindOf(err) != failure.KindMcpServerUnreachable {
		t.Errorf("Start on a fenced node: %v", err)
	}
	close(release)
	server.Resume()
	result, err := started.Wait(t.Context())
	if err != nil || result.State != journal.StateCompleted || calls.Load() != 1 || len(served) > 0 {
		t.Fatalf("result %+v, error %v, %d calls, Serve returned: %v", result, err, calls.Load(), len(served) > 0)
	}
	if seen := model.Requests()[1].Messages; seen[len(seen)-1].Content != "charged" {
		t.Errorf("the model received %+v", seen)
	}

	must(t, leases.Close())
	await(t, "Serve reports the permanent loss", func() bool { return len(served) > 0 })
	<-runtime.Lost()
	if err := <-served; err == nil {
		t.Error("Serve returned no error")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
