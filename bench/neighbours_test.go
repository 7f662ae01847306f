package bench_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var _ = registerGroup("neighbours", measureNeighbours)

const (
	// requestInterval is the time between a tenant's requests at the default rate limit.
	requestInterval = 10 * time.Millisecond
	// minIncrease is the smallest increase, in ms, that counts as measured. Below it, the ratio would amplify noise.
	minIncrease = 1.0
)

// tenantRequest is the nth request of a busy tenant, sent by one of its callers.
type tenantRequest func(ctx context.Context, caller, n int) error

// measureNeighbours compares how much each noisy neighbour and an ordinary tenant delay the starts of a quiet tenant.
func measureNeighbours(t testing.TB, _ effort) []row {
	binary, database := testenv.RuntimeBinary(t), startDatabase(t)
	var rows []row
	for _, one := range neighbours {
		t.(*testing.T).Run(one.name, func(t *testing.T) { // each has its own server, which exits before the next starts
			rows = append(rows, one.measure(t, startSharedNode(t, binary, database, one)))
		})
	}
	if len(rows) == 0 {
		return nil
	}
	return worstOf("Added p99 start latency beside a noisy tenant, against an ordinary one", rows...)
}

// measure runs the noisy side last, because its data and its background work would affect the other sides. Each
// side is the median of several windows, because one stall of the machine decides the p99 of a single window.
func (n neighbour) measure(t testing.TB, node *sharedNode) row {
	var worst float64
	quiet := func(windows int) (p99 float64, lost int) {
		var each []float64
		for range windows {
			one, lostNow := node.quietP99(t, cmp.Or(n.quietTask, "reply"), cmp.Or(n.quietInterval, requestInterval), sized(0, 2*time.Second))
			each, lost = append(each, one), lost+lostNow
		}
		t.Logf("p99 of each window: %.1f ms", each)
		worst = slices.Max(each)
		return median(each), lost
	}
	windows := sized(1, 5)
	quiet(1) // warm-up
	alone, lostAlone := quiet(windows)

	request := func(ctx context.Context, _, _ int) error { return node.complete(ctx, "ordinary", "") }
	if n.ordinary != nil {
		request = n.ordinary(t, node)
	}
	stop := keepBusy(t, n.callers, false, request)
	ordinary, lostOrdinary := quiet(windows)
	stop()

	stop = keepBusy(t, n.callers, n.blocks, n.prepare(t, node))
	noisy, lost := quiet(windows)
	stop()

	if lostAlone+lostOrdinary > 0 || lost > 0 && !*measuring {
		t.Errorf("the quiet tenant lost %d starts alone, %d beside the ordinary tenant and %d beside the noisy one", lostAlone, lostOrdinary, lost)
	}
	result := atMost(n.name, max(noisy-alone, 0)/max(ordinary-alone, minIncrease), 3, times).
		with("%.1f ms against %.1f, alone %.1f, worst window %.0f", noisy, ordinary, alone, worst)
	if lost > 0 {
		result = result.with("%s; %d starts lost", result.detail, lost)
		result.load = max(result.load, 2) // a lost start misses the target, even below the 99th percentile
	}
	return result
}

// keepBusy sends requests from several callers until stop is called. Together they send at most one per
// [requestInterval]. Unless the requests block, it returns after the first response.
func keepBusy(t testing.TB, callers int, blocks bool, send tenantRequest) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	var sent atomic.Int64
	responded := make(chan struct{})
	notify := sync.OnceFunc(func() { close(responded) })
	ticker := time.NewTicker(requestInterval)
	for caller := range callers {
		group.Go(func() {
			defer notify()
			for {
				select {
				case <-ctx.Done():
					return
				case <-ticker.C:
				}
				if err := send(ctx, caller, int(sent.Add(1))); err != nil && ctx.Err() == nil && !errors.Is(err, errThrottled) {
					t.Error(err)
					return
				}
				notify()
			}
		})
	}
	if !blocks {
		<-responded
	}
	time.Sleep(sized(2*requestInterval, 500*time.Millisecond)) // the load builds up
	return func() {
		cancel()
		group.Wait()
		ticker.Stop()
	}
}

// quietP99 starts the quiet tenant's Runs on a fixed schedule, so that a stall delays every start that is due during it.
// It returns their p99 latency in ms, and the number of starts that failed or timed out. Those count as the timeout.
func (s *sharedNode) quietP99(t testing.TB, task string, interval, window time.Duration) (p99 float64, lost int) {
	timeout := sized(time.Minute, 5*time.Second)
	took := make([]time.Duration, max(2, window/interval))
	var group sync.WaitGroup
	var logOnce sync.Once
	first := time.Now()
	for i := range took {
		due := first.Add(time.Duration(i) * interval)
		time.Sleep(time.Until(due))
		group.Go(func() {
			ctx, cancel := context.WithDeadline(t.Context(), due.Add(timeout))
			defer cancel()
			at, err := s.reachModel(ctx, "quiet", task)
			if took[i] = at.Sub(due); err != nil {
				took[i] = timeout
				logOnce.Do(func() { t.Logf("a start of the quiet tenant failed: %v", err) })
			}
		})
	}
	group.Wait()
	slices.Sort(took)
	firstLost, _ := slices.BinarySearch(took, timeout)
	return took[(len(took)-1)*99/100].Seconds() * 1000, len(took) - firstLost
}
