//go:build !race

// Proto.Actor's remote package has data races.

package clients_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestGateway_WorksFromEveryNode(t *testing.T) {
	t.Parallel()
	asking := elicitingServers(t)[gatewayOlder]
	store, leases, tokens, authority := harness.NewStore(t), memory.New(), tokenmemory.New(), linktest.NewCA(t)
	var nodes []*psych.Runtime
	for _, name := range []string{"one", "two"} {
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		nodes = append(nodes, newRuntime(t, psych.Options{Store: store, MCP: &psych.MCP{TokenStore: tokens}, Cluster: &psych.Cluster{
			Join: node.Join, Node: name, Listen: testenv.LoopbackAddress(t), Leases: leases.Open(), Lease: 2 * time.Minute,
			TLS: mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		}}))
	}
	for _, runtime := range nodes {
		harness.WaitUntil(t, "the node knows its peer", func() bool {
			cluster, err := runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	server, library := drawingServer(t, mcptest.Modern()), libraryServer(t, "shop", gatewayNewest).URL
	for _, runtime := range nodes { // one of them does not own the connection
		checkDrawing(t, connect(t, gatewayServe(t, spec.Server{URL: server.URL()}, runtime)+"a", "ann", gatewayNewest))
		c := connect(t, gatewayServe(t, spec.Server{URL: library, Resources: true}, runtime)+"a", "ann", gatewayNewest)
		contain(t, c.call("s__read_resource", `{"uri":"doc://a"}`).Raw, "shop has doc://a")
		contain(t, c.readPage(pageURI).Raw, "shop has "+pageURI)
	}
	for _, revision := range []string{gatewayOlder, gatewayNewest} {
		c := connect(t, gatewayServe(t, spec.Server{URL: asking}, nodes...)+"a", "ann", revision)
		c.answer = accepted
		equalJSON(t, "answer", c.text("s__ask"), accepted)
	}
	checkSessions(t, nodes...)
}
