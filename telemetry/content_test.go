package telemetry_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

// valuesOf returns the values of an attribute in the spans with a name.
func (c *collector) valuesOf(name, key string) (values []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, span := range c.spans {
		if value := attribute(span, key); span.GetName() == name && value != "" {
			values = append(values, value)
		}
	}
	return values
}

func TestContent_IsExportedOnlyForSelectedTenants(t *testing.T) {
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	model, traces := callingModel(t, mcptest.ModelCall{ID: "one", Name: "shop__find", Arguments: `{"order":7}`}), newCollector(t)
	version := agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()})
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, model, nil)
	p.observer.SetContent(func(tenant string) bool { return tenant == "staging" })
	for tenant, input := range map[string]string{"staging": "Where is order 7?", "acme": "private"} {
		run, err := p.Start(t.Context(), messages.Scope{Tenant: tenant}, version, input)
		awaitRun(t, run, err)
	}
	p.shutdown()

	const (
		question = `{"role":"user","parts":[{"content":"Where is order 7?","type":"text"}]}`
		call     = `"role":"assistant","parts":[{"arguments":{"order":7},"id":"one","name":"shop__find","type":"tool_call"}]`
		result   = `{"role":"tool","parts":[{"id":"one","response":"` + canary + `","type":"tool_call_response"}]}`
		answer   = `[{"role":"assistant","parts":[{"content":"It is ` + canary + `","type":"text"}],"finish_reason":"stop"}]`
		system   = `[{"content":"` + canary + `\n\nTool servers:\n- shop","type":"text"}]`
	)
	for _, test := range [][]string{
		{"invoke_agent support", "gen_ai.input.messages", "[" + question + "]"},
		{"invoke_agent support", "gen_ai.output.messages", answer},
		{"chat gpt-5", "gen_ai.system_instructions", system, system},
		{"chat gpt-5", "gen_ai.input.messages", "[" + question + "]", "[" + question + ",{" + call + "}," + result + "]"},
		{"chat gpt-5", "gen_ai.output.messages", "[{" + call + `,"finish_reason":"tool_call"}]`, answer},
		{"execute_tool shop__find", "gen_ai.tool.call.arguments", `{"order":7}`},
		{"execute_tool shop__find", "gen_ai.tool.call.result", canary},
	} {
		if got := traces.valuesOf(test[0], test[1]); fmt.Sprint(got) != fmt.Sprint(test[2:]) {
			t.Errorf("%s of %s = %s, want %s", test[1], test[0], got, test[2:])
		}
	}
	if strings.Contains(traces.bodies.String(), "private") {
		t.Error("the traces have the other tenant's input")
	}
}

func TestContent_OmitsInlineReasoning(t *testing.T) {
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	withCall := `data: {"choices":[{"index":0,"delta":{"content":"<think>Ponder.</think>Looking.","tool_calls":` +
		`[{"index":0,"id":"c","type":"function","function":{"name":"shop__find","arguments":"{}"}}]},"finish_reason":"tool_calls"}]}` + "\n\ndata: [DONE]\n\n"
	model := mcptest.NewModel(t, mcptest.ModelEvents(withCall), mcptest.Say("<think>Ponder more.</think>Write <think> first."))
	traces := newCollector(t)
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, model, nil)
	p.observer.SetContent(func(string) bool { return true })
	run, err := p.Start(t.Context(), messages.Scope{Tenant: "acme"}, agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}), "Where is it?")
	awaitRun(t, run, err)
	p.shutdown()

	inputs := fmt.Sprint(traces.valuesOf("chat gpt-5", "gen_ai.input.messages"))
	outputs := fmt.Sprint(traces.valuesOf("chat gpt-5", "gen_ai.output.messages"))
	if strings.Contains(traces.bodies.String(), "Ponder") {
		t.Errorf("the traces have reasoning: %s %s", inputs, outputs)
	}
	if !strings.Contains(inputs, `"Looking."`) || !strings.Contains(outputs, `"Looking."`) || !strings.Contains(outputs, `"Write \u003cthink\u003e first."`) {
		t.Errorf("the traces lack an answer: %s %s", inputs, outputs)
	}
}

