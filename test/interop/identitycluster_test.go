//go:build !race

// Proto.Actor's remote package has data races.

package interop_test

import (
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/spec"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// The two nodes are in the middle of a key rotation, so each signs with another key. Only the first publishes the keys.
func TestIdentity_WorksFromEveryNode(t *testing.T) {
	t.Parallel()
	api := httptest.NewUnstartedServer(nil)
	t.Cleanup(api.Close)
	issuer := "http://" + api.Listener.Addr().String()
	version := harness.Agent(t, nil, spec.Server{Name: "shop", URL: goShop(t, issuer), Identity: true})
	store := harness.NewStore(t)
	leases := memory.New()
	grants := tokenmemory.New()
	authority := linktest.NewCA(t)
	var nodes []*psych.Runtime
	for name, keys := range map[string][]string{"one": {oldTokenKey, newTokenKey}, "two": {newTokenKey, oldTokenKey}} {
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		options := identityOptions(keys...)
		options.Store = store
		options.Lease = time.Hour
		options.MCP = &psych.MCP{IdentityIssuer: issuer, TokenStore: grants}
		options.Cluster = &psych.Cluster{
			Join:   node.Join,
			Node:   name,
			Listen: testenv.LoopbackAddress(t),
			Leases: leases.Open(),
			Lease:  2 * time.Minute,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		}
		nodes = append(nodes, harness.Start(t, options))
	}
	api.Config.Handler = httpapi.New(httpapi.Options{Runtime: nodes[0], AdmitOnly: true})
	api.Start()
	for _, runtime := range nodes {
		harness.Eventually(t, "the node knows its peer", func() bool {
			cluster, err := runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	var users sync.WaitGroup
	for _, scope := range shoppers() {
		for _, runtime := range nodes { // one of them does not own the user's connection
			users.Go(func() {
				if got := runTool(t, runtime, scope, version, "my_orders"); !strings.Contains(got, ordersOf(scope)) {
					t.Errorf("%s got %q", scope, got)
				}
			})
		}
	}
	users.Wait()
}
