package telemetry

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// lookTime bounds a look at a runtime, and lookEvery is how often is looked at most,
	// however many ask.
	lookTime  = 2 * time.Second
	lookEvery = 5 * time.Second
)

// look is when the runtime was looked at last.
type look struct {
	mu sync.Mutex
	at time.Time
}

// Handler serves the metrics in the Prometheus text format. It omits gauges that cannot be
// collected in time.
func (t *Telemetry) Handler(runtime *psych.Runtime) http.Handler {
	exposition := promhttp.HandlerFor(t.metrics.registry, promhttp.HandlerOpts{})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.metrics.lookAt(r.Context(), runtime)
		exposition.ServeHTTP(w, r)
	})
}

// lookAt sets the gauges; meanwhile others wait.
func (m *metrics) lookAt(ctx context.Context, runtime *psych.Runtime) {
	m.look.mu.Lock()
	defer m.look.mu.Unlock()
	if time.Since(m.look.at) < lookEvery {
		return
	}
	// What one asker began is there for the next, so that it does not end with the first.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookTime)
	defer cancel()
	load, err := runtime.Load(ctx)
	set(err, m.runs, map[string]int{"driven": load.Driven, "waiting": load.Waiting})
	usage := runtime.Memory()
	set(nil, m.memory, map[string]int{"limit": int(usage.Limit), "in_flight": int(usage.InFlight), "histories": int(usage.Histories)})
	set(nil, m.memoryWaiting, map[string]int{"": usage.Waiting})
	held, err := runtime.Held(ctx)
	m.connected(held, err)
	m.setWaits(runtime.Runs().List(ctx, journal.Query{Status: journal.StatusRunning, Limit: psych.MostWaiting}))
	m.look.at = time.Now()
}

// setWaits sets the gauges of Runs that wait for a dependency. They come from the store,
// because a released Run may be continued by any process.
func (m *metrics) setWaits(running []journal.Summary, err error) {
	counts, earliest := zero(dependencies), zero(dependencies)
	for _, run := range running {
		dependency, at := string(run.WaitsFor), int(run.RetryAt.Unix())
		if !slices.Contains(dependencies, dependency) {
			continue
		}
		if counts[dependency]++; counts[dependency] == 1 || at < earliest[dependency] {
			earliest[dependency] = at
		}
	}
	set(err, m.waiting, counts)
	set(err, m.nextRetry, earliest)
}

// connected sets what is told of connections.
func (m *metrics) connected(held []psych.Connection, err error) {
	states, breakers, grants := zero(connecting), zero(breaking), zero(authorizing)
	running, waiting, tools, bytes := 0, 0, 0, 0
	for _, one := range held {
		states[known(connecting, one.State)]++
		breakers[known(breaking, one.Breaker)]++
		if one.Grant != nil {
			grants[known(authorizing, one.Grant.State)]++
		}
		running, waiting = running+one.CallsInFlight, waiting+one.CallsWaiting
		tools, bytes = tools+one.Tools, bytes+int(one.CatalogueBytes)
	}
	set(err, m.connections, states)
	set(err, m.breakers, breakers)
	set(err, m.grants, grants)
	set(err, m.serverCalls, map[string]int{"running": running, "waiting": waiting})
	set(err, m.tools, map[string]int{"": tools})
	set(err, m.catalogueBytes, map[string]int{"": bytes})
}

// set sets a gauge by the values of its label, "" for one without a label. What could not be
// found out is no zero: it is not there.
func set(err error, gauge *prometheus.GaugeVec, counts map[string]int) {
	if err != nil {
		gauge.Reset()
		return
	}
	for value, count := range counts {
		if value == "" {
			gauge.WithLabelValues().Set(float64(count))
		} else {
			gauge.WithLabelValues(value).Set(float64(count))
		}
	}
}

func zero(values []string) map[string]int {
	counts := make(map[string]int, len(values))
	for _, value := range values {
		counts[value] = 0
	}
	return counts
}

// known is a value of a label, or other for one that is none.
func known(values []string, value string) string {
	if slices.Contains(values, value) {
		return value
	}
	return other
}
