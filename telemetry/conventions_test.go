package telemetry_test

import (
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"
	"testing"

	oteltrace "go.opentelemetry.io/otel/trace"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/tracecontext"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

const (
	callerTrace = "4bf92f3577b34da6a3ce929d0e0e4736"
	callerSpan  = "00f067aa0ba902b7"
	sampled     = "00-" + callerTrace + "-" + callerSpan + "-01"
	unsampled   = "00-" + callerTrace + "-" + callerSpan + "-00"
)

// wantAttributes checks "key" for presence, "!key" for absence and "key=value" for a string value.
func wantAttributes(t *testing.T, span *trace.Span, wants ...string) {
	t.Helper()
	present := map[string]bool{}
	for _, one := range span.GetAttributes() {
		present[one.GetKey()], present[one.GetKey()+"="+one.GetValue().GetStringValue()] = true, true
	}
	for _, want := range wants {
		if key, absent := strings.CutPrefix(want, "!"); present[key] == absent {
			t.Errorf("want %s in %v", want, span)
		}
	}
}

func wantMetrics(t *testing.T, p *process, lines ...string) {
	t.Helper()
	text := p.metrics()
	for _, line := range lines {
		if !strings.Contains(text, "\n"+line+"\n") {
			t.Errorf("missing metric %s", line)
		}
	}
}

func TestTraces_JoinTheCallerAcrossProcesses(t *testing.T) {
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	model, file, traces := callingModel(t, mcptest.ModelCall{ID: "one", Name: "shop__find", Arguments: `{}`}), database(t), newCollector(t)
	version := agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()})
	ctx := oteltrace.ContextWithSpanContext(t.Context(), tracecontext.Parse(sampled, "vendor=1"))
	id, err := newProcess(t, file, telemetry.Options{}, model, nil).Admit(ctx, testScope, version, canary)
	if err != nil {
		t.Fatal(err)
	}
	worker := newProcess(t, file, telemetry.Options{OTLP: traces.URL, Sample: 0}, model, nil)
	run, err := worker.Resume(t.Context(), id)
	awaitRun(t, run, err)
	worker.shutdown()

	spans := traces.received(t)
	if len(traces.spans) != 4 || hex.EncodeToString(spans["invoke_agent support"].GetParentSpanId()) != callerSpan {
		t.Fatalf("got %v", traces.spans)
	}
	for _, span := range traces.spans {
		if hex.EncodeToString(span.GetTraceId()) != callerTrace || span.GetTraceState() != "vendor=1" {
			t.Errorf("not in the caller's trace: %v", span)
		}
	}
	call, params := spans["execute_tool shop__find"], string(shop.Requests(mcptest.CallOf("find"))[0].Params)
	if !strings.Contains(params, fmt.Sprintf("00-%s-%x-01", callerTrace, call.GetSpanId())) || !strings.Contains(params, `"tracestate":"vendor=1"`) {
		t.Errorf("the server received %s", params)
	}
	wantAttributes(t, call, "gen_ai.tool.type", "server.address=127.0.0.1", "server.port", "network.transport=tcp")
}

func TestTraces_UnsampledAndInvalidCallers(t *testing.T) {
	for traceparent, want := range map[string]int{unsampled: 0, canary: 2, "00-" + strings.Repeat("0", 32) + "-" + callerSpan + "-00": 2} {
		traces := newCollector(t)
		p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, callingModel(t), nil)
		run, err := p.Start(t.Context(), testScope, agent(t, nil), canary, psych.TracedBy(traceparent, canary))
		awaitRun(t, run, err)
		p.shutdown()
		if root := traces.received(t)["invoke_agent support"]; len(traces.spans) != want || len(root.GetParentSpanId()) != 0 {
			t.Errorf("%s: got %v", traceparent, traces.spans)
		}
	}
}

func TestTraces_FailedModelCallAndItsFallback(t *testing.T) {
	traces, model := newCollector(t), mcptest.NewModel(t, mcptest.ModelFailure(403, canary), mcptest.Say(canary).Costs(mcptest.ModelUsage{Prompt: 9, Completion: 2}))
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1, Provider: "openai"}, model, nil)
	run, err := p.Start(t.Context(), testScope, agent(t, func(s *spec.Spec) {
		s.Model.Temperature, s.Model.Fallback = new(0.5), &[]spec.Fallback{{Model: "spare"}}
	}), canary)
	awaitRun(t, run, err)
	const labels = `gen_ai_operation_name="chat",gen_ai_provider_name="openai",gen_ai_request_model=`
	wantMetrics(t, p,
		`gen_ai_client_operation_duration_seconds_count{error_type="ModelError",`+labels+`"_OTHER"} 1`,
		`gen_ai_client_operation_duration_seconds_count{error_type="",`+labels+`"spare"} 1`,
		`gen_ai_client_operation_time_to_first_chunk_seconds_count{`+labels+`"spare"} 1`,
		`gen_ai_client_token_usage_count{`+labels+`"spare",gen_ai_token_type="output"} 1`)
	if !regexp.MustCompile(`time_per_output_chunk_seconds_count\{` + labels + `"spare"\} [1-9]`).MatchString(p.metrics()) {
		t.Error("the time between chunks was not measured")
	}
	p.shutdown()
	spans := traces.received(t)
	wantAttributes(t, spans["chat gpt-5"], "error.type=ModelError", "server.address=127.0.0.1", "!gen_ai.usage.input_tokens")
	wantAttributes(t, spans["chat spare"], "!error.type", "gen_ai.request.temperature", "gen_ai.request.stream", "gen_ai.response.id",
		"gen_ai.response.model", "gen_ai.response.finish_reasons", "gen_ai.response.time_to_first_chunk", "gen_ai.usage.input_tokens")
	wantAttributes(t, spans["invoke_agent support"], "gen_ai.usage.output_tokens", "gen_ai.request.temperature", "!gen_ai.output.type", "psych.warning_codes")
}

