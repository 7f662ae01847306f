package telemetry_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	trace "go.opentelemetry.io/proto/otlp/trace/v1"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

var somebody = messages.Scope{Tenant: hush + "-tenant", Principal: hush}

// A Run that rests in one process and goes on in another is one trace: each span once, each
// beneath its own, and each server told the span of the call that it got.
func TestARunThatTwoProcessesDriveHasOneTrace(t *testing.T) {
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "api-key=opensesame")
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	desk := mcptest.NewServer(t, mcptest.Legacy("2025-06-18"), mcptest.Tools(tool("drop", `{"destructiveHint":true}`)))
	model := asks(t,
		mcptest.ModelCall{ID: "one", Name: "shop__find", Arguments: `{"q":"` + hush + `"}`},
		mcptest.ModelCall{ID: "two", Name: "shop__" + hush, Arguments: `{}`}, // which it has invented
		mcptest.ModelCall{ID: "three", Name: "desk__drop", Arguments: `{}`})
	file, collector := database(t), newCollector(t)
	observed := telemetry.Options{OTLP: collector.URL + "/", Sample: 1, Provider: "openai"}

	first := newProcess(t, file, observed, model, nil)
	version := agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}, spec.Server{Name: "desk", URL: desk.URL()})
	run, err := first.Start(t.Context(), somebody, version, hush)
	if result := ran(t, run, err); result.State != psych.StateSuspended {
		t.Fatalf("the run is %+v", result)
	}
	first.ending()
	if before := collector.told(t); before["execute_tool shop__find"] == nil || before["invoke_agent support"] != nil {
		t.Errorf("of a run that rests there is %v", before)
	}

	second := newProcess(t, file, observed, model, nil)
	if err := second.Runs().Approve(t.Context(), run.ID(), "", "cho"); err != nil {
		t.Fatal(err)
	}
	again, err := second.Resume(t.Context(), run.ID())
	if result := ran(t, again, err); result.State != journal.StateCompleted {
		t.Fatalf("the run is %+v", result)
	}
	second.ending()

	told := collector.told(t)
	whole := told["invoke_agent support"]
	if whole == nil || len(whole.GetParentSpanId()) != 0 || len(collector.spans) != 8 {
		t.Fatalf("%d spans came, of the names %v", len(collector.spans), told)
	}
	sum := sha256.Sum256([]byte(run.ID()))
	for _, span := range collector.spans {
		if hex.EncodeToString(span.GetTraceId()) != hex.EncodeToString(sum[:16]) {
			t.Errorf("%s is of the trace %x", span.GetName(), span.GetTraceId())
		}
		if span != whole && string(span.GetParentSpanId()) != string(whole.GetSpanId()) {
			t.Errorf("%s stands beneath %x", span.GetName(), span.GetParentSpanId())
		}
		if span.GetStartTimeUnixNano() < whole.GetStartTimeUnixNano()-uint64(time.Millisecond) || span.GetEndTimeUnixNano() > whole.GetEndTimeUnixNano() {
			t.Errorf("%s is not within its run", span.GetName())
		}
	}
	var events []string
	for _, event := range whole.GetEvents() {
		events = append(events, event.GetName())
	}
	if !slices.Equal(events, []string{"suspended", "resumed", "run_continued"}) {
		t.Errorf("the run tells of %v", events)
	}
	for server, call := range map[*mcptest.Server]string{shop: "find", desk: "drop"} {
		span := told["execute_tool "+map[string]string{"find": "shop__find", "drop": "desk__drop"}[call]]
		if got := parentsOf(server, call); len(got) != 1 || got[0] != fmt.Sprintf("00-%x-%x-01", span.GetTraceId(), span.GetSpanId()) {
			t.Errorf("%s was told of %v", call, got)
		}
		if attribute(span, "gen_ai.operation.name") != "execute_tool" || attribute(span, "mcp.method.name") != "tools/call" || span.GetKind() != trace.Span_SPAN_KIND_CLIENT {
			t.Errorf("the span is %v", span)
		}
	}
	invented, asked := told["execute_tool"], told["chat gpt-5"]
	if attribute(invented, "error.type") != "UnknownTool" || invented.GetStatus().GetCode() != trace.Status_STATUS_CODE_ERROR {
		t.Errorf("a call of what is not there is %v", invented)
	}
	if attribute(asked, "gen_ai.provider.name") != "openai" || attribute(asked, "gen_ai.request.model") != "gpt-5" {
		t.Errorf("a model's call is %v", asked)
	}
	if collector.header.Get("Api-Key") != "opensesame" {
		t.Errorf("the collector was sent %v", collector.header)
	}
}

// The calls of a program stand beneath the call that runs it.
func TestTheCallsOfAProgramStandBeneathIt(t *testing.T) {
	testenv.Heavy(t, "needs bwrap")
	box := bubblewrap.New(bubblewrap.Options{})
	if err := box.Usable(t.Context()); err != nil {
		testenv.Unavailable(t, err.Error())
	}
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	program, _ := json.Marshal(map[string]string{"code": `await shop__find()`})
	collector := newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: collector.URL, Sample: 1},
		asks(t, mcptest.ModelCall{ID: "p", Name: "run_code", Arguments: string(program)}), func(o *psych.Options) { o.Sandbox = box })
	run, err := p.Start(t.Context(), somebody, agent(t, func(s *spec.Spec) { s.CodeExecution = &spec.CodeExecution{} }, spec.Server{Name: "shop", URL: shop.URL()}), hush)
	ran(t, run, err)
	p.ending()
	told := collector.told(t)
	outer, inner := told["execute_tool run_code"], told["execute_tool shop__find"]
	if outer == nil || inner == nil || string(inner.GetParentSpanId()) != string(outer.GetSpanId()) {
		t.Errorf("%v stands beneath %v", inner, outer)
	}
}

// Whoever traces a share of the Runs traces whole ones, and servers are told which.
func TestAShareOfTheRunsIsTraced(t *testing.T) {
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	collector := newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: collector.URL, Sample: 0.5}, asks(t, mcptest.ModelCall{ID: "one", Name: "shop__find", Arguments: `{}`}), nil)
	version := agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()})
	const runs = 20
	for range runs {
		run, err := p.Start(t.Context(), somebody, version, hush)
		ran(t, run, err)
	}
	p.ending()
	collector.told(t)
	sampled := 0
	for _, parent := range parentsOf(shop, "find") {
		if strings.HasSuffix(parent, "-01") {
			sampled++
		}
	}
	// Of 20 tosses all fall on one side once in half a million times.
	if got := len(collector.spans); sampled == 0 || sampled == runs || got != 4*sampled {
		t.Errorf("%d runs are sampled, and %d spans came", sampled, got)
	}
}

// A collector that is away costs no Run, and no more than a moment at the end.
func TestACollectorThatIsAwayCostsNoRun(t *testing.T) {
	collector := newCollector(t)
	collector.Close()
	p := newProcess(t, database(t), telemetry.Options{OTLP: collector.URL, Sample: 1}, asks(t), nil)
	run, err := p.Start(t.Context(), somebody, agent(t, nil), hush)
	if result := ran(t, run, err); result.State != journal.StateCompleted {
		t.Errorf("the run is %+v", result)
	}
	for deadline := time.Now().Add(10 * time.Second); !strings.Contains(p.metrics(), "psych_traces_lost_total 2"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("nobody is told that traces are lost")
		}
	}
	began := time.Now()
	p.ending()
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("the end took %v", took)
	}
}
