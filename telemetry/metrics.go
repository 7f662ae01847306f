package telemetry

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// metrics holds the counters, which are updated as events happen, and the gauges, which are collected on a
// scrape.
type metrics struct {
	registry *prometheus.Registry

	turns, startedRuns, failedAppends, untraced      prometheus.Counter
	modelCalls, toolCalls, appends                   prometheus.Histogram
	finishedRuns, suspensions, outcomes, failures    *prometheus.CounterVec
	tokens, exchanges, restarts                      *prometheus.CounterVec
	runs, connections, breakers, grants, serverCalls *prometheus.GaugeVec
	tools, catalogueBytes                            *prometheus.GaugeVec
	compactions, rejectedOutputs, omittedTools       prometheus.Counter
	waits, modelWaits                                *prometheus.CounterVec
	memory, memoryWaiting, modelQueue                *prometheus.GaugeVec
	waiting, nextRetry                               *prometheus.GaugeVec
	auditFailing, auditWaiting                       *prometheus.GaugeVec

	// collecting guards collectedAt, the time when the gauges were last collected.
	collecting  sync.Mutex
	collectedAt time.Time
	// engine supplies the counters that no record or event shows. It is nil until a handler is created.
	engine atomic.Pointer[engine.Engine]
}

// The values of labels. Any other value is reported as "other".
var (
	tokenKinds       = []string{"input", "output", "cache_read", "cache_write", "reasoning"}
	actors           = []string{"connection", "catalog", "tokenrefresh", "run", "scheduler", supervise.Pool, supervise.Runs, supervise.Router, supervise.Carrier}
	connectionStates = []string{"idle", "connecting", "ready", "backing-off", "closed"}
	breakerStates    = []string{"closed", "half-open", "open"}
	grantStates      = []string{"none", "acquiring", "valid", "refreshing", "backing-off", "needs-authorization"}

	dependencies = []string{
		string(journal.DependencyModel), string(journal.DependencyMCPServer), string(journal.DependencySecrets),
		string(journal.DependencyTokenStore), string(journal.DependencyLease), string(journal.DependencyTask), string(journal.DependencyMemory),
		string(journal.DependencyAgent), string(journal.DependencyAuditFeed),
	}
)

const other = "other"

