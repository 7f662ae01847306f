package telemetry_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/telemetry"
)

func TestTraces_SubAgentNestsUnderParentCall(t *testing.T) {
	for name, options := range map[string][]psych.StartOption{
		"own trace":      nil,
		"caller's trace": {psych.TracedBy("00-"+strings.Repeat("ab", 16)+"-"+strings.Repeat("cd", 8)+"-01", "")},
	} {
		t.Run(name, func(t *testing.T) {
			shop := mcptest.NewServer(t, mcptest.Tools(tool("find", `{"readOnlyHint":true}`)))
			collector, model := newCollector(t), mcptest.NewModel(t)
			model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
				if last := request.Messages[len(request.Messages)-1]; last.Role == "user" { // it names the tool to call
					return mcptest.Ask(mcptest.ModelCall{ID: "one", Name: last.Content, Arguments: `{"task":"shop__find"}`})
				}
				return mcptest.Say(canary)
			})
			p := newProcess(t, database(t), telemetry.Options{OTLP: collector.URL, Sample: 1}, model, nil)
			version := agent(t, func(s *spec.Spec) {
				s.Agents = []spec.Agent{{Name: "helper", Description: canary, Spec: &spec.Spec{
					Name: "helper", Model: s.Model, MCPServers: []spec.Server{{Name: "shop", URL: shop.URL()}},
				}}}
			})
			run, err := p.Start(t.Context(), testScope, version, "helper", options...)
			if result := awaitRun(t, run, err); result.State != journal.StateCompleted {
				t.Fatalf("the run is %+v", result)
			}
			p.shutdown()

			spans := collector.received(t)
			parent := spans["invoke_agent support"]
			for _, name := range []string{"execute_tool helper", "invoke_agent helper", "execute_tool shop__find"} {
				span := spans[name]
				if span == nil || !bytes.Equal(span.GetTraceId(), parent.GetTraceId()) || !bytes.Equal(span.GetParentSpanId(), parent.GetSpanId()) {
					t.Fatalf("%s is not a child of %s: %v", name, parent.GetName(), spans)
				}
				parent = span
			}
			if got := parentsOf(shop, "find"); len(got) != 1 || got[0] != fmt.Sprintf("00-%x-%x-01", parent.GetTraceId(), parent.GetSpanId()) {
				t.Errorf("the sub-agent's server received traceparents %v", got)
			}
		})
	}
}
