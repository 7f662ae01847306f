package telemetry

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/journal"
)

const (
	// mostPending is how many Runs wait at most to be exported; more are not traced.
	mostPending = 4096
	// mostSpans is from how many spans on no more Runs are added to one request.
	mostSpans = 2000
	// exportTime bounds one request with all its attempts, and partingTime what is sent at
	// the end.
	exportTime  = 30 * time.Second
	partingTime = 5 * time.Second
)

// traces exports the spans of Runs that rest or end. The zero value is not usable, and nil
// traces nothing.
type traces struct {
	Options

	client interface {
		UploadTraces(ctx context.Context, spans []*trace.ResourceSpans) error
	}
	http      *http.Client
	lost      prometheus.Counter
	store     journal.Store
	providers providerNames
	resource  *resource.Resource

	pending chan part
	// ending is closed when only what is pending is still to be exported, stop ends that
	// too, and ended is closed when nothing runs any more.
	ending chan struct{}
	once   sync.Once
	stop   context.CancelFunc
	ended  chan struct{}
}

// part is what was appended to a Run that rests or ends: the records from first to last.
type part struct {
	runID       string
	first, last int64
	// span, if set, is exported instead: a span that is not derived from records.
	span *trace.Span
}

func newTraces(options Options, providers providerNames, lost prometheus.Counter) (*traces, error) {
	t := &traces{
		Options: options, providers: providers, resource: newResource(options.Logger),
		lost: lost, pending: make(chan part, mostPending), ending: make(chan struct{}), ended: make(chan struct{}),
		http: &http.Client{
			Transport: &http.Transport{TLSHandshakeTimeout: partingTime, IdleConnTimeout: exportTime},
			Timeout:   exportTime / 3,
			// The headers may hold a key, which is for this address.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	client := otlptracehttp.NewClient(
		otlptracehttp.WithEndpointURL(strings.TrimSuffix(options.OTLP, "/")+"/v1/traces"), otlptracehttp.WithHTTPClient(t.http),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{
			Enabled: true, InitialInterval: time.Second, MaxInterval: exportTime / 3, MaxElapsedTime: exportTime,
		}),
	)
	if err := client.Start(context.Background()); err != nil {
		return nil, failure.New(failure.KindSpecInvalid, "invalid OTLP settings in the environment: "+err.Error(), err)
	}
	t.client = client
	return t, nil
}

// begin has the Runs of a store traced, until end.
func (t *traces) begin(store journal.Store) {
	var ctx context.Context
	ctx, t.stop = context.WithCancel(context.Background())
	t.store = store
	go t.run(ctx)
}

// parent is the trace context of a call.
func (t *traces) parent(runID, callID string) string {
	traceparent, _ := tracecontext.Format(tracecontext.Run{ID: runID}.Call(callID, t.Sample))
	return traceparent
}

// sampled reports whether a Run's spans are exported.
func (t *traces) sampled(run tracecontext.Run) bool { return t != nil && run.Sampled(t.Sample) }

// recorded queues the spans of a Run that is suspended or finished by records.
func (t *traces) recorded(runID string, records []journal.Record) {
	if t != nil && slices.ContainsFunc(records, closesPart) {
		t.enqueue(part{runID: runID, first: records[0].Seq, last: records[len(records)-1].Seq})
	}
}

// enqueue never blocks. It drops the part if the queue is full.
func (t *traces) enqueue(one part) {
	select {
	case t.pending <- one:
	default:
		t.lost.Inc()
	}
}

// closesPart reports whether the spans that have ended are exported with a record.
func closesPart(record journal.Record) bool {
	kind := record.Entry.Type()
	return kind == journal.TypeSuspended || kind == journal.TypeRunFinished
}

// end exports what is pending, as long as there is time, and returns when nothing runs any
// more.
func (t *traces) end() {
	if t == nil {
		return
	}
	t.once.Do(func() { close(t.ending) })
	defer time.AfterFunc(partingTime, t.stop).Stop()
	<-t.ended
}

func (t *traces) run(ctx context.Context) {
	defer close(t.ended)
	defer t.stop()
	defer t.http.CloseIdleConnections()
	for {
		select {
		case one := <-t.pending:
			t.export(ctx, one)
		case <-t.ending:
			for ctx.Err() == nil && len(t.pending) > 0 {
				t.export(ctx, <-t.pending)
			}
			t.lost.Add(float64(len(t.pending)))
			return
		}
	}
}

// export sends the spans of a part, and those of others that are pending.
func (t *traces) export(ctx context.Context, one part) {
	ctx, cancel := context.WithTimeout(ctx, exportTime)
	defer cancel()
	spans, parts := t.spans(ctx, one), 1
	for ; len(spans) < mostSpans && len(t.pending) > 0; parts++ {
		spans = append(spans, t.spans(ctx, <-t.pending)...)
	}
	if len(spans) == 0 {
		return
	}
	err := t.client.UploadTraces(ctx, []*trace.ResourceSpans{{
		Resource: t.resource,
		ScopeSpans: []*trace.ScopeSpans{{
			Scope: &common.InstrumentationScope{Name: "github.com/psych-systems/psych-go/telemetry"}, SchemaUrl: semconv.SchemaURL, Spans: spans,
		}},
	}})
	if err != nil {
		t.lost.Add(float64(parts))
		t.Logger.Warn("trace export failed", zap.Int("parts", parts), zap.Error(err))
	}
}

// spans reads a Run up to the end of a part, and tells what has ended since the part before.
func (t *traces) spans(ctx context.Context, one part) []*trace.Span {
	if one.span != nil {
		return []*trace.Span{one.span}
	}
	records, err := runlog.Load(ctx, t.store, one.runID, 0, journal.DetailAbridged, math.MaxInt64)
	if err != nil || int64(len(records)) < one.last {
		t.lost.Inc()
		t.Logger.Warn("cannot read a Run's records for tracing", zap.String("run", one.runID), zap.Error(err))
		return nil
	}
	run := runOf(records[0])
	if !t.sampled(run) {
		return nil
	}
	behind := int64(0)
	for _, record := range records[:one.first-1] {
		if closesPart(record) {
			behind = record.Seq
		}
	}
	builder := newSpanBuilder(run, records[0].At, t.providers)
	builder.root.Links = t.link(ctx, cmp.Or(run.Started.Retries, run.Started.Follows))
	var spans []*trace.Span
	for _, record := range records[:one.last] {
		if span := builder.read(record); span != nil && record.Seq > behind {
			spans = append(spans, span)
		}
	}
	return spans
}

// link refers to the span of an earlier Run, if there is one and it is still stored.
func (t *traces) link(ctx context.Context, runID string) []*trace.Span_Link {
	if runID == "" {
		return nil
	}
	first, _ := runlog.One(ctx, t.store, runID, 1, journal.DetailOutline)
	if first.Seq == 0 {
		return nil
	}
	run := runOf(first)
	traceID, spanID := run.TraceID(), run.SpanID()
	return []*trace.Span_Link{{TraceId: traceID[:], SpanId: spanID[:]}}
}

func runOf(first journal.Record) tracecontext.Run {
	started, _ := first.Entry.(journal.RunStarted)
	return tracecontext.Run{ID: first.RunID, Started: &started}
}
