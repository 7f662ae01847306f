package bench_test

import (
	"embed"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/mcptest/npm"
)

// frameworks pins the npm packages that the runtime is compared with. Each has a program that uses it as its
// documentation shows.
//
//go:embed frameworks/package.json frameworks/package-lock.json
var frameworks embed.FS

//go:embed frameworks/*.mjs
var frameworkPrograms embed.FS

var _ = registerGroup("frameworks", measureFrameworks)

// A measured Run has turnsOfARun turns of callsAtOnce concurrent calls, and then a final response.
const (
	turnsPerRun  = 10
	callsPerTurn = 3
)

// measureFrameworks compares Runs in a process that embeds the runtime with Runs in
// processes of other frameworks, each with the same model endpoint and the same server.
func measureFrameworks(t testing.TB, e effort) (rows []row) {
	if !*measuring {
		t.Skip("installs two Node.js frameworks; run make bench")
	}
	within := func(all fs.FS) fs.FS {
		folder, err := fs.Sub(all, "frameworks")
		if err != nil {
			t.Fatal(err)
		}
		return folder
	}
	directory := npm.Install(t, "frameworks", within(frameworks))
	node, scripts := npm.Pinned(t, directory), npm.Scripts(t, directory, within(frameworkPrograms))
	// Measure a minimal embedding program, because the test binary also links every baseline.
	self := filepath.Join(t.TempDir(), "embedding")
	if printed, err := exec.Command("go", "build", "-o", self, "./testdata/embedding").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, printed)
	}
	p := newPeer(t, kindStub)
	endpoint, server := modelAt(p.origin, turnsPerRun+1, callsPerTurn), p.origin+"/small"
	ours := newWorker(t, "the runtime", exec.Command(self, endpoint, server))
	e.rounds = 5
	for _, framework := range []struct{ name, script, server string }{
		// This framework caches the tool list only within a session. Without a session, it fails when two Runs
		// list tools concurrently.
		{"`@openai/agents`", "agents.mjs", p.origin + withSessions},
		{"`@mastra/core`", "mastra.mjs", server},
	} {
		command := exec.Command(node, scripts+"/"+framework.script, endpoint, framework.server)
		command.Dir = directory
		// Disable telemetry, network lookups and warnings. Under load it prints a warning for every request.
		command.Env = append(os.Environ(), "NODE_ENV=production", "NODE_NO_WARNINGS=1", "MASTRA_TELEMETRY_DISABLED=1", "MASTRA_OFFLINE=1")
		theirs := newWorker(t, framework.name, command)
		rows = append(rows, compareRuns(t, e, framework.name, ours, theirs))
	}
	return worstOf("Runs per second against Node.js frameworks", rows...)
}

// compareRuns compares throughput and memory. Each round runs each side with 8 and with 32 concurrent Runs,
// and the better rate counts.
func compareRuns(t testing.TB, e effort, name string, ours, theirs *worker) row {
	best := func(w *worker, count int) func() float64 {
		w.rate(t, "runs", count, 32) // opens the connections and warms up the JIT compiler
		return func() float64 { return max(w.rate(t, "runs", count, 8), w.rate(t, "runs", count, 32)) }
	}
	us, them := e.alternate(best(ours, 160), best(theirs, 32))
	return atLeast(name, us/them, 5, times).
		with("%.0f Runs/s in %.0f MB against %.0f in %.0f MB", us, ours.peakMemory(t), them, theirs.peakMemory(t))
}
