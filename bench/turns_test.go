package bench_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// callingModel requests one tool call in every turn but the last.
type callingModel struct {
	turns           int
	tool, arguments string
}

// Generate implements [model.Port].
func (a callingModel) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if len(request.Messages) >= 2*a.turns-1 {
		return model.Response{Text: "done"}, nil
	}
	return model.Response{ToolCalls: []model.ToolCall{{ID: fmt.Sprint(len(request.Messages)), Name: a.tool, Arguments: a.arguments}}}, nil
}

// runs is a runtime and the Spec that it runs repeatedly.
type runs struct {
	runtime *psych.Runtime
	version spec.Version
}

// newRunsOf creates a runtime for a Spec, which may use the host tool "tick".
func newRunsOf(t testing.TB, definition spec.Spec, options psych.Options) runs {
	t.Helper()
	options.MCP, options.Egress = &psych.MCP{}, loopback
	options.Tools = []psych.HostTool{
		psych.NewTool("tick", "", func(context.Context, messages.Scope, struct{}) (string, error) { return "", nil }),
	}
	runtime, err := psych.New(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = runtime.Close(context.WithoutCancel(t.Context())) })
	definition.Name, definition.Model, definition.Limits = "bench", spec.Model{Model: "none"}, spec.Limits{MaxTurns: 1000}
	version, err := spec.New(definition)
	if err != nil {
		t.Fatal(err)
	}
	return runs{runtime, version}
}

func TestFirstRequest_IsSmallWithDeferredTools(t *testing.T) {
	url := newPeer(t, kindStub).origin + "/public"
	if deferred, preloaded := firstRequest(t, url, false), firstRequest(t, url, true); deferred > 1_899 || preloaded < 2_000_000 {
		t.Errorf("the request has %d bytes with 351 tools deferred, and %d with them preloaded", deferred, preloaded)
	}
}

// firstRequest returns the size of the first model request, with empty instructions and a 10-character input.
func firstRequest(t testing.TB, url string, preload bool) int64 {
	t.Helper()
	endpoint := mcptest.NewModel(t, mcptest.Say("done"))
	runtime, err := psych.New(psych.Options{Model: psych.OpenAI(endpoint.URL(), nil), MCP: &psych.MCP{}, Egress: loopback})
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.Close(context.WithoutCancel(t.Context()))
	version, err := spec.New(spec.Spec{
		Name: "bench", Model: spec.Model{Model: "gpt-5"},
		MCPServers: []spec.Server{{Name: "large", URL: url, Preload: &preload}},
	})
	if err != nil {
		t.Fatal(err)
	}
	run, err := runtime.Start(t.Context(), messages.Scope{Tenant: "acme"}, version, strings.Repeat("x", 10))
	if err != nil {
		t.Fatal(err)
	}
	for record := range run.Records() {
		if answered, ok := record.Entry.(journal.ModelCallFinished); ok {
			return answered.RequestBytes
		}
	}
	_, err = run.Wait(t.Context())
	t.Fatal(err)
	return 0
}
