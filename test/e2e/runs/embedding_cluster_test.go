//go:build !race

// Proto.Actor's remote package has data races.

package runs_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

func TestCluster_NodesShareAnIdentityKeyAndHostServers(t *testing.T) {
	testenv.Gate(t, "waits for a lease")
	t.Parallel()
	store, leases, tokens, authority := harness.NewStore(t), memory.New(), tokenmemory.New(), linktest.NewCA(t)
	optionsOf := func(name string, secrets secret.Resolver) psych.Options {
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		options := withHostServer(hostHandlers{"who": func(ctx context.Context, request *mcp.CallToolRequest) string {
			scope, _ := psych.SessionScope(ctx)
			return fmt.Sprintf("%s with %v on %s", scope.Tenant, request.Params.Meta["psych/metadata"], name)
		}})
		options.Store = store
		options.MCP.TokenStore = tokens
		options.MCP.Secrets = secrets
		options.Cluster = &psych.Cluster{
			Join:   node.Join,
			Node:   name,
			Listen: testenv.LoopbackAddress(t),
			Leases: leases.Open(),
			Lease:  6 * time.Second,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		}
		return options
	}
	keyed := func(key string) secret.Resolver {
		return secret.NewEnvironment(secret.NewIdentities(secret.NewText(key)))
	}
	first := harness.Start(t, optionsOf("n1", keyed("one")))
	harness.Start(t, optionsOf("n2", secret.Chain{harness.Secrets{}, keyed("one")}))
	_, err := psych.New(optionsOf("n3", keyed("another")))
	if failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), "secrets.identity_key") {
		t.Fatalf("a node with another key got %v", err)
	}

	// Each tenant's connection belongs to one of the two nodes. The Run's metadata must reach the server on either.
	agent := harness.Agent(t, nil, spec.Server{Name: "orders", Launcher: "orders", SendMetadata: []string{"workspace"}})
	metadata := psych.Metadata(map[string]string{"workspace": "w1", "plan": "pro"})
	remote := false
	for tenant := "a"; !remote && len(tenant) < 40; tenant += "a" {
		run, err := first.Start(t.Context(), psych.Scope{Tenant: tenant}, agent, "go", metadata)
		check(t, err)
		got := harness.Follow(t, run).Finished["who"].Result
		remote = got == tenant+" with map[workspace:w1] on n2"
		if !remote && got != tenant+" with map[workspace:w1] on n1" {
			t.Fatalf("%s got %q", tenant, got)
		}
	}
	if !remote {
		t.Error("no call reached the other node's host server")
	}
}
