package runs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/telemetry"
)

func warningLogger() (*zap.Logger, *observer.ObservedLogs) {
	core, logs := observer.New(zap.WarnLevel)
	return zap.New(core), logs
}

func TestHostTool_BrokenConnectionIsUnknown(t *testing.T) {
	t.Parallel()
	abort := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	abortBody := func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "paid")
		_ = http.NewResponseController(w).Flush()
		abort(w, r)
	}
	for name, test := range map[string]struct {
		handler       http.HandlerFunc
		http2, closed bool
		want          journal.Outcome
	}{
		"no response":              {handler: abort, want: journal.OutcomeUnknown},
		"truncated body":           {handler: abortBody, want: journal.OutcomeUnknown},
		"no response in HTTP/2":    {handler: abort, http2: true, want: journal.OutcomeUnknown},
		"truncated body in HTTP/2": {handler: abortBody, http2: true, want: journal.OutcomeUnknown},
		"failed dial":              {handler: abort, closed: true, want: journal.OutcomeError},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewUnstartedServer(test.handler)
			server.EnableHTTP2 = test.http2
			server.StartTLS()
			defer server.Close()
			if test.closed {
				server.Close()
			}
			_, got := callRefund(t, psych.Options{}, refundTool(func(ctx context.Context) (any, error) {
				request, _ := http.NewRequestWithContext(ctx, http.MethodPost, server.URL, strings.NewReader("pay"))
				response, err := server.Client().Do(request)
				if err != nil {
					return nil, fmt.Errorf("pay: %w", err)
				}
				defer response.Body.Close()
				return io.ReadAll(response.Body)
			}))
			if call := got.Finished["a"]; call.Outcome != test.want {
				t.Errorf("the outcome is %s, want %s: %s", call.Outcome, test.want, call.Result)
			}
		})
	}
}

func TestHostTool_ExplainsAnOmittedResult(t *testing.T) {
	t.Parallel()
	mean := refundTool(func(context.Context) (any, error) { return []float64{math.NaN()}, nil })
	for _, tool := range []psych.HostTool{mean, mean.ReadOnly()} {
		logger, logs := warningLogger()
		_, got := callRefund(t, psych.Options{Logger: logger}, tool)
		if result := got.Finished["a"].Result; !strings.Contains(result, "has completed") || !strings.Contains(result, "NaN") {
			t.Errorf("the model reads %q", result)
		}
		if logged := logs.FilterField(zap.String("call", "a")).All(); len(logged) != 1 || !strings.Contains(fmt.Sprint(logged[0].ContextMap()), "NaN") {
			t.Errorf("the log has %v", logs.All())
		}
	}
}

type payment struct {
	Method string `json:"method" jsonschema:"enum=card|voucher"`
}

func (p *payment) UnmarshalJSON(data []byte) error {
	type plain payment
	return json.Unmarshal(data, (*plain)(p))
}

// wrappedPayment is written as a list, so its schema cannot describe its fields.
type wrappedPayment struct{ Payment payment }

func (w wrappedPayment) MarshalJSON() ([]byte, error) { return json.Marshal([]payment{w.Payment}) }

func (w *wrappedPayment) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &[]*payment{&w.Payment})
}

func toolWithInput[In any]() psych.HostTool {
	return psych.NewTool("refund", "Refunds.", func(context.Context, psych.Scope, In) (string, error) { return "", nil })
}

func TestHostTool_WarnsOfAnUnenforcedEnum(t *testing.T) {
	t.Parallel()
	type order struct {
		Payments []*wrappedPayment `json:"payments"`
		Speed    string            `json:"speed" jsonschema:"enum=fast|slow"`
	}
	for want, tools := range map[string][]psych.HostTool{
		"[runs_test.payment.Method]": {toolWithInput[order]()},
		"":                           {toolWithInput[payment](), toolWithInput[struct{ Payment payment }](), toolWithInput[order]().WithSchema(`{"type":"object"}`)},
	} {
		for _, tool := range tools {
			logger, logs := warningLogger()
			harness.Start(t, psych.Options{Tools: []psych.HostTool{tool}, Logger: logger})
			got := ""
			for _, entry := range logs.FilterMessageSnippet("enum").All() {
				got += fmt.Sprint(entry.ContextMap()["fields"])
			}
			if got != want {
				t.Errorf("the warning names %q, want %q", got, want)
			}
		}
	}
}

