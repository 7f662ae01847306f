//go:build !race

// Proto.Actor's remote package has data races.

package clients_test

import (
	"math/rand/v2"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cluster/node"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func (a *assistant) startTwoNodes() (nodes []*waitFixture) {
	t := a.t
	leases := memory.New()
	authority := linktest.NewCA(t)
	for _, name := range []string{"one", "two"} {
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		a.options.Cluster = &psych.Cluster{
			Join:   node.Join,
			Node:   name,
			Listen: testenv.LoopbackAddress(t),
			Leases: leases.Open(),
			Lease:  2 * time.Minute,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		}
		nodes = append(nodes, a.start().waitFixture)
	}
	for _, one := range nodes {
		harness.WaitUntil(t, "the node knows its peer", func() bool {
			cluster, err := one.runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	return nodes
}

// Each request of this walk goes to a random node, and both must agree at once on what the user has connected.
func TestWalk_ConnectsOnTwoNodes(t *testing.T) {
	testenv.Heavy(t, "walks in real time")
	t.Parallel()
	aliases := []string{"wiki", "crm"}
	a := newAssistant(t, aliases...).withHelper()
	nodes := a.startTwoNodes()
	random := rand.New(rand.NewPCG(harness.Seed(t), 0))
	anywhere := func() *assistant {
		a.waitFixture = nodes[random.IntN(len(nodes))]
		return a
	}
	needs := map[string]string{"wiki": "login", "crm": "login"}
	for range countOfWalks(t, 25) {
		alias := aliases[random.IntN(len(aliases))]
		script := harness.Steps(connectCall(alias), alias+"__find {}")
		if random.IntN(2) == 0 {
			script = harness.Steps(helperCall(script))
		}
		actions := []string{"connect", "connect", "decline", "write"}
		if needs[alias] == "" {
			actions = []string{"use", "revoke", "disconnect"}
		}
		action := actions[random.IntN(len(actions))]
		t.Log(action, script)
		switch action {
		case "connect":
			anywhere().send(script).asksFor(alias)
			anywhere().logIn(alias)
			contains(t, a.answer(), "found in "+alias)
			needs[alias] = ""
		case "decline":
			call := anywhere().send(script).asksFor(alias)
			anywhere().decline(call)
			contains(t, a.answer(), "denied the call", "is not connected")
		case "write":
			anywhere().send(script).asksFor(alias)
			anywhere().post("/v1/conversations/"+a.run+"/messages", object{"input": "hello", "mode": "steer"})
			contains(t, a.answer(), "You wrote: hello")
		case "use":
			contains(t, anywhere().send(script).answer(), "found in "+alias)
		case "revoke":
			a.issuers[alias].RevokeGrants()
			a.issuers[alias].RevokeTokens()
			contains(t, anywhere().ask(alias+"__find {}").answer(), "is not connected")
			needs[alias] = "login"
		case "disconnect":
			anywhere().disconnect(alias)
			needs[alias] = "login"
		}
		equal(t, "what the server needs after "+action, anywhere().needs(alias), needs[alias])
	}
}
