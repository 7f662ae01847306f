package telemetry

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// collectTimeout limits one collection of the gauges. minCollectInterval is the minimum time between two
	// collections, however often the endpoint is scraped.
	collectTimeout     = 2 * time.Second
	minCollectInterval = 5 * time.Second
)

// Handler serves the metrics in the Prometheus text format. It omits gauges that cannot be
// collected in time.
func (t *Telemetry) Handler(runtime *psych.Runtime) http.Handler {
	t.metrics.engine.Store(bridge.Engine(runtime))
	exposition := promhttp.HandlerFor(t.metrics.registry, promhttp.HandlerOpts{})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.metrics.collect(r.Context(), runtime)
		exposition.ServeHTTP(w, r)
	})
}

// collect updates the gauges. Concurrent scrapes wait for it.
func (m *metrics) collect(ctx context.Context, runtime *psych.Runtime) {
	m.collecting.Lock()
	defer m.collecting.Unlock()
	if time.Since(m.collectedAt) < minCollectInterval {
		return
	}
	// Later scrapes share the result, so the first one must not cancel the collection.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), collectTimeout)
	defer cancel()
	e := m.engine.Load()
	load, err := runtime.Load(ctx)
	set(err, m.runs, map[string]int{"driven": load.Driven, "waiting": load.Waiting})
	usage := runtime.Memory()
	set(nil, m.memory, map[string]int{
		"limit":     int(usage.Limit),
		"in_flight": int(usage.InFlight),
		"histories": int(usage.Histories),
		"cached":    int(usage.Cached),
	})
	set(nil, m.memoryWaiting, map[string]int{"": usage.Waiting})
	set(nil, m.modelQueue, map[string]int{"": e.Budgets.RateLimits.Waiting()})
	m.setAuditFeed(e.Audit)
	held, err := e.Held(ctx)
	m.setConnections(held, err)
	m.setWaits(runtime.Runs().List(ctx, journal.Query{Status: journal.StatusRunning, Limit: psych.MostWaiting}))
	m.collectedAt = time.Now()
}

// setAuditFeed sets the gauges of the audit feed. They are 0 if feed is nil.
func (m *metrics) setAuditFeed(feed *auditfeed.Feed) {
	failing := 0
	if feed.Err() != nil {
		failing = 1
	}
	waitingBytes, _ := feed.Backlog()
	set(nil, m.auditFailing, map[string]int{"": failing})
	set(nil, m.auditWaiting, map[string]int{"": int(waitingBytes)})
}

// setWaits sets the gauges of Runs that wait for a dependency. The data comes from the store, because a
// waiting Run may have no owner, and any process may continue it.
func (m *metrics) setWaits(running []journal.Summary, err error) {
	counts := zero(dependencies)
	earliest := zero(dependencies)
	for _, run := range running {
		dependency := string(run.WaitsFor)
		at := int(run.RetryAt.Unix())
		if !slices.Contains(dependencies, dependency) {
			continue
		}
		counts[dependency]++
		if counts[dependency] == 1 || at < earliest[dependency] {
			earliest[dependency] = at
		}
	}
	set(err, m.waiting, counts)
	set(err, m.nextRetry, earliest)
}

// setConnections sets the gauges of connections.
func (m *metrics) setConnections(held []engine.Connection, err error) {
	states := zero(connectionStates)
	breakers := zero(breakerStates)
	grants := zero(grantStates)
	running := 0
	waiting := 0
	tools := 0
	bytes := 0
	for _, connection := range held {
		states[known(connectionStates, connection.GetState())]++
		breakers[known(breakerStates, connection.GetBreaker())]++
		if grant := connection.GetGrant(); grant != nil {
			grants[known(grantStates, grant.GetState())]++
		}
		running += int(connection.GetCallsInFlight())
		waiting += int(connection.GetCallsWaiting())
		tools += int(connection.GetToolCount())
		bytes += int(connection.GetCatalogueBytes())
	}
	set(err, m.connections, states)
	set(err, m.breakers, breakers)
	set(err, m.grants, grants)
	set(err, m.serverCalls, map[string]int{"running": running, "waiting": waiting})
	set(err, m.tools, map[string]int{"": tools})
	set(err, m.catalogueBytes, map[string]int{"": bytes})
}

// set sets the gauge from counts, whose keys are label values. The key "" is for a gauge without labels. If
// err is not nil, the gauge is omitted instead of being reported as zero.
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

// known returns value if it is one of values, and otherwise "other".
func known(values []string, value string) string {
	if slices.Contains(values, value) {
		return value
	}
	return other
}