func newMetrics() *metrics {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	with := promauto.With(registry)
	counter := func(name, help string) prometheus.Counter {
		return with.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	counters := func(name, help string, labels ...string) *prometheus.CounterVec {
		return with.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	gauges := func(name, help string, labels ...string) *prometheus.GaugeVec {
		return with.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
	}
	seconds := func(name, help string, shortest float64) prometheus.Histogram {
		return with.NewHistogram(prometheus.HistogramOpts{Name: name, Help: help, Buckets: prometheus.ExponentialBuckets(shortest, 2, 14)})
	}
	m := &metrics{
		registry:      registry,
		startedRuns:   counter("psych_runs_started_total", "Runs started or queued."),
		finishedRuns:  counters("psych_runs_finished_total", "Runs finished, by final state.", "state"),
		suspensions:   counters("psych_runs_suspended_total", "Run suspensions, by reason.", "reason"),
		turns:         counter("psych_turns_total", "Turns started."),
		modelCalls:    seconds("psych_model_call_seconds", "Duration of model calls.", 0.05),
		tokens:        counters("psych_model_tokens_total", "Tokens reported by model endpoints. Output includes reasoning.", "kind"),
		toolCalls:     seconds("psych_tool_call_seconds", "Duration of tool calls, excluding refused calls.", 0.002),
		outcomes:      counters("psych_tool_calls_total", "Tool calls, by outcome.", "outcome"),
		failures:      counters("psych_failures_total", "Failed Runs and tool calls, by error kind.", "of", "kind"),
		appends:       seconds("psych_journal_append_seconds", "Duration of journal appends.", 0.0002),
		failedAppends: counter("psych_journal_append_failures_total", "Failed journal appends, excluding conflicts."),
		exchanges:     counters("psych_oauth_tokens_total", "OAuth tokens obtained, by kind: first or refresh.", "kind"),
		restarts:      counters("psych_actor_failures_total", "Actor failures, by supervisor decision.", "actor", "decision"),
		untraced:      counter("psych_traces_lost_total", "Trace segments that could not be exported."),
		runs:          gauges("psych_runs", "Runs executing in this process (driven) and queued in the store (waiting).", "state"),
		connections:   gauges("psych_connections", "MCP connections in this process, by state.", "state"),
		breakers:      gauges("psych_connection_breakers", "MCP connections in this process, by circuit breaker state.", "state"),
		grants:        gauges("psych_oauth_grants", "OAuth grants of this process's MCP connections, by state.", "state"),
		serverCalls:   gauges("psych_connection_calls", "MCP calls in flight (running) and queued (waiting).", "state"),
		tools:         gauges("psych_catalogue_tools", "Tools in this process's cached tool lists."),
		catalogueBytes: gauges("psych_catalogue_bytes",
			"Size of the cached tool names, descriptions and schemas."),
		compactions:     counter("psych_context_compactions_total", "Conversations shortened to fit a context window."),
		rejectedOutputs: counter("psych_outputs_rejected_total", "Responses sent back for repair because they did not match the output schema."),
		omittedTools:    counter("psych_tools_omitted_total", "Tools omitted from model requests because the endpoint cannot accept them."),
		waits:           counters("psych_retries_scheduled_total", "Retries scheduled because a dependency was unavailable.", "dependency"),
		modelWaits:      counters("psych_model_waits_total", "Retries scheduled for a model, by reason: outage or rate_limit.", "reason"),
		modelQueue:      gauges("psych_model_queue_waiting", "Runs in this process whose request is queued for a model's rate limit."),
		waiting:         gauges("psych_runs_waiting_for", "Runs in the store that wait for an unavailable dependency.", "dependency"),
		memory:          gauges("psych_memory_bytes", "The memory budget, and its use by data in flight, histories and caches.", "part"),
		memoryWaiting:   gauges("psych_memory_waiting", "Responses, requests and reads that wait for memory."),
		nextRetry:       gauges("psych_next_retry_timestamp_seconds", "Unix time of the earliest scheduled retry, or 0 if there is none.", "dependency"),
		auditFailing:    gauges("psych_audit_feed_failing", "1 while this process cannot write its audit feed, and otherwise 0."),
		auditWaiting:    gauges("psych_audit_feed_waiting_bytes", "Size of the audit feed's lines that wait in memory."),
	}
	runtimeCounter := func(name, help string, count func(*engine.Engine) int64) {
		with.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, func() float64 {
			if e := m.engine.Load(); e != nil {
				return float64(count(e))
			}
			return 0
		})
	}
	runtimeCounter("psych_pins_withheld_total", "Tools and server instructions withheld because they differ from the pins, counted per use of a tool list.",
		func(e *engine.Engine) int64 { return e.Targets.Pins.Withheld() })
	runtimeCounter("psych_tools_relabeled_total", "Tools that their server gave a less dangerous class.",
		func(e *engine.Engine) int64 { return e.Targets.Classes.Count() })
	runtimeCounter("psych_journal_lost_records_total", "Records that the database acknowledged and then lost in a failover.",
		func(e *engine.Engine) int64 { return e.Commits.Lost() })
	runtimeCounter("psych_schedules_paused_total", "Schedules paused because of failures or lost access.",
		func(e *engine.Engine) int64 { return e.Schedules.Pauses() })
	runtimeCounter("psych_sweep_failures_total", "Sweeps that failed to delete some expired data.",
		func(e *engine.Engine) int64 { return e.Data.FailedSweeps() })
	runtimeCounter("psych_audit_feed_lost_lines_total", "Lines of the audit feed that were dropped because too many were waiting.",
		func(e *engine.Engine) int64 {
			_, lostLines := e.Audit.Backlog()
			return lostLines
		})
	m.registerWarnings(with)
	m.initSeries()
	return m
}

// registerWarnings adds a series of psych_warnings_total for each code.
func (m *metrics) registerWarnings(with promauto.Factory) {
	for _, row := range warning.Table {
		options := prometheus.CounterOpts{
			Name:        "psych_warnings_total",
			Help:        "Losses that did not fail a Run, and losses outside Runs, by code.",
			ConstLabels: prometheus.Labels{"code": string(row.Code)},
		}
		with.NewCounterFunc(options, func() float64 {
			if e := m.engine.Load(); e != nil {
				return float64(e.Warnings.Count(row.Code))
			}
			return 0
		})
	}
}

// initSeries creates every series at zero, so that its first increment shows as a change. Of the failure kinds
// it creates only the internal one, which indicates a bug in the runtime.
func (m *metrics) initSeries() {
	for vector, values := range map[*prometheus.CounterVec][]string{
		m.finishedRuns: {string(journal.StateCompleted), string(journal.StateFailed), string(journal.StateAborted), string(journal.StateAbandoned)},
		m.suspensions:  {string(journal.ReasonApproval), string(journal.ReasonAuthorization), string(journal.ReasonInput)},
		m.outcomes:     {string(journal.OutcomeOK), string(journal.OutcomeError), string(journal.OutcomeRefused), string(journal.OutcomeUnknown)},
		m.waits:        dependencies,
		m.modelWaits:   {"outage", "rate_limit"},
		m.tokens:       tokenKinds,
		m.exchanges:    {"first", "refresh"},
	} {
		for _, value := range values {
			vector.WithLabelValues(value)
		}
	}
	for _, actor := range actors {
		m.restarts.WithLabelValues(actor, "restart")
		m.restarts.WithLabelValues(actor, "give up")
	}
	m.failures.WithLabelValues("run", string(failure.KindInternal))
	m.failures.WithLabelValues("call", string(failure.KindInternal))
}

// recorded updates the counters with appended records.
func (m *metrics) recorded(records []journal.Record, gateway bool) {
	suspended := false
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.RunStarted:
			m.startedRuns.Inc()
		case journal.TurnStarted:
			m.turns.Inc()
		case journal.ModelCallFinished:
			if gateway { // the record holds the client's request
				continue
			}
			m.modelCalls.Observe(float64(entry.DurationMS) / 1000)
			m.countTokens(entry.Usage)
			m.omittedTools.Add(float64(len(entry.OmittedTools)))
		case journal.ContextCompacted:
			m.compactions.Inc()
			m.countTokens(entry.Usage)
		case journal.ModelCallDiscarded:
			m.countTokens(entry.Usage)
		case journal.OutputRejected:
			m.rejectedOutputs.Inc()
		case journal.RetryScheduled:
			m.countWait(entry)
		case journal.ToolCallFinished:
			m.outcomes.WithLabelValues(string(entry.Outcome)).Inc()
			if entry.Outcome != journal.OutcomeRefused {
				m.toolCalls.Observe(float64(entry.DurationMS) / 1000)
			}
			m.failed("call", entry.Error)
		case journal.Suspended:
			if !suspended { // there is one record for each wait
				m.suspensions.WithLabelValues(string(entry.Reason)).Inc()
			}
			suspended = true
		case journal.RunFinished:
			m.finishedRuns.WithLabelValues(string(entry.State)).Inc()
			m.failed("run", entry.Error)
		}
	}
}

