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
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	semconv "go.opentelemetry.io/otel/semconv/v1.41.0"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	resource "go.opentelemetry.io/proto/otlp/resource/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/panics"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

const (
	// maxPending limits the export queue. Further segments are dropped.
	maxPending = 4096
	// maxBatchSpans is the span count at which an export request stops accepting Runs.
	maxBatchSpans = 2000
	// maxBatchBytes limits a request, unless it has only one span. Many collectors reject more than 4 MiB.
	maxBatchBytes = 3 << 20
	// exportTimeout limits one request including its retries. flushTimeout limits the export at shutdown.
	exportTimeout = 30 * time.Second
	flushTimeout  = 5 * time.Second
	// warningInterval is the least time between two warnings about failed exports.
	warningInterval = 5 * time.Minute
)

// traces exports the spans of Runs when they suspend or finish. The zero value is not usable, and a nil
// pointer disables tracing.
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
	content   contentPolicy

	// warned is when a failed export was last logged, and unreported counts the segments that have failed since. Only
	// the exporting goroutine uses them.
	warned     time.Time
	unreported int
	// collectorWarned is when a collector's warning was last logged. Only the exporting goroutine uses it.
	collectorWarned time.Time

	pending chan segment
	// closing is closed to flush the queue, and stop aborts the flush. done is closed when the exporter has
	// exited.
	closing chan struct{}
	once    sync.Once
	stop    context.CancelFunc
	done    chan struct{}
}

// segment identifies the records of one append that suspended or finished a Run. first and last are their
// sequence numbers.
type segment struct {
	runID       string
	first, last int64
	// span, if not nil, is exported instead of spans derived from records.
	span *trace.Span
	// content belongs to that span, and counts against the tenant's limit while it is queued.
	tenant  string
	content []attribute.KeyValue
}

