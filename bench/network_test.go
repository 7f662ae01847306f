package bench_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

var _ = registerGroup("network", measureNetwork)

// distantRun is one Run whose MCP server is behind a delaying relay.
type distantRun struct {
	agent *process
	model *agentModel
	tools *agentTools
	// connections is the relay's count at each model request. model.mu guards it.
	connections []int
}

// measureNetwork compares the time from a model response to the next model request, which
// contains the results of the calls. The Runs overlap, offset so that their turns interleave.
func measureNetwork(t testing.TB, _ effort) []row {
	pause, turns := sized(6*time.Millisecond, 4*time.Second), sized(2, 11)
	var runs []*distantRun
	for _, server := range []struct {
		calls     int
		keepAlive string
		idle      time.Duration
		protocols []string
	}{
		{1, "timeout=5", 5 * time.Second, []string{"http/1.1"}},
		{1, "", 5 * time.Second, []string{"http/1.1"}},
		{32, "", 0, []string{"h2", "http/1.1"}},
	} {
		for _, role := range []string{runtimeAgent, plainAgent} {
			r := &distantRun{tools: &agentTools{count: 5, keepAlive: server.keepAlive}}
			relay := nettest.NewDelayRelay(t, serveHTTPS(t, r.tools, sized(0, server.idle), server.protocols...).URL, 40*time.Millisecond)
			r.model = &agentModel{
				t: t, tools: r.tools.count, turns: turns, calls: server.calls, chunks: 1, pause: pause,
				onRequest: func() { r.connections = append(r.connections, relay.Connections()) },
			}
			r.agent = startAgent(t, role, r.model, relay.URL)
			runs = append(runs, r)
		}
	}
	for _, r := range runs {
		_, err := fmt.Fprintln(r.agent.stdin, "runs 1 1")
		must(t, err)
		time.Sleep(pause / time.Duration(len(runs)))
	}
	ms, opened := make([]float64, len(runs)), make([]int, len(runs))
	for i, r := range runs {
		ms[i], opened[i] = r.wait(t)
	}
	if opened[4] != 0 {
		t.Errorf("calls over HTTP/2 opened %d connections, want none", opened[4])
	}
	part := func(name string, i int) row {
		return atMost(name, ms[i]/ms[i+1], 1.1, times).with("%.1f ms against %.1f ms, %d new connections", ms[i], ms[i+1], opened[i])
	}
	return worstOf("Latency of a turn's calls against keep-alive `net/http`",
		part("One call, HTTP/1.1", 0), part("Without a `Keep-Alive` hint", 2), part("32 calls, HTTP/2", 4))
}

// wait returns the median latency and the number of connections opened for calls.
func (r *distantRun) wait(t testing.TB) (ms float64, opened int) {
	t.Helper()
	expectAgentLine(t, r.agent.readLine(t), "done")
	if got, want := int(r.tools.calls.Load()), r.model.turns*r.model.calls; got != want {
		t.Fatalf("the server received %d calls, want %d", got, want)
	}
	r.model.mu.Lock()
	defer r.model.mu.Unlock()
	return median(r.model.gaps).Seconds() * 1000, r.connections[len(r.connections)-1] - r.connections[0]
}
