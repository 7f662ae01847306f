package servers_test

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// script is a model that makes one call per turn and then repeats the last result.
type script []model.ToolCall

func (s script) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	if turn := len(request.Messages) / 2; turn < len(s) {
		return model.Response{ToolCalls: s[turn : turn+1]}, nil
	}
	return model.Response{Text: request.Messages[len(request.Messages)-1].Text}, nil
}

func toolMust[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newRuntime(t *testing.T, store journal.Store, calls script) *psych.Runtime {
	runtime := toolMust(psych.New(psych.Options{
		Model: psych.UseModel(calls), MCP: &psych.MCP{}, Store: store,
		Egress:    egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
		Approvals: approval.Rules{Selectors: []string{}, Always: []string{"s__pay"}},
	}))
	t.Cleanup(func() { runtime.Close(context.Background()) })
	return runtime
}

func toolStart(t *testing.T, runtime *psych.Runtime, server *mcptest.Server, fields string) *psych.Run {
	version := toolMust(spec.Parse("spec.yaml", fmt.Appendf(nil, "name: a\nmodel: {model: m}\nmcp_servers: [{name: s, url: %q, %s}]", server.URL(), fields)))
	return toolMust(runtime.Start(t.Context(), messages.Scope{Tenant: "acme", Principal: "ann"}, version, "go"))
}

func TestSearch_RanksOnlyGrantedTools(t *testing.T) {
	t.Parallel()
	merge := mcptest.Tool{Name: "merge_pull_request"}
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "list_pull_requests"}, merge, merge, mcptest.Tool{Name: "force_merge_pr"}))
	runtime := newRuntime(t, nil, script{{ID: "c", Name: "list_tools", Arguments: `{"search":"merge a PR"}`}})
	got := toolMust(toolStart(t, runtime, server, `preload: false, allow: ["list*", "merge*"]`).Wait(t.Context())).Text
	if !strings.HasPrefix(got, "s merge_pull_request") || strings.Contains(got, "force") {
		t.Errorf("search returned %q", got)
	}
}

func TestGuard_KeepsToolThatFailsForDifferentArguments(t *testing.T) {
	t.Parallel()
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "find", Call: func(context.Context, mcptest.Call) mcptest.Result { return mcptest.ToolError("not found") }}))
	var calls script
	for i := range 6 {
		calls = append(calls, model.ToolCall{ID: fmt.Sprint("c", i), Name: "s__find", Arguments: fmt.Sprintf(`{"id":%d}`, i)})
	}
	got := toolMust(toolStart(t, newRuntime(t, nil, calls), server, "").Wait(t.Context())).Text
	if sent := len(server.Requests("tools/call")); sent != 6 || got != "not found" {
		t.Errorf("sent %d calls, last result %q", sent, got)
	}
}

func TestApproval_SurvivesReformattedSchema(t *testing.T) {
	t.Parallel()
	store := toolMust(sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db")))
	t.Cleanup(func() { store.Close() })
	server := mcptest.NewServer(t, mcptest.Tools(mcptest.Tool{Name: "pay", InputSchema: `{"type":"object","properties":{"amount":{"multipleOf":0.01}}}`}))
	calls := script{{ID: "c", Name: "s__pay", Arguments: `{"amount":19.99}`}}
	first := newRuntime(t, store, calls)
	run := toolStart(t, first, server, "")
	if result := toolMust(run.Wait(t.Context())); result.State != psych.StateSuspended {
		t.Fatalf("run did not wait for approval: %+v", result)
	}
	first.Close(t.Context())
	server.SetTools(mcptest.Tool{Name: "pay", InputSchema: `{"properties": {"amount": {"multipleOf": 1e-2}}, "type": "object"}`})
	if err := psych.NewRuns(store).Approve(t.Context(), run.ID(), "", "ann"); err != nil {
		t.Fatal(err)
	}
	if result := toolMust(toolMust(newRuntime(t, store, calls).Resume(t.Context(), run.ID())).Wait(t.Context())); result.Text != "ok" {
		t.Errorf("resumed run: %+v", result)
	}
}