func newTraces(options Options, providers providerNames, lost prometheus.Counter) (*traces, error) {
	if options.Transport == nil {
		options.Transport = &http.Transport{TLSHandshakeTimeout: flushTimeout, IdleConnTimeout: exportTimeout}
	}
	t := &traces{
		Options:   options,
		providers: providers,
		resource:  newResource(options.Logger),
		lost:      lost,
		pending:   make(chan segment, maxPending),
		closing:   make(chan struct{}),
		done:      make(chan struct{}),
		http: &http.Client{
			Transport: options.Transport,
			Timeout:   exportTimeout / 3,
			// The headers may hold a key, which must not be sent to another address.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
	if options.Exporter != nil {
		t.client = exporterClient{exporter: options.Exporter, logger: options.Logger}
		return t, nil
	}
	client := otlptracehttp.NewClient(
		otlptracehttp.WithEndpointURL(strings.TrimSuffix(options.OTLP, "/")+"/v1/traces"), otlptracehttp.WithHTTPClient(t.http),
		otlptracehttp.WithRetry(otlptracehttp.RetryConfig{
			Enabled:         true,
			InitialInterval: time.Second,
			MaxInterval:     exportTimeout / 3,
			MaxElapsedTime:  exportTimeout,
		}),
	)
	if err := client.Start(context.Background()); err != nil {
		return nil, failure.New(failure.KindSpecInvalid, "invalid OTLP settings in the environment: "+err.Error(), err)
	}
	t.client = client
	return t, nil
}

// start exports the Runs of a store until shutdown is called.
func (t *traces) start(store journal.Store) {
	var ctx context.Context
	ctx, t.stop = context.WithCancel(context.Background())
	t.store = store
	go t.run(ctx)
}

// parent returns the W3C traceparent of a call.
func (t *traces) parent(runID, callID string) string {
	traceparent, _ := tracecontext.Format(tracecontext.Run{ID: runID}.Call(callID, t.Sample))
	return traceparent
}

// sampled reports whether a Run's spans are exported.
func (t *traces) sampled(run tracecontext.Run) bool { return t != nil && run.Sampled(t.Sample) }

// recorded queues an export of the Run's spans if the appended records suspend or finish the Run.
func (t *traces) recorded(runID string, records []journal.Record) {
	if t != nil && slices.ContainsFunc(records, endsSegment) {
		t.enqueue(segment{runID: runID, first: records[0].Seq, last: records[len(records)-1].Seq})
	}
}

// enqueue never blocks. It drops the segment if the queue is full.
func (t *traces) enqueue(segment segment) {
	select {
	case t.pending <- segment:
	default:
		t.content.reserve(segment.tenant, -contentSize(segment.content))
		t.lost.Inc()
	}
}

// modelCalled queues the span of a model call. The span has no content if too much is already queued.
func (t *traces) modelCalled(run tracecontext.Run, call *modelCall) {
	finished := segment{span: call.span(run), tenant: run.Started.Scope.Tenant}
	t.identify(run.Started.Scope, finished.span)
	if t.content.includes(finished.tenant) {
		if content := modelContent(call); t.content.reserve(finished.tenant, contentSize(content)) {
			finished.content = content
		} else {
			annotate(finished.span, contentDropped)
		}
	}
	t.enqueue(finished)
}

// endsSegment reports whether a record triggers the export of the finished spans.
func endsSegment(record journal.Record) bool {
	kind := record.Entry.Type()
	return kind == journal.TypeSuspended || kind == journal.TypeRunFinished
}

// shutdown exports the pending segments, for at most flushTimeout, and waits for the exporter to exit.
func (t *traces) shutdown() {
	if t == nil {
		return
	}
	t.once.Do(func() { close(t.closing) })
	defer time.AfterFunc(flushTimeout, t.stop).Stop()
	<-t.done
}

func (t *traces) run(ctx context.Context) {
	defer close(t.done)
	defer t.stop()
	defer t.http.CloseIdleConnections()
	for ctx.Err() == nil {
		select {
		case segment := <-t.pending:
			t.export(ctx, segment)
		case <-t.closing:
			if len(t.pending) == 0 {
				return
			}
			t.export(ctx, <-t.pending)
		}
	}
	t.lost.Add(float64(len(t.pending))) // the flush has timed out
}

// export sends the spans of the given segment and of other pending segments, in as few requests as their size allows.
func (t *traces) export(ctx context.Context, segment segment) {
	ctx, cancel := context.WithTimeout(ctx, exportTimeout)
	defer cancel()
	spans := t.spans(ctx, segment)
	segments := 1
	for size := sizeOf(spans...); len(spans) < maxBatchSpans && size < maxBatchBytes && len(t.pending) > 0; segments++ {
		more := t.spans(ctx, <-t.pending)
		spans = append(spans, more...)
		size += sizeOf(more...)
	}
	for len(spans) > 0 {
		count := 1
		for size := sizeOf(spans[0]); count < len(spans); count++ {
			size += sizeOf(spans[count])
			if size > maxBatchBytes {
				break
			}
		}
		err := t.upload(ctx, spans[:count])
		if isCollectorWarning(err) {
			t.logCollectorWarning(err)
		} else if err != nil {
			t.lost.Add(float64(segments))
			t.warnOfFailure(segments, err)
			return
		}
		spans = spans[count:]
	}
}

// warnOfFailure logs a failed export, unless one was logged within the last warningInterval. A warning counts the
// segments that were lost since the previous one.
func (t *traces) warnOfFailure(segments int, err error) {
	t.unreported += segments
	if time.Since(t.warned) < warningInterval {
		return
	}
	t.Logger.Warn("trace export failed", zap.Int("parts", t.unreported), zap.Duration("next_warning_after", warningInterval), zap.Error(err))
	t.warned = time.Now()
	t.unreported = 0
}

func sizeOf(spans ...*trace.Span) (size int) {
	for _, span := range spans {
		size += proto.Size(span)
	}
	return size
}

func (t *traces) upload(ctx context.Context, spans []*trace.Span) error {
	return t.client.UploadTraces(ctx, []*trace.ResourceSpans{{
		Resource: t.resource,
		ScopeSpans: []*trace.ScopeSpans{{
			Scope:     &common.InstrumentationScope{Name: "github.com/psych-systems/psych-go/telemetry"},
			SchemaUrl: semconv.SchemaURL,
			Spans:     spans,
		}},
	}})
}

// spans returns the spans that finished after the previous segment of a Run and up to the end of this one.
func (t *traces) spans(ctx context.Context, segment segment) []*trace.Span {
	if segment.span != nil {
		t.content.reserve(segment.tenant, -contentSize(segment.content))
		if t.content.includes(segment.tenant) { // the operator may have removed the tenant since
			annotate(segment.span, segment.content...)
		}
		return []*trace.Span{segment.span}
	}
	records, err := panics.Call(t.Logger, func() ([]journal.Record, error) {
		return runlog.Load(ctx, t.store, segment.runID, 0, journal.DetailAbridged, math.MaxInt64)
	})
	if err != nil || int64(len(records)) < segment.last {
		t.lost.Inc()
		t.Logger.Warn("cannot read a Run's records for tracing", zap.String("run", segment.runID), zap.Error(err))
		return nil
	}
	run := runOf(records[0])
	if !t.sampled(run) {
		return nil
	}
	exportedUpTo := int64(0)
	for _, record := range records[:segment.first-1] {
		if endsSegment(record) {
			exportedUpTo = record.Seq
		}
	}
	builder := newSpanBuilder(run, records[0].At, t.providers)
	hasContent := t.content.includes(run.Started.Scope.Tenant)
	builder.root.Links = t.link(ctx, cmp.Or(run.Started.Retries, run.Started.Follows))
	var spans []*trace.Span
	for _, record := range records[:segment.last] {
		builder.hasContent = hasContent && record.Seq > exportedUpTo
		if span := builder.read(record); span != nil && record.Seq > exportedUpTo {
			spans = append(spans, span)
		}
	}
	t.identify(run.Started.Scope, spans...)
	return spans
}

// identify adds the tenant and the user's hash to spans, if [Options.UserKey] is set. Langfuse filters each span by its own
// attributes, and only by those of its metadata that have their own key, so every span gets them, and the tenant twice.
func (t *traces) identify(scope messages.Scope, spans ...*trace.Span) {
	if t.UserKey == nil {
		return
	}
	user := provider.UserHash(*t.UserKey, scope)
	for _, span := range spans {
		annotate(span, semconv.UserID(user), attribute.String("psych.tenant", scope.Tenant), attribute.String("langfuse.trace.metadata.tenant", scope.Tenant))
	}
}

// link refers to the span of an earlier Run, if there is one and it is still stored.
func (t *traces) link(ctx context.Context, runID string) []*trace.Span_Link {
	defer panics.Recover(t.Logger, nil)
	if runID == "" {
		return nil
	}
	first, _ := runlog.One(ctx, t.store, runID, 1, journal.DetailOutline)
	if first.Seq == 0 {
		return nil
	}
	run := runOf(first)
	traceID := run.TraceID()
	spanID := run.SpanID()
	return []*trace.Span_Link{{TraceId: traceID[:], SpanId: spanID[:]}}
}

func runOf(first journal.Record) tracecontext.Run {
	started, _ := first.Entry.(journal.RunStarted)
	return tracecontext.Run{ID: first.RunID, Started: &started}
}
