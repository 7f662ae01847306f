package bench_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/pgcost"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var _ = registerGroup("nodes", measureNodes)

// measureNodes runs the job of the group servers on one process, on three processes that only share a database, and on
// a cluster of three nodes.
func measureNodes(t testing.TB, _ effort) []row {
	binary := runtimeBinary(t)
	t.Setenv("GOGC", "") // the servers would inherit a setting that is meant for the compiler
	t.Setenv("IDENTITY_KEY", strings.Repeat("i", 32))
	t.Setenv("TOKEN_KEY", strings.Repeat("t", 32))
	chats := sized(3, 60)
	interval := sized(0, deltaInterval)
	var sides []func() []float64
	for _, layout := range []nodeLayout{{count: 1}, {count: 3}, {count: 3, clustered: true}} {
		side := startBalancedNodes(t, binary, layout)
		side.load(chats, 0) // warm-up
		side.peers.pace(func(jobStep, int) { time.Sleep(interval) })
		sides = append(sides, func() []float64 { return side.costPerChat(chats, 40*interval) })
	}
	medians := effort{rounds: sized(1, 5)}.alternateAll(sides...)
	single := medians[0]
	separate := medians[1]
	cluster := medians[2]
	const statements, cpu, databaseCPU = 0, 1, 2
	return []row{
		atMost("CPU per chat on three nodes, including the database's, against three separate processes", cluster[cpu]/separate[cpu], 1.2, times).
			with("%.2f times for the database alone", cluster[databaseCPU]/separate[databaseCPU]),
		atMost("Statements per chat on three nodes, against three separate processes", cluster[statements]/separate[statements], 1.2, times).
			with("%.0f against %.0f", cluster[statements], separate[statements]),
		atMost("Statements per chat on three nodes, against one process", cluster[statements]/single[statements], 2.5, times).
			with("%.0f against %.0f", cluster[statements], single[statements]),
		atMost("CPU per chat on three nodes, including the database's, against one process", cluster[cpu]/single[cpu], 2.5, times).
			with("%.2f times for the database alone", cluster[databaseCPU]/single[databaseCPU]),
	}
}

// nodeLayout is the number of a side's processes, and whether they form a cluster.
type nodeLayout struct {
	count     int
	clustered bool
}

// balancedNodes is a set of processes, with its own PostgreSQL server, model and MCP server.
type balancedNodes struct {
	t        testing.TB
	nodes    []*hop
	peers    *jobPeers
	meter    *pgcost.Meter
	database *databaseServer
	// lastChat is the number of the latest chat.
	lastChat atomic.Int64
}

func startBalancedNodes(t testing.TB, binary string, layout nodeLayout) *balancedNodes {
	b := &balancedNodes{t: t, peers: newJobPeers(t), meter: pgcost.Start(t)}
	b.database = &databaseServer{postmaster: b.meter.Number(selectPostmaster)}
	authority := linktest.NewCA(t)
	for i := range layout.count {
		config := fmt.Sprintf("token_store: %q\nsecrets: {environment: true, identity_key: IDENTITY_KEY, token_key: TOKEN_KEY}\n", b.meter.URL)
		if layout.clustered {
			name := fmt.Sprint("n", i)
			host := fmt.Sprint("127.0.0.", i+2)
			ca, certificate, key := authority.Files(t, name, host)
			config += fmt.Sprintf("cluster: {node: %s, listen: %q, tls: {ca: %q, certificate: %q, key: %q}}\n",
				name, testenv.ReservePort(t, host), ca, certificate, key)
		}
		b.nodes = append(b.nodes, startJobServer(t, binary, b.meter.URL, b.peers, config))
	}
	return b
}

// load runs concurrent chats, which start at random within a period. Like a load balancer without sticky sessions, it
// sends each message to a random node.
func (b *balancedNodes) load(chats int, period time.Duration) {
	concurrently(b.t, chats, 1, func(ctx context.Context) error {
		time.Sleep(rand.N(period + 1))
		chat := int(b.lastChat.Add(1))
		previous := ""
		for message := range 2 {
			node := *b.nodes[rand.N(len(b.nodes))]
			node.token = jobTokens[chat%len(jobTokens)]
			reply, err := sendJobMessage(ctx, &node, jobStep{chat: chat, message: message}, previous, false)
			if err != nil {
				return err
			}
			previous = reply.run
		}
		return nil
	})
	b.peers.expectWork(chats)
}

// costPerChat applies a load. It returns the statements, the CPU time of all processes in ms, and the database's part of that.
func (b *balancedNodes) costPerChat(chats int, period time.Duration) []float64 {
	nodesBefore := b.nodesCPU()
	databaseBefore := b.database.cpu(b.t)
	cost := b.meter.Measure(func() { b.load(chats, period) })
	nodes := b.nodesCPU() - nodesBefore
	database := b.database.cpu(b.t) - databaseBefore
	msPerChat := func(cpu time.Duration) float64 { return cpu.Seconds() * 1000 / float64(chats) }
	return []float64{float64(cost.Statements) / float64(chats), msPerChat(nodes + database), msPerChat(database)}
}

func (b *balancedNodes) nodesCPU() (total time.Duration) {
	for _, node := range b.nodes {
		total += node.cpu(b.t)
	}
	return total
}
