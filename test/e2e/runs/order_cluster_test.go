//go:build !race

// Proto.Actor's remote package has data races.

package runs_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// Each user has their own connection, so a Run often gets its tools, and with them their annotations, from the other node.
func TestCallOrder_HoldsOnTwoNodesWithPostgreSQL(t *testing.T) {
	t.Parallel()
	const users = 12
	database := postgrestest.Start(t).Database()
	server := newNotebook(t)
	leases := memory.New()
	tokens := tokenmemory.New()
	authority := linktest.NewCA(t)
	var nodes []*psych.Runtime
	for _, name := range []string{"one", "two"} {
		store, err := postgres.Open(t.Context(), database)
		check(t, err)
		t.Cleanup(func() { _ = store.Close() })
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		runtime := harness.Start(t, psych.Options{
			Store:     store,
			Model:     psych.UseModel(harness.ScriptFollower{}),
			MCP:       &psych.MCP{TokenStore: tokens},
			Approvals: holdsSign,
			Cluster: &psych.Cluster{
				Join:   node.Join,
				Node:   name,
				Listen: testenv.LoopbackAddress(t),
				Leases: leases.Open(),
				Lease:  2 * time.Minute,
				TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
			},
		})
		nodes = append(nodes, runtime)
	}
	for _, runtime := range nodes {
		harness.WaitUntil(t, "the node knows its peer", func() bool {
			cluster, err := runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	version := server.agent(t, "")
	var working sync.WaitGroup
	for i := range users {
		working.Go(func() {
			user := fmt.Sprint("user", i)
			call := func(tool, text string) string {
				return fmt.Sprintf(`crm__%s {"book":%q,"text":%q,"ms":20}`, tool, user, text)
			}
			script := harness.Script([]string{call("add", "a"), call("add", "b"), call("sign", "c"), call("show", ""), call("add", "d")})
			result, err := approveElsewhere(t, nodes[i%2], nodes[(i+1)%2], func(first *psych.Runtime) (*psych.Run, error) {
				return first.Start(t.Context(), psych.Scope{Tenant: "acme", Principal: user}, version, script)
			})
			if err != nil || result.State != journal.StateCompleted || result.Text != "ok\nok\nok\n[abc]\nok" || server.text(user) != "abcd" {
				t.Errorf("the Run of %s is %s (%v) with the results %q, and the text is %q", user, result.State, err, result.Text, server.text(user))
			}
		})
	}
	working.Wait()
}

// approveElsewhere starts a Run on one node, and approves its calls and continues it on another.
func approveElsewhere(t *testing.T, first, second *psych.Runtime, start func(*psych.Runtime) (*psych.Run, error)) (psych.Result, error) {
	run, err := start(first)
	if err != nil {
		return psych.Result{}, err
	}
	result, err := run.Wait(t.Context())
	if err != nil {
		return result, err
	}
	for _, wait := range result.Waits {
		if err := second.Runs().Approve(t.Context(), run.ID(), wait.CallID, "cho"); err != nil {
			return result, err
		}
	}
	if run, err = second.Resume(t.Context(), run.ID()); err != nil {
		return result, err
	}
	return run.Wait(t.Context())
}
