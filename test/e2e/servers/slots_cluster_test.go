//go:build !race

// Proto.Actor's remote package has data races.

package servers_test

import (
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
)

// with returns the same user, with an agent that has the given [slotServers].
func (u chatUser) with(servers string) chatUser {
	u.version = harness.Agent(u.t, nil, slotServers(servers)...)
	return u
}

// startSplitUser starts two nodes with one slot each. It returns, on each node, a user whose servers a and b are on
// different nodes. The tool b__echo needs approval.
func startSplitUser(t *testing.T) (here, there chatUser) {
	nodes := startTwoNodes(t, localServer, func(store journal.Store) psych.Options {
		options := processOptions(t, store, 1)
		config := options.Launchers["local"]
		options.Launchers = map[string]launcher.Config{"a": config, "b": config}
		options.Tenants = slotTenants(1)
		options.Approvals.Always = []string{"b__echo"}
		return options
	})
	here = nodes[0]
	there = nodes[1]
	for i := range 50 {
		here.scope.Principal = fmt.Sprint("user", i)
		there.scope = here.scope
		here.answer(here.with("a:run").startHere("hello"))
		here.answer(here.with("b:run").startHere("hello"))
		connections, err := here.runtime.Connections(t.Context(), "acme")
		testfail.On(t, err)
		owners := map[string]bool{}
		for _, connection := range connections {
			if connection.Scope == here.scope {
				owners[connection.Node] = true
			}
		}
		if len(owners) == 2 {
			return here, there
		}
	}
	t.Fatal("every user has both servers on one node")
	return here, there
}

func TestSlots_RunGivesBackUnusedProcessOnTwoNodes(t *testing.T) {
	t.Parallel()
	here, there := startSplitUser(t)
	openCard := func() string { return here.held(here.with("b:run").startHere(harness.Steps(`b__echo {"q":"-"}`))) }
	startWaiting := func(u chatUser, servers string) string {
		id := u.with(servers).startHere(useA)
		harness.WaitUntil(t, "the Run waits for a slot", func() bool { return strings.Contains(u.lastRetry(id), "max_processes") })
		return id
	}

	// Three Runs can get a, but not b. They must leave a to a Run that needs nothing else, and then to each other.
	card := openCard()
	waiting := []string{startWaiting(here, "a:run b:run"), startWaiting(there, "a:run b:run"), startWaiting(there, "a:run b:run")}
	here.answer(here.with("a:run").startHere(useA))
	here.approve(card)
	for _, id := range waiting {
		here.answer(id)
	}

	// A shared process is given back too.
	card = openCard()
	shared := startWaiting(there, "a b:run")
	here.answer(here.with("a:run").startHere(useA))
	here.approve(card)
	process := here.answer(shared)

	// It has now served a call, and may have state.
	card = openCard()
	shared = startWaiting(there, "a b:run")
	here.approve(card)
	sameSession(t, "a Run that waited", here.answer(shared), process)
}
