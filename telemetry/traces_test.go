package telemetry_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

var testScope = messages.Scope{Tenant: canary + "-tenant", Principal: canary}

// A Run that suspends in one process and resumes in another has one trace. Each span is exported once as a
// child of the Run's span, and each server receives the span ID of its call.
func TestTraces_OneTraceAcrossProcesses(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "api-key=opensesame")
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	desk := mcptest.NewServer(t, mcptest.Legacy("2025-06-18"), mcptest.Tools(tool("drop", `{"destructiveHint":true}`)))
	model := callingModel(t,
		mcptest.ModelCall{ID: "one", Name: "shop__find", Arguments: `{"q":"` + canary + `"}`},
		mcptest.ModelCall{ID: "two", Name: "shop__" + canary, Arguments: `{}`}, // a tool that does not exist
		mcptest.ModelCall{ID: "three", Name: "desk__drop", Arguments: `{}`})
	file, collector := database(t), newCollector(t)
	observed := telemetry.Options{OTLP: collector.URL + "/", Sample: 1, Provider: "openai"}

	first := newProcess(t, file, observed, model, nil)
	version := agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}, spec.Server{Name: "desk", URL: desk.URL()})
	run, err := first.Start(t.Context(), testScope, version, canary)
	if result := awaitRun(t, run, err); result.State != psych.StateSuspended {
		t.Fatalf("the run is %+v", result)
	}
	first.shutdown()
	if before := collector.received(t); before["execute_tool shop__find"] == nil || before["invoke_agent support"] != nil {
		t.Errorf("spans of the suspended run: %v", before)
	}

	second := newProcess(t, file, observed, model, nil)
	if err := second.Runs().Approve(t.Context(), run.ID(), "", "cho"); err != nil {
		t.Fatal(err)
	}
	again, err := second.Resume(t.Context(), run.ID())
	if result := awaitRun(t, again, err); result.State != journal.StateCompleted {
		t.Fatalf("the run is %+v", result)
	}
	second.shutdown()

	received := collector.received(t)
	root := received["invoke_agent support"]
	if root == nil || len(root.GetParentSpanId()) != 0 || len(collector.spans) != 8 {
		t.Fatalf("got %d spans: %v", len(collector.spans), received)
	}
	sum := sha256.Sum256([]byte(run.ID()))
	for _, span := range collector.spans {
		if hex.EncodeToString(span.GetTraceId()) != hex.EncodeToString(sum[:16]) {
			t.Errorf("%s has trace ID %x", span.GetName(), span.GetTraceId())
		}
		if span != root && string(span.GetParentSpanId()) != string(root.GetSpanId()) {
			t.Errorf("%s has parent %x", span.GetName(), span.GetParentSpanId())
		}
		if span.GetStartTimeUnixNano() < root.GetStartTimeUnixNano()-uint64(time.Millisecond) || span.GetEndTimeUnixNano() > root.GetEndTimeUnixNano() {
			t.Errorf("%s is not within its run", span.GetName())
		}
	}
	var events []string
	for _, event := range root.GetEvents() {
		events = append(events, event.GetName())
	}
	if !slices.Equal(events, []string{"suspended", "resumed", "run_continued"}) {
		t.Errorf("span events = %v", events)
	}
	for server, call := range map[*mcptest.Server]string{shop: "find", desk: "drop"} {
		span := received["execute_tool "+map[string]string{"find": "shop__find", "drop": "desk__drop"}[call]]
		if got := parentsOf(server, call); len(got) != 1 || got[0] != fmt.Sprintf("00-%x-%x-01", span.GetTraceId(), span.GetSpanId()) {
			t.Errorf("%s received traceparents %v", call, got)
		}
		if attribute(span, "gen_ai.operation.name") != "execute_tool" || attribute(span, "mcp.method.name") != "tools/call" || span.GetKind() != trace.Span_SPAN_KIND_CLIENT {
			t.Errorf("the span is %v", span)
		}
	}
	invented, chat := received["execute_tool"], received["chat gpt-5"]
	if attribute(invented, "error.type") != "UnknownTool" || invented.GetStatus().GetCode() != trace.Status_STATUS_CODE_ERROR {
		t.Errorf("span of the unknown tool: %v", invented)
	}
	if attribute(chat, "gen_ai.provider.name") != "openai" || attribute(chat, "gen_ai.request.model") != "gpt-5" {
		t.Errorf("span of the model call: %v", chat)
	}
	if collector.header.Get("Api-Key") != "opensesame" {
		t.Errorf("the collector was sent %v", collector.header)
	}
}

