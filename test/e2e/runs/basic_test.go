package runs_test

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestRun_CallsToolAndCompletes(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(harness.Tool("find", func(c mcptest.Call) mcptest.Result {
		return mcptest.Text("found " + string(c.Arguments))
	})))
	endpoint := mcptest.NewModel(t,
		mcptest.Ask(mcptest.ModelCall{ID: "c1", Name: "crm__find", Arguments: `{"q":"x"}`}), mcptest.Say("It is x."))
	runtime := harness.Start(t, psych.Options{Model: psych.OpenAI(endpoint.URL(), nil), MCP: &psych.MCP{}})
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL()}), "Who is x?")
	if err != nil {
		t.Fatal(err)
	}
	got := harness.Follow(t, run)
	result, err := run.Wait(t.Context())
	if err != nil || result.State != journal.StateCompleted || result.Text != "It is x." {
		t.Errorf("the run ended %+v, %v", result, err)
	}
	if outcome := got.Finished["c1"]; outcome.Outcome != journal.OutcomeOK || outcome.Result != `found {"q":"x"}` {
		t.Errorf("the call ended %+v", outcome)
	}
}
