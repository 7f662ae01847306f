package runs_test

import (
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestProgram_DocumentedExampleRuns(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	shop := mcptest.NewServer(t, mcptest.Tools(
		withSchema(harness.Tool("lookup", func(c mcptest.Call) mcptest.Result { return mcptest.Text(gjson.GetBytes(c.Arguments, "sku").String()) }),
			`{"type":"object","properties":{"sku":{"type":"string"}}}`),
		asWriteTool(withSchema(harness.Tool("order", nil), `{"type":"object","properties":{"sku":{"type":"string"}}}`)),
	))
	docs := mcptest.NewServer(t, mcptest.Tools(withSchema(harness.Tool("list-repos", nil), `{"type":"object","properties":{"owner":{"type":"string"}}}`)))
	blocks := harness.Fenced(harness.ReadFile(t, "docs/guides/programs.md"), "python")
	if len(blocks) != 1 {
		t.Fatalf("%d programs", len(blocks))
	}
	runtime := newDurableRuntime(t, store, psych.UseModel(harness.Play(harness.Ask(runCodeCall("p", blocks[0])), harness.Say("done"))), withSandbox(t))
	got, _, _ := runProgram(t, store, runtime, harness.Agent(t, harness.WithPrograms(nil),
		spec.Server{Name: "shop", URL: shop.URL()}, spec.Server{Name: "docs", URL: docs.URL(), Preload: new(false)}))
	if got.Get("value").Raw != `[["A","B","C"],"ok"]` || got.Get("stdout").String() != "approval_required_in_program\n" {
		t.Errorf("%s", got.Raw)
	}
}
