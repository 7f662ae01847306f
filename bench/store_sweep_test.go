package bench_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// diskUnderRetention serves 100 calls per second for 30 retention periods. It returns the peak database size
// in the second third and in the last third of that time. The first third is ignored, because the sweeper has
// not yet reached a steady state.
func (s sqlStore) diskUnderRetention(t testing.TB, runtime *psych.Runtime, call func(context.Context) error) (early, late float64) {
	const period = 4 // seconds
	keepCalls(t, runtime, period*time.Second)
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	serving.Go(func() {
		if err := runtime.Serve(ctx); err != nil {
			t.Error(err)
		}
	})
	var sizes []float64
	ticks := time.Tick(50 * time.Millisecond)
	for range sized(3, 30*period) {
		for range sized(1, 20) {
			<-ticks
			timed(t, 5, 1, call)
		}
		sizes = append(sizes, s.megabytes(t))
		if s.postgres {
			s.exec(t, `VACUUM ANALYZE`) // a period is much shorter than autovacuum's interval
		}
	}
	third := len(sizes) / 3
	return slices.Max(sizes[third : 2*third]), slices.Max(sizes[2*third:])
}

// recycleWAL gives a new PostgreSQL server the spare WAL segments that a long-running server would have.
// Creating a segment stalls every caller, and happens just often enough to affect the 99th percentile.
func (s sqlStore) recycleWAL(t testing.TB) {
	s.exec(t, `ALTER SYSTEM SET min_wal_size = '2GB'`)
	s.exec(t, `ALTER SYSTEM SET max_wal_size = '4GB'`)
	s.exec(t, `SELECT pg_reload_conf()`)
	for range sized(1, 80) {
		s.exec(t, `SELECT pg_logical_emit_message(true, '', ''), pg_switch_wal()`)
	}
	s.exec(t, `CHECKPOINT`)
}

func keepCalls(t testing.TB, runtime *psych.Runtime, period time.Duration) {
	if err := runtime.SetRetention(journal.Retention{GatewayCalls: journal.Period(period)}); err != nil {
		t.Fatal(err)
	}
}

func measureRetention(t testing.TB, _ effort, server *postgrestest.Server) []row {
	if server != nil {
		server = postgrestest.Start(t) // recycleWAL changes its settings
	}
	s := newSQLStore(t, server)
	stub := newPeer(t, kindStub).origin
	options := psych.Options{Store: s.store, Model: psych.OpenAI(modelAt(stub, 0, 0), nil)} // Serve needs a model
	r := newRunsOf(t, spec.Spec{MCPServers: []spec.Server{{Name: "s", URL: stub + "/small"}}}, options)
	client := psych.ByClient("bench", psych.Client{Tool: "s__echo", Arguments: fmt.Sprintf(`{"text":%q}`, incompressible(2000))})
	call := func(ctx context.Context) error {
		run, err := r.runtime.Start(ctx, messages.Scope{Tenant: "acme"}, r.version, "s__echo", client)
		if err != nil {
			return err
		}
		_, err = run.Wait(ctx)
		for record := range run.Records() {
			if finished, ok := record.Entry.(journal.ToolCallFinished); ok && finished.Rendered().Result == "ok" {
				return err
			}
		}
		return fmt.Errorf("the call did not return ok: %v", err)
	}
	early, late := s.diskUnderRetention(t, r.runtime, call)

	if s.postgres {
		s.recycleWAL(t)
	}
	latencies := func() []time.Duration { return timed(t, 8, sized(2, 125), call) }
	// A backlog of expired calls keeps each sweep busy until its round ends.
	keepCalls(t, r.runtime, time.Second)
	latencies()
	time.Sleep(sized(0, time.Second))
	var rates []float64
	duringSweep := func() []time.Duration {
		ctx, stop := context.WithCancel(t.Context())
		var sweeper sync.WaitGroup
		defer sweeper.Wait()
		defer stop()
		sweeper.Go(func() {
			start := time.Now()
			deleted, err := r.runtime.Sweep(ctx)
			if ctx.Err() == nil && (err != nil || *measuring) {
				t.Errorf("the sweep ended before the calls, after %d Runs: %v", deleted, err)
			}
			rates = append(rates, float64(deleted)/time.Since(start).Seconds())
		})
		return latencies()
	}
	// Two slow disk writes are enough to determine the p99 of one round, so the samples of all rounds are
	// combined.
	var with, without []time.Duration
	for range sized(1, 12) {
		without = append(without, latencies()...)
		with = slices.Concat(with, duringSweep(), duringSweep())
		without = append(without, latencies()...)
	}
	p99 := func(took []time.Duration) float64 {
		slices.Sort(took)
		return took[len(took)*99/100].Seconds() * 1000
	}
	idle, sweeping := p99(without), p99(with)
	return []row{
		atMost("Disk, ", late/early, 1.1, times).with("%.1f MB", late),
		atMost("Latency, ", sweeping/idle, 1.2, times).with("%.1f ms, deleting %.0f Runs/s", sweeping, median(rates)),
	}
}
