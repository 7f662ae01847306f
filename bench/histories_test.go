package bench_test

import (
	"bytes"
	"net/http"
	"sync/atomic"
	"testing"
)

// These groups measure long histories in conditions that the group long does not cover.
var (
	_ = registerGroup("nodes", func(t testing.TB, e effort) []row {
		e.rounds = min(e.rounds, 5)
		return []row{newLongBench(t, startDatabase(t), sized(10, 300), 1500).twoNodes(e)}
	})
	_ = registerGroup("terse", func(t testing.TB, e effort) []row {
		b := newLongBench(t, startDatabase(t), 5, 200)
		b.onSQLite, e.rounds = true, min(e.rounds, 5)
		return []row{b.turns(e, "CPU of turn 1,000 against turn 20, with short turns")}
	})
)

// twoNodes compares messages that go to two nodes in turn with messages that all go to one of them.
func (b *longBench) twoNodes(e effort) row {
	database := b.database.Database()
	nodes := []*process{b.startOn(longRuntime, database), b.startOn(longRuntime, database)}
	var one, two []float64
	for range e.rounds {
		send := b.conversation(nodes)
		send(sized(1, 276), 1)
		var ms [3]float64 // by number of nodes
		// In this order, both sides have the same average history.
		for _, used := range sized([]int{1, 2}, []int{1, 2, 2, 1}) {
			send(sized(0, 2), used) // the second node catches up
			before := b.cpuMS(nodes...)
			send(sized(2, 10), used)
			ms[used] += (b.cpuMS(nodes...) - before) / sized(2.0, 20.0)
		}
		one, two = append(one, ms[1]), append(two, ms[2])
	}
	return atMost("CPU of message 300 when two nodes alternate, against one node", median(two)/median(one), 1.3, times).
		with("%.1f ms against %.1f ms", median(two), median(one))
}

// conversation returns a function that sends count messages to one conversation, through the first used nodes in turn.
// The model checks that each request has the whole history.
func (b *longBench) conversation(nodes []*process) (send func(count, used int)) {
	var requests atomic.Int64
	b.handle(func(w http.ResponseWriter, body []byte) {
		if n, got := int(requests.Add(1)), bytes.Count(body, []byte(`"role":"assistant"`)); got != n-1 {
			b.t.Errorf("request %d has %d earlier responses", n, got)
		}
		b.stream(w, body, b.tokens, 0)
	})
	var id string
	return func(count, used int) {
		for i := range count {
			node := nodes[(i+1)%used]
			if run := node.request(b.t, "message", id); id == "" {
				id = run
			}
			expectAgentLine(b.t, node.readLine(b.t), "done")
		}
	}
}
