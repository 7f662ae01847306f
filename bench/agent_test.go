package bench_test

import (
	"math"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

var _ = registerGroup("agent", measureAgent)

// measureAgent compares the CPU time of a Run with that of eino's ReAct agent.
func measureAgent(t testing.TB, e effort) []row {
	if !*measuring { // compiling eino takes a minute, so check only the runtime's side
		agentSide(t, runtimeAgent, 2, 0)()
		return nil
	}
	eino := filepath.Join(t.TempDir(), "eino")
	if output, err := exec.Command("go", "build", "-C", "frameworks/eino", "-o", eino, ".").CombinedOutput(); err != nil {
		t.Fatalf("building the eino worker: %v\n%s", err, output)
	}
	e.rounds = 7
	burst := e.alternateAll(agentSide(t, runtimeAgent, 64, 0), agentSide(t, eino, 64, 0))
	e.rounds = 3
	paced := e.alternateAll(agentSide(t, runtimeAgent, 16, time.Millisecond), agentSide(t, eino, 16, time.Millisecond))
	ours, theirs := burst[0], burst[1]
	if math.Abs(ours[1]/theirs[1]-1) > 0.02 {
		t.Errorf("model requests differ by more than 2%%: %.1f KB per Run against %.1f KB", ours[1], theirs[1])
	}
	return []row{
		atMost("CPU per Run against eino's ReAct agent", ours[0]/theirs[0], 0.33, times).
			with("%.1f ms against %.1f ms, for %.0f KB and %.0f KB of model requests; with 1 ms between chunks, %.1f ms against %.1f ms",
				ours[0], theirs[0], ours[1], theirs[1], paced[0][0], paced[1][0]),
	}
}

// agentSide starts and warms up the worker for one side of the comparison. The returned function measures one
// round and returns two figures per Run: the CPU time in milliseconds and the size of the model requests in
// kilobytes.
func agentSide(t testing.TB, program string, runs int, interval time.Duration) func() []float64 {
	tools := &agentTools{count: 40}
	model := &agentModel{t: t, tools: tools.count, turns: 4, calls: 3, chunks: 300, interval: interval}
	agent := startAgent(t, program, model, serveHTTPS(t, tools, 0, "h2", "http/1.1").URL)
	measure := func() []float64 {
		before := agent.cpu(t)
		expectAgentLine(t, agent.request(t, "runs", runs, 16), "done")
		used := agent.cpu(t) - before
		if got, want := int(tools.calls.Swap(0)), runs*model.turns*model.calls; got != want {
			t.Errorf("the server received %d calls, want %d", got, want)
		}
		model.mu.Lock()
		defer model.mu.Unlock()
		sent := model.requestBytes
		model.requestBytes = 0
		return []float64{used.Seconds() * 1000 / float64(runs), float64(sent) / 1000 / float64(runs)}
	}
	measure()
	return measure
}
