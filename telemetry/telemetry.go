package telemetry

import (
	"cmp"
	"maps"
	"net/http"
	"os"
	"strings"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

// Options configures a [Telemetry].
type Options struct {
	// OTLP is the base URL of a collector; traces are sent to its /v1/traces. Tracing is
	// disabled unless OTLP or Exporter is set.
	OTLP string
	// Transport sends the requests to that collector. If it is nil, they use no proxy and trust the system's certificate
	// authorities.
	Transport http.RoundTripper
	// Exporter receives the spans instead of a collector. It is called from one goroutine, and the program shuts it
	// down after closing the Store of [Telemetry.Around]. Set Sample too, because its default is to trace no Run
	// and log a warning.
	Exporter sdktrace.SpanExporter
	// Sample is the fraction of Runs to trace, from 0 to 1. Every process selects the same
	// Runs. A Run that joins a caller's trace follows the caller's decision instead.
	Sample float64
	// Provider is the gen_ai.provider.name of the default model endpoint.
	Provider string
	// UserKey, if not nil, adds the tenant to each span, and as user.id a hash of the Run's Scope with
	// this key. That hash equals the one of a [psych.Endpoint] with the same key.
	UserKey *secret.Text
	// Logger receives export errors. Nil disables logging.
	Logger *zap.Logger
}

// Telemetry measures and traces one runtime.
type Telemetry struct {
	metrics   *metrics
	standard  *standardMetrics
	active    *activeRuns
	providers providerNames
	// traces is nil if tracing is disabled.
	traces *traces
	// warnInAround means that [noSample] must go to the runtime's logger, because [Options.Logger] is nil.
	warnInAround bool
}

// noSample is the warning for an Exporter without a Sample.
const noSample = "the span exporter will receive no Run that starts its own trace, because telemetry.Options.Sample is 0; set it to 1 to trace all"

// New returns a Telemetry; attach it to a runtime with [Telemetry.Around]. New fails with
// [failure.SpecInvalid] if the OTLP environment variables are invalid, or if both OTLP and Exporter are set.
func New(options Options) (*Telemetry, error) {
	if options.OTLP != "" && options.Exporter != nil {
		return nil, failure.New(failure.KindSpecInvalid, "telemetry has one destination for spans; set either OTLP or Exporter", nil)
	}
	if options.UserKey != nil && options.UserKey.IsZero() {
		return nil, failure.New(failure.KindSpecInvalid, "telemetry's UserKey is empty; pass a random key, or nil", nil)
	}
	hasLogger := options.Logger != nil
	options.Logger = cmp.Or(options.Logger, zap.NewNop())
	t := &Telemetry{metrics: newMetrics(), active: &activeRuns{}, providers: providerNames{"": options.Provider}}
	t.standard = newStandardMetrics(t.metrics.registry)
	hasDestination := options.OTLP != "" || options.Exporter != nil
	if !hasDestination || strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") {
		return t, nil
	}
	if options.Exporter != nil && options.Sample == 0 {
		options.Logger.Warn(noSample)
		t.warnInAround = !hasLogger
	}
	var err error
	t.traces, err = newTraces(options, t.providers, t.metrics.untraced)
	return t, err
}

// SetProvider sets the gen_ai.provider.name of a named model endpoint, which otherwise is
// the endpoint's name. It must be called before [Telemetry.Around].
func (t *Telemetry) SetProvider(endpoint, provider string) {
	t.providers[endpoint] = provider
}

// Around returns options with instrumented stores and models. The options must have a Store. Close the
// returned Store instead of the original one, so that pending spans are flushed. Call Around once.
func (t *Telemetry) Around(options psych.Options) psych.Options {
	if t.warnInAround && options.Logger != nil {
		options.Logger.Warn(noSample)
	}
	if t.traces != nil {
		t.traces.start(options.Store)
		options.TraceParent = t.traces.parent
	}
	options.Store = &observedJournal{Store: options.Store, telemetry: t}
	options.Model = t.observeModel(options.Model)
	options.Models = maps.Clone(options.Models)
	for name, connect := range options.Models {
		options.Models[name] = t.observeModel(connect)
	}
	notify := options.OnSupervision
	options.OnSupervision = func(event psych.Supervision) {
		t.metrics.supervised(event)
		if notify != nil {
			notify(event)
		}
	}
	if options.MCP != nil && options.MCP.TokenStore != nil {
		observed := *options.MCP
		observed.TokenStore = &observedTokens{Store: observed.TokenStore, metrics: t.metrics}
		options.MCP = &observed
	}
	return options
}