func TestTraces_ProgramCallsAreChildSpans(t *testing.T) {
	testenv.Gate(t, "needs bwrap")
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	program, _ := json.Marshal(map[string]string{"code": `await shop__find()`})
	collector := newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: collector.URL, Sample: 1},
		callingModel(t, mcptest.ModelCall{ID: "p", Name: "run_code", Arguments: string(program)}), func(o *psych.Options) { o.Sandbox = box })
	run, err := p.Start(t.Context(), testScope, agent(t, func(s *spec.Spec) { s.CodeExecution = &spec.CodeExecution{} }, spec.Server{Name: "shop", URL: shop.URL()}), canary)
	awaitRun(t, run, err)
	p.shutdown()
	received := collector.received(t)
	outer, inner := received["execute_tool run_code"], received["execute_tool shop__find"]
	if outer == nil || inner == nil || string(inner.GetParentSpanId()) != string(outer.GetSpanId()) {
		t.Errorf("%v is not a child of %v", inner, outer)
	}
}

// Sampling selects whole Runs, and servers receive the sampling decision.
func TestTraces_SampleWholeRuns(t *testing.T) {
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	collector := newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: collector.URL, Sample: 0.5}, callingModel(t, mcptest.ModelCall{ID: "one", Name: "shop__find", Arguments: `{}`}), nil)
	version := agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()})
	const runs = 20
	for range runs {
		run, err := p.Start(t.Context(), testScope, version, canary)
		awaitRun(t, run, err)
	}
	p.shutdown()
	collector.received(t)
	sampled := 0
	for _, parent := range parentsOf(shop, "find") {
		if strings.HasSuffix(parent, "-01") {
			sampled++
		}
	}
	// This check fails by chance if all 20 Runs get the same sampling decision, about once in 500,000
	// executions.
	if got := len(collector.spans); sampled == 0 || sampled == runs || got != 4*sampled {
		t.Errorf("%d runs are sampled, and %d spans were exported", sampled, got)
	}
}

// An unavailable collector fails no Run and delays shutdown only briefly.
// The exporter retries each request for up to 30 seconds. Neither a Run nor a shutdown may wait for that.
func TestTraces_CollectorOutageFailsNoRun(t *testing.T) {
	const exportTimeout, flushTimeout = 30 * time.Second, 5 * time.Second
	for name, handler := range map[string]http.HandlerFunc{
		"its port is closed": nil,
		"it is overloaded":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
		"it never responds": func(_ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body) // the server notices a closed connection only after the body
			<-r.Context().Done()
		},
	} {
		t.Run(name, func(t *testing.T) {
			nettest.Virtual(t, func(t testing.TB) {
				collector := nettest.NewServer(t, handler)
				t.Cleanup(collector.Close)
				if handler == nil {
					collector.Close()
				}
				core, logs := observer.New(zap.WarnLevel)
				options := telemetry.Options{OTLP: collector.URL, Transport: nettest.Transport(t), Sample: 1, Logger: zap.New(core)}
				p := newProcess(t, database(t), options, callingModel(t), nil)
				completeRun := func() {
					t.Helper()
					start := time.Now()
					run, err := p.Start(t.Context(), testScope, agent(t, nil), canary)
					result := awaitRun(t, run, err)
					if took := time.Since(start); result.State != journal.StateCompleted || took >= time.Second {
						t.Errorf("after %v, the Run is %+v", took, result)
					}
				}

				completeRun()
				time.Sleep(2 * exportTimeout) // the model call and the Run may be in separate requests
				synctest.Wait()
				if !strings.Contains(p.metrics(), "psych_traces_lost_total 2\n") {
					t.Error("the lost traces were not counted")
				}

				// At the shutdown, the export of one Run is in flight, and that of another is queued.
				completeRun()
				synctest.Wait()
				completeRun()
				start := time.Now()
				p.shutdown()
				if took := time.Since(start); took.Round(time.Second) > flushTimeout {
					t.Errorf("shutdown took %v", took)
				}
				if logs.Len() != 1 || logs.All()[0].Message != "trace export failed" {
					t.Errorf("want one warning about the export, got %v", logs.All())
				}
			})
		})
	}
}
