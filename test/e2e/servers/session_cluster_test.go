//go:build !race

// Proto.Actor's remote package has data races.

package servers_test

import (
	"fmt"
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
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/spec"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// startTwoNodes starts a cluster on PostgreSQL, and returns the same user on each node.
func startTwoNodes(t *testing.T, server spec.Server, optionsFor func(journal.Store) psych.Options) (nodes []chatUser) {
	database := postgrestest.Start(t).Database()
	leases := memory.New()
	tokens := tokenmemory.New()
	authority := linktest.NewCA(t)
	for _, name := range []string{"one", "two"} {
		store, err := postgres.Open(t.Context(), database)
		testfail.On(t, err)
		t.Cleanup(func() { _ = store.Close() })
		ca, certificate, key := authority.Files(t, name, "127.0.0.1")
		options := optionsFor(store)
		options.MCP.TokenStore = tokens
		options.Cluster = &psych.Cluster{
			Join:   node.Join,
			Node:   name,
			Listen: testenv.LoopbackAddress(t),
			Leases: leases.Open(),
			Lease:  2 * time.Minute,
			TLS:    mutualtls.Files{CA: ca, Certificate: certificate, Key: key},
		}
		nodes = append(nodes, startChatUser(t, options, server))
	}
	for _, u := range nodes {
		harness.WaitUntil(t, "the node knows its peer", func() bool {
			cluster, err := u.runtime.Cluster(t.Context())
			return err == nil && len(cluster.Nodes) == len(nodes)
		})
	}
	return nodes
}

// One of the two nodes owns the connection, so the other's calls and requests for the list pass through the cluster. A pause
// of the machine can outlast the hold, so a few Runs may miss their tool.
func TestEnabledTool_OnTwoNodes(t *testing.T) {
	t.Parallel()
	server := spec.Server{Name: "s", URL: growingServer(t, false), Preload: new(true)}
	for i, u := range startTwoNodes(t, server, func(store journal.Store) psych.Options { return sessionOptions(store) }) {
		u.version = harness.Agent(t, nil, server)
		usable := u.countEnabled(fmt.Sprint("node", i, "_"), 20, false)
		t.Logf("node %d: %d of 20 Runs could use the new tool", i, usable)
		if usable < 15 {
			t.Fail()
		}
	}
}

func TestConversationSession_LastsOnTwoNodes(t *testing.T) {
	t.Parallel()
	server := newSessionServer(t)
	nodes := startTwoNodes(t, server.spec(), func(store journal.Store) psych.Options {
		options := sessionOptions(store, "s__click")
		options.MCP.IdleClose = 10 * time.Second
		return options
	})
	for i, here := range nodes {
		there := nodes[1-i]
		first := here.startHere(lookScript)
		session := here.answer(first)
		waiting := there.held(there.startHere(clickScript, psych.Following(first)))
		newSession(t, "a second branch", here.answer(here.startHere(lookScript, psych.Following(first))), session)

		// Once an idle conversation's session has ended, the waiting one has been unused for longer than the limit too.
		other := there.startHere(lookScript)
		expired := there.answer(other)
		harness.WaitUntil(t, "the idle session ends", func() bool { return server.hasEnded(expired) })
		sameSession(t, "a slow approval", here.approve(waiting), session)
		newSession(t, "a late follow-up", here.answer(here.startHere(lookScript, psych.Following(other))), expired)
	}
}

// One of the two nodes owns the connection, so the other learns of the loss through the cluster.
func TestLostSession_OnTwoNodes(t *testing.T) {
	t.Parallel()
	server := newDatabaseServer(t)
	var options psych.Options
	nodes := startTwoNodes(t, spec.Server{URL: server.URL()}, func(store journal.Store) psych.Options {
		options = sessionOptions(store, "s__drop")
		return options
	})
	for _, u := range nodes {
		c := &databaseChat{chatUser: u, server: server, options: options}
		first := c.startHere(harness.Steps(useStaging))
		c.answer(first)
		server.DropSessions()
		c.expect(c.startHere(harness.Steps(addRow), psych.Following(first)), "refused", "")
		// This branch also knows only the first session, and its tool list shows the new one.
		c.expect(c.startHere(harness.Steps(dropTable), psych.Following(first)), "refused", "")
	}
}

func TestConversationSession_IsDeletedFromEitherNode(t *testing.T) {
	t.Parallel()
	server := newSessionServer(t)
	nodes := startTwoNodes(t, server.spec(), func(store journal.Store) psych.Options { return sessionOptions(store) })
	var sessions []string
	for _, u := range nodes {
		first := u.startHere(lookScript)
		sessions = append(sessions, u.answer(first))
		testfail.On(t, u.runtime.As(u.scope).DeleteConversation(t.Context(), first))

		u.scope.Principal = fmt.Sprint("erased", len(sessions))
		sessions = append(sessions, u.answer(u.startHere(lookScript)))
		testfail.On(t, u.runtime.Admin().As(acmeAdmin).Erase(t.Context(), u.scope))
	}
	for _, session := range sessions {
		harness.WaitUntil(t, "the session ends", func() bool { return server.hasEnded(session) })
	}
}

func TestMaxProcesses_TakesProcessOfFinishedConversationOnTwoNodes(t *testing.T) {
	t.Parallel()
	nodes := startTwoNodes(t, localServer, func(store journal.Store) psych.Options { return processOptions(t, store, 3) })
	var waiting []string
	for _, u := range nodes {
		waiting = append(waiting, u.held(u.startHere(heldLook)))
	}
	for _, u := range nodes { // the second needs the process of the first
		u.answer(u.startHere(lookScript))
	}
	for i, u := range nodes {
		_, kept := u.firstResult(waiting[i])
		sameSession(t, "a waiting Run", u.approve(waiting[i]), kept+"\n-\n"+kept)
	}
}
