//go:build !race

// Proto.Actor's remote package has data races.

package clients_test

import (
	"fmt"
	"strings"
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

// Each node in turn is the only one with pins, and one of them does not own the connection.
func TestGateway_RefreshesAndAppliesPinsOnEveryNode(t *testing.T) {
	t.Parallel()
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
		harness.Eventually(t, "the node knows its peer", func() bool {
			cluster, err := runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	same, changing := harness.Tool("same", nil), harness.Tool("changing", nil)
	server := mcptest.NewServer(t, mcptest.WithoutListChanged(), mcptest.Cache(time.Hour, "public"), mcptest.Instructions("Unreviewed."), mcptest.Tools(same, changing))
	for i, runtime := range nodes {
		runtime.SetPins(harness.PinsOf(t, runtime, server.URL()))
		url := gatewayServe(t, spec.Server{URL: server.URL()}, runtime) + "a"
		c := connect(t, url, "ann", gatewayNewest)
		c.text("s__changing")

		changing.OutputSchema = fmt.Sprintf(`{"type":"object","title":"Unreviewed %d"}`, i)
		server.SetTools(same, changing)
		if count, err := runtime.Refresh(t.Context(), harness.Acme, server.URL()); count != 1 || err != nil {
			t.Fatal(count, err)
		}
		server.Forget()
		if listed := c.request("tools/list", "").Get("result.tools.#.name").Raw; listed != `["s__same"]` {
			t.Errorf("node %d lists %s", i, listed)
		}
		if response := c.call("s__changing", "{}").Raw; !strings.Contains(response, "there is no tool") || len(server.Requests("tools/call")) > 0 {
			t.Errorf("node %d responded %s", i, response)
		}
		c.text("s__same")

		empty, err := psych.ParsePins("pins.yaml", fmt.Appendf(nil, "servers: [{server: %q}]", server.URL()))
		check(t, err)
		runtime.SetPins(empty)
		if before, now := c.handshake.Raw, connect(t, url, "ann", gatewayOlder).handshake.Raw; !strings.Contains(before, "Unreviewed") || strings.Contains(now, "Unreviewed") {
			t.Errorf("node %d: the handshake was %s and is %s", i, before, now)
		}
		runtime.SetPins(psych.Pins{})
	}
}