func TestTraces_ShowTheSettingsThatWereSent(t *testing.T) {
	traces := newCollector(t)
	model := mcptest.NewModel(t, mcptest.ModelFailure(400, "Unsupported parameter: temperature"), mcptest.Say(canary))
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, model, nil)
	run, err := p.Start(t.Context(), testScope, agent(t, func(s *spec.Spec) {
		s.Model.Temperature = new(0.5)
		s.Model.TopP = new(0.5)
	}), canary)
	awaitRun(t, run, err)
	wantMetrics(t, p, `psych_warnings_total{code="setting_dropped"} 1`, `psych_warnings_total{code="write_unknown"} 0`)
	p.shutdown()
	wantAttributes(t, traces.received(t)["chat gpt-5"], "!gen_ai.request.temperature", "gen_ai.request.top_p")
}

func TestTraces_FollowUpsShareAConversation(t *testing.T) {
	traces := newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, callingModel(t), nil)
	ids := []string{""}
	for i := range 3 {
		run, err := p.Start(t.Context(), testScope, agent(t, nil), canary, psych.Following(ids[i]), psych.TracedBy(sampled, ""))
		awaitRun(t, run, err)
		ids = append(ids, run.ID())
	}
	p.shutdown()
	last := traces.received(t)["invoke_agent support"]
	wantAttributes(t, last, "gen_ai.conversation.id="+ids[1], "psych.run.id="+ids[3])
	if links := last.GetLinks(); len(links) != 1 || hex.EncodeToString(links[0].GetTraceId()) != callerTrace {
		t.Errorf("got links %v", links)
	}
}

func TestTraces_GatewayCallIsAServerSpan(t *testing.T) {
	shop, traces := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`))), newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, callingModel(t), nil)
	for _, name := range []string{"shop__find", canary} {
		run, err := p.Start(t.Context(), testScope, agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}), name, psych.ByClient(canary, psych.Client{Tool: name}))
		awaitRun(t, run, err)
	}
	const labels = `gen_ai_operation_name="execute_tool",mcp_method_name="tools/call"} 1`
	wantMetrics(t, p, `psych_model_call_seconds_count 0`, `mcp_client_operation_duration_seconds_count{error_type="",`+labels,
		`mcp_server_operation_duration_seconds_count{error_type="",`+labels, `mcp_server_operation_duration_seconds_count{error_type="UnknownTool",`+labels)
	p.shutdown()
	spans := traces.received(t)
	if len(spans) != 4 || spans["tools/call shop__find"].GetKind() != trace.Span_SPAN_KIND_SERVER {
		t.Errorf("got %v", spans)
	}
	wantAttributes(t, spans["tools/call shop__find"], "mcp.method.name=tools/call", "gen_ai.tool.name=shop__find", "!error.type", "!gen_ai.request.model")
	wantAttributes(t, spans["tools/call"], "error.type=UnknownTool", "gen_ai.tool.name=_OTHER")
}

func TestTraces_TruncatedResponseHasFinishReasonLength(t *testing.T) {
	traces, model := newCollector(t), mcptest.NewModel(t, mcptest.Say("Once upon").Costs(mcptest.ModelUsage{Prompt: 9, Completion: 2}))
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, model, nil)
	run, err := p.Start(t.Context(), testScope, agent(t, func(s *spec.Spec) { s.Model.MaxOutputTokens = 2 }), "Tell a story.")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := run.Wait(t.Context()); err == nil {
		t.Fatal("the response was not truncated")
	}
	p.shutdown()
	for _, attribute := range traces.received(t)["chat gpt-5"].GetAttributes() {
		if values := attribute.GetValue().GetArrayValue().GetValues(); attribute.GetKey() == "gen_ai.response.finish_reasons" && values[0].GetStringValue() == "length" {
			return
		}
	}
	t.Error("the span lacks the finish reason length")
}