func (m *metrics) countWait(wait journal.RetryScheduled) {
	m.waits.WithLabelValues(known(dependencies, string(wait.Dependency))).Inc()
	switch {
	case wait.Dependency != journal.DependencyModel:
	case wait.RateLimited:
		m.modelWaits.WithLabelValues("rate_limit").Inc()
	default:
		m.modelWaits.WithLabelValues("outage").Inc()
	}
}

func (m *metrics) countTokens(usage model.Usage) {
	for i, count := range []*int64{usage.Input, usage.Output, usage.CacheRead, usage.CacheWrite, usage.Reasoning} {
		if count != nil && *count > 0 {
			m.tokens.WithLabelValues(tokenKinds[i]).Add(float64(*count))
		}
	}
}

// failed counts a failure. An unknown kind counts as internal, which limits the label's values.
func (m *metrics) failed(of string, why *journal.Error) {
	if why != nil {
		m.failures.WithLabelValues(of, string(failure.New(why.Kind, "", nil).Kind())).Inc()
	}
}

func (m *metrics) obtained(refreshed bool) {
	kind := "first"
	if refreshed {
		kind = "refresh"
	}
	m.exchanges.WithLabelValues(kind).Inc()
}

// supervised counts a supervisor's decision about a failed actor.
func (m *metrics) supervised(event psych.Supervision) {
	switch event.Decision {
	case supervision.Restart, supervision.RestartTop:
		m.restarts.WithLabelValues(known(actors, event.Actor), "restart").Inc()
	case supervision.GiveUp:
		m.restarts.WithLabelValues(known(actors, event.Actor), "give up").Inc()
	}
}
