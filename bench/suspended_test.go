package bench_test

import (
	"bytes"
	"context"
	"fmt"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// starters is the number of goroutines that start Runs.
const starters = 256

// measureSuspended measures the memory that Runs hold while they wait for an approval.
func measureSuspended(t testing.TB, count int) row {
	waiting := newSuspending(t)
	waiting.fillRegistry(t)
	waiting.suspend(t, count/4) // allocates what all Runs share
	waiting.settle(t)
	before := liveBytes()
	waiting.suspend(t, count)
	actors, goroutines := waiting.settle(t)
	if actors > 0 || goroutines > 0 {
		t.Errorf("suspended Runs hold %d actors and %d goroutines", actors, goroutines)
	}
	// The heap may shrink for other reasons, which is no saving of the Runs.
	growth := max(liveBytes()-before, 0)
	const limit = 64 // less than an ID in a map
	return atMost(fmt.Sprintf("Memory per suspended Run, of %d", count), growth/float64(count), limit, "bytes").with("no actor, no goroutine")
}

// suspending is a runtime whose Runs are suspended for approval.
type suspending struct {
	runs

	// actors and goroutines are the counts before the first Run.
	actors, goroutines int
}

func newSuspending(t testing.TB) suspending {
	t.Helper()
	store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	h := suspending{runs: newRunsOf(t, spec.Spec{Tools: []string{"tick"}}, psych.Options{
		Store: store, Model: psych.UseModel(callingModel{2, "tick", "{}"}), Approvals: approval.Rules{Always: []string{"*"}},
	})}
	h.actors, h.goroutines = h.countActors(), steady()
	return h
}

// countGoroutines excludes the one with which a runtime counts all tenants' quotas. It belongs to no Run, and stays for
// a while after the last check.
func countGoroutines() int {
	stacks := make([]byte, 1<<20)
	return runtime.NumGoroutine() - bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("quota.(*Meter).countLoop("))
}

// steady returns the number of goroutines once those of earlier tests have stopped exiting.
func steady() int {
	for n := countGoroutines(); ; {
		time.Sleep(100 * time.Millisecond)
		now := countGoroutines()
		if now >= n {
			return now
		}
		n = now
	}
}

// suspend starts n Runs concurrently and returns when all are suspended.
func (h suspending) suspend(t testing.TB, n int) {
	t.Helper()
	var begun atomic.Int64
	concurrently(t, starters, 1, func(ctx context.Context) error {
		for begun.Add(1) <= int64(n) {
			run, err := h.runtime.Start(ctx, messages.Scope{Tenant: "acme"}, h.version, "go")
			if err != nil {
				return err
			}
			if result, err := run.Wait(ctx); err != nil || result.State != psych.StateSuspended {
				return fmt.Errorf("a run is %q: %w", result.State, err)
			}
		}
		return nil
	})
}

// settle waits up to a minute for the actors and goroutines of suspended Runs to exit, and returns how many
// remain.
func (h suspending) settle(t testing.TB) (actors, goroutines int) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		actors, goroutines = h.countActors()-h.actors, countGoroutines()-h.goroutines
		if actors <= 0 && goroutines <= 0 || time.Since(began) > time.Minute {
			return actors, goroutines
		}
	}
}

// system returns the runtime's unexported actor system.
func (r runs) system() *actor.ActorSystem {
	return (*actor.ActorSystem)(reflect.ValueOf(bridge.Engine(r.runtime)).Elem().FieldByName("system").UnsafePointer())
}

func (h suspending) countActors() (n int) {
	for _, bucket := range h.system().ProcessRegistry.LocalPIDs.LocalPIDs {
		n += bucket.Count()
	}
	return n
}

// fillRegistry grows Proto.Actor's process registry to its full size. Every process eventually allocates these
// few megabytes, however many actors it has.
func (r runs) fillRegistry(t testing.TB) {
	t.Helper()
	directory := r.system().ProcessRegistry
	for i := range 1 << 19 {
		pid, added := directory.Add(r.system().DeadLetter, "bench/"+strconv.Itoa(i))
		if !added {
			t.Fatalf("there is an actor %s", pid)
		}
		directory.Remove(pid)
	}
}