// One tenant fills its share of the queue while the collector stalls.
func TestContent_IsLimitedPerTenant(t *testing.T) {
	testenv.Bulky(t)
	traces, arrived, stalled := newCollector(t), make(chan struct{}), make(chan struct{})
	arrive := sync.OnceFunc(func() { close(arrived) })
	release := sync.OnceFunc(func() { close(stalled) })
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		arrive()
		<-stalled
		if r.ContentLength > 4<<20 {
			t.Errorf("a request has %d bytes", r.ContentLength)
		}
		traces.Config.Handler.ServeHTTP(w, r)
	}))
	defer slow.Close()
	defer release()
	p := newProcess(t, database(t), telemetry.Options{OTLP: slow.URL, Sample: 1}, callingModel(t), nil)
	p.observer.SetContent(func(string) bool { return true })
	// JSON has six bytes for each "<", so each span has about 200 KB of content.
	long := strings.Repeat("<", 20_000)
	version := agent(t, func(s *spec.Spec) { s.Instructions = long })
	const runs = 30
	for range runs {
		run, err := p.Start(t.Context(), messages.Scope{Tenant: "noisy"}, version, long)
		awaitRun(t, run, err)
		<-arrived // otherwise the first request can take several Runs out of the queue
	}
	run, err := p.Start(t.Context(), messages.Scope{Tenant: "quiet"}, version, "hello")
	awaitRun(t, run, err)
	release()
	p.shutdown()

	inputs := traces.valuesOf("chat gpt-5", "gen_ai.input.messages")
	if len(inputs) < 2 || len(inputs) > runs-5 || len(traces.valuesOf("chat gpt-5", "psych.run.id")) != runs+1 {
		t.Fatalf("%d of %d spans have content", len(inputs), len(traces.valuesOf("chat gpt-5", "psych.run.id")))
	}
	first, last := gjson.Get(inputs[0], "0.parts.0.content").Str, gjson.Get(inputs[len(inputs)-1], "0.parts.0.content").Str
	if first != long[:16<<10]+"…" || last != "hello" {
		t.Errorf("the first input has %d bytes, and the last is %.20q", len(first), last)
	}
}

func TestContent_OfManyLongCallsIsLimitedAndStaysJSON(t *testing.T) {
	testenv.Bulky(t)
	shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
	// Quoting doubles the backslashes, so each call has about 32 KiB of content, and 128 reach the limit.
	const turns, perTurn = 7, 20
	model, traces := mcptest.NewModel(t), newCollector(t)
	model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		turn := len(request.Messages) / (perTurn + 1)
		if turn == turns {
			return mcptest.Say("done")
		}
		calls := make([]mcptest.ModelCall, perTurn)
		for i := range calls {
			id := fmt.Sprint("call", turn, i)
			calls[i] = mcptest.ModelCall{ID: id, Name: "shop__find", Arguments: `{"` + id + `":"` + strings.Repeat(`\`, 17_000) + `"}`}
		}
		return mcptest.Ask(calls...)
	})
	p := newProcess(t, database(t), telemetry.Options{OTLP: traces.URL, Sample: 1}, model, nil)
	p.observer.SetContent(func(string) bool { return true })
	run, err := p.Start(t.Context(), messages.Scope{Tenant: "staging"}, agent(t, nil, spec.Server{Name: "shop", URL: shop.URL()}), "go")
	awaitRun(t, run, err)
	p.shutdown()

	const name = "execute_tool shop__find"
	arguments := traces.valuesOf(name, "gen_ai.tool.call.arguments")
	if all := len(traces.valuesOf(name, "psych.run.id")); all != turns*perTurn || len(arguments) != 128 {
		t.Fatalf("%d of %d spans have arguments", len(arguments), all)
	}
	if first := arguments[0]; !gjson.Valid(first) || !strings.HasPrefix(gjson.Get(first, "truncated").Str, `{"call`) {
		t.Errorf("the arguments are %.60s", first)
	}
}

func TestContent_ThatIsQueuedIsDroppedWithItsTenant(t *testing.T) {
	traces, arrived, stalled := newCollector(t), make(chan struct{}), make(chan struct{})
	arrive, release := sync.OnceFunc(func() { close(arrived) }), sync.OnceFunc(func() { close(stalled) })
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		arrive()
		<-stalled
		traces.Config.Handler.ServeHTTP(w, r)
	}))
	defer slow.Close()
	defer release()
	p := newProcess(t, database(t), telemetry.Options{OTLP: slow.URL, Sample: 1}, callingModel(t), nil)
	p.observer.SetContent(func(string) bool { return true })
	for _, input := range []string{"exported", "queued"} {
		run, err := p.Start(t.Context(), messages.Scope{Tenant: "staging"}, agent(t, nil), input)
		awaitRun(t, run, err)
		<-arrived
	}
	p.observer.SetContent(nil)
	release()
	p.shutdown()

	inputs, all := traces.valuesOf("chat gpt-5", "gen_ai.input.messages"), traces.valuesOf("chat gpt-5", "psych.run.id")
	if len(all) != 2 || len(inputs) != 1 || !strings.Contains(inputs[0], "exported") {
		t.Errorf("%d spans have the inputs %s", len(all), inputs)
	}
}