func TestClose_EndsServeAndLogsRunningTools(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		started := make(chan struct{})
		release := make(chan struct{})
		defer close(release)
		logger, logs := warningLogger()
		runtime, err := psych.New(psych.Options{
			Model: psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "refund", `{}`)))),
			Tools: []psych.HostTool{refundTool(func(context.Context) (any, error) {
				close(started)
				<-release
				return "refunded", nil
			})},
			Approvals: harness.NoApprovals,
			Store:     harness.NewStore(t),
			Logger:    logger,
		})
		testfail.On(t, err)
		served := make(chan error, 1)
		go func() { served <- runtime.Serve(t.Context()) }()
		id, err := runtime.Admit(t.Context(), harness.Acme, refundAgent(t), "go")
		testfail.On(t, err)
		<-started

		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if err := runtime.Close(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close returned %v", err)
		}
		testfail.On(t, <-served)
		testfail.On(t, runtime.Serve(t.Context()))
		if logs.FilterMessageSnippet("closing").FilterField(zap.String("tool", "refund")).FilterField(zap.String("run", id)).Len() != 1 {
			t.Errorf("the log has %v", logs.All())
		}
	})
}

func TestServe_RejectsANegativeLimitThatStartIgnores(t *testing.T) {
	t.Parallel()
	for want, options := range map[string]psych.Options{
		"Options.MaxRuns is -1":          {MaxRuns: -1},
		"Options.MaxRunsPerTenant is -2": {MaxRunsPerTenant: -2},
	} {
		harness.Virtual(t, func(t testing.TB) {
			options.Store = harness.NewStore(t)
			options.Model = psych.UseModel(harness.Play(harness.Say("Hi.")))
			runtime := harness.Start(t, options)
			err := runtime.Serve(harness.Timeout(t, time.Second))
			if failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), want) {
				t.Errorf("Serve returned %v, want an error with %q", err, want)
			}
			run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), "go")
			testfail.On(t, err)
			_, err = run.Wait(t.Context())
			testfail.On(t, err)
		})
	}
}

func TestNew_RejectsANegativePatience(t *testing.T) {
	t.Parallel()
	if _, err := psych.New(psych.Options{Patience: -1}); err == nil || !strings.Contains(err.Error(), "Options.Patience") {
		t.Errorf("got %v", err)
	}
}

func TestAdmit_QueuesNothingAfterCancellation(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	runtime := harness.Start(t, psych.Options{Store: store, Tools: []psych.HostTool{toolWithInput[struct{}]()}})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, admitErr := runtime.Admit(ctx, harness.Acme, refundAgent(t), "go")
	_, sendErr := runtime.Send(ctx, harness.Acme, "", refundAgent(t), "go")
	runs, err := store.Runs(t.Context(), journal.Query{})
	testfail.On(t, err)
	if !errors.Is(admitErr, context.Canceled) || !errors.Is(sendErr, context.Canceled) || len(runs) > 0 {
		t.Errorf("Admit returned %v and Send %v, and the store has %d Runs", admitErr, sendErr, len(runs))
	}
}

func TestTelemetry_WarnsOnceOfAnExporterWithoutSample(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		sample    float64
		ownLogger bool
		want      int
	}{{0, true, 1}, {0, false, 1}, {1, true, 0}} {
		logger, logs := warningLogger()
		options := telemetry.Options{Exporter: tracetest.NewInMemoryExporter(), Sample: test.sample}
		if test.ownLogger {
			options.Logger = logger
		}
		tracing, err := telemetry.New(options)
		testfail.On(t, err)
		testfail.On(t, tracing.Around(psych.Options{Store: harness.NewStore(t), Logger: logger}).Store.Close())
		if got := logs.FilterMessageSnippet("Sample").Len(); got != test.want {
			t.Errorf("%+v logged %d warnings", test, got)
		}
	}
}

func TestHostTool_AcceptsNullOnlyWithoutInput(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		tool psych.HostTool
		want journal.Outcome
	}{
		"empty struct":  {toolWithInput[struct{}](), journal.OutcomeOK},
		"no properties": {toolWithInput[struct{}]().WithSchema(`{"type":"object","properties":{}}`), journal.OutcomeOK},
		"struct":        {toolWithInput[payment](), journal.OutcomeRefused},
		"map":           {toolWithInput[map[string]any](), journal.OutcomeRefused},
	} {
		run, err := harness.Start(t, psych.Options{
			Model:     psych.UseModel(harness.Play(harness.Ask(harness.Call("a", "refund", `null`)), harness.Say("done"))),
			Tools:     []psych.HostTool{test.tool},
			Approvals: harness.NoApprovals,
		}).Start(t.Context(), harness.Acme, refundAgent(t), "go")
		testfail.On(t, err)
		if call := harness.Follow(t, run).Finished["a"]; call.Outcome != test.want {
			t.Errorf("%s: the outcome is %s: %s", name, call.Outcome, call.Result)
		}
	}
}
