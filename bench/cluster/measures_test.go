package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func median[N int | int64 | float64 | time.Duration](all []N) N {
	slices.Sort(all)
	return all[len(all)/2]
}

// tenantCount is large enough for each node to own at least one tenant's connection.
const tenantCount = 24

// measureRemote compares one-call turns on a local connection, on another node's connection, and without a
// cluster.
func measureRemote(t *testing.T, h *fixture, e effort) string {
	alone := h.alone()
	near, far := h.node(), h.node()
	for _, one := range []*process{alone, near} {
		one.do(request{Do: "list", To: tenantCount, Callers: 8, Times: tenantCount})
	}
	mine, others := near.owned(), far.owned()
	own, remote := slices.Collect(keys(mine))[0], slices.Collect(keys(others))[0]
	took := map[string][]time.Duration{}
	rates := map[string][]float64{}
	for range e.rounds {
		for _, one := range []struct {
			name   string
			by     *process
			tenant int
		}{{"alone", alone, own}, {"own", near, own}, {"remote", near, remote}} {
			about := request{Do: "turns", From: one.tenant, To: one.tenant + 1, Turns: e.turns, Callers: 1, Times: e.times}
			done := one.by.do(about)
			took[one.name] = append(took[one.name], median(done.Took))
			about.Callers, about.Times = 64, 4*e.times
			done = one.by.do(about)
			rates[one.name] = append(rates[one.name], float64(about.Times*about.Turns)/done.Whole.Seconds())
		}
	}
	p50 := func(name string) time.Duration { return median(took[name]).Round(10 * time.Microsecond) }
	return fmt.Sprintf("| Latency of a durable turn with one call: connection on another node against a local one | %.2f times | none |  | "+
		"remote %s, local %s, standalone %s; with 64 callers %.0f, %.0f and %.0f calls/s |",
		float64(p50("remote"))/float64(p50("own")), p50("remote"), p50("own"), p50("alone"),
		median(rates["remote"]), median(rates["own"]), median(rates["alone"]))
}

func keys(of map[int]bool) func(yield func(int) bool) {
	return func(yield func(int) bool) {
		for one := range of {
			if !yield(one) {
				return
			}
		}
	}
}

// measureKills repeatedly kills a node and then requests all of its connections concurrently.
func measureKills(t *testing.T, h *fixture, e effort) string {
	stays := h.node()
	h.node()
	var waits []time.Duration
	for range e.kills {
		dies := h.node()
		dies.do(request{Do: "list", To: tenantCount, Callers: 8, Times: tenantCount})
		lost := slices.Collect(keys(dies.owned()))
		dies.kill()
		waits = append(waits, slices.Max(listLatencies(stays, lost)))
	}
	return fmt.Sprintf("| Recovery of a killed node's connections | %.2f s | none |  | lease %s; worst of %d kills %.2f s |",
		median(waits).Seconds(), h.lease, e.kills, slices.Max(waits).Seconds())
}

// listLatencies lists the tenants' tools concurrently on a node, and returns the latencies.
func listLatencies(by *process, tenants []int) []time.Duration {
	if len(tenants) == 0 {
		return []time.Duration{0}
	}
	// One command covers the whole range; unaffected tenants respond immediately.
	first, last := slices.Min(tenants), slices.Max(tenants)
	return by.do(request{Do: "list", From: first, To: last + 1, Callers: last - first + 1, Times: last - first + 1}).Took
}
