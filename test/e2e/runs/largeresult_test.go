package runs_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const largeResultLimit = 64 << 10

var largeResult = strings.Repeat("a", 2*largeResultLimit)

func TestLargeResult_OfAServersWriteIsUnknown(t *testing.T) {
	t.Parallel()
	for name, options := range harness.Eras {
		t.Run(name, func(t *testing.T) {
			read := harness.Tool("read", func(mcptest.Call) mcptest.Result { return mcptest.Text(largeResult) })
			write := read
			write.Name = "write"
			write.Annotations = ""
			server := mcptest.NewServer(t, append(options, mcptest.Tools(read, write))...)
			checkLargeResults(t, harness.ServerSpec(server), nil)
		})
	}
	t.Run("stdio", func(t *testing.T) {
		server := mcp.NewServer(&mcp.Implementation{Name: "crm", Version: "1"}, nil)
		handle := func(context.Context, *mcp.CallToolRequest, struct{}) (*mcp.CallToolResult, any, error) {
			return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: largeResult}}}, nil, nil
		}
		mcp.AddTool(server, &mcp.Tool{Name: "read", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}, handle)
		mcp.AddTool(server, &mcp.Tool{Name: "write"}, handle)
		checkLargeResults(t, spec.Server{Name: "crm", Launcher: "crm"}, map[string]psych.HostServer{"crm": psych.SDKServer(server)})
	})
}

// checkLargeResults calls a server's tools read and write, whose results both exceed the limit.
func checkLargeResults(t testing.TB, server spec.Server, hostServers map[string]psych.HostServer) {
	calls := harness.Ask(harness.Call("read", "crm__read", `{}`), harness.Call("write", "crm__write", `{}`))
	runtime := harness.Start(t, psych.Options{
		Model:     psych.UseModel(harness.Play(calls, harness.Say("done"))),
		MCP:       &psych.MCP{MaxResponseBytes: largeResultLimit, HostServers: hostServers},
		Approvals: harness.NoApprovals,
		RootCAs:   mcptest.RootCAs(),
	})
	got := harness.RunAgent(t, runtime, harness.Agent(t, nil, server))
	read := got.Finished["read"]
	if read.Outcome != journal.OutcomeError || read.Error.Kind != failure.KindMcpResponseTooLarge {
		t.Errorf("the read ended %s: %.300s", read.Outcome, read.Result)
	}
	write := got.Finished["write"]
	for _, want := range []string{"too large", fmt.Sprint(largeResultLimit), "verify before repeating it"} {
		if write.Outcome != journal.OutcomeUnknown || !strings.Contains(write.Result, want) {
			t.Errorf("the write ended %s: %.300s; want unknown, with %q", write.Outcome, write.Result, want)
		}
	}
}

// The runtime sees the function return, so it knows that the write was made, even if it cannot keep the result.
func TestLargeResult_OfAGoToolsWriteIsOK(t *testing.T) {
	t.Parallel()
	for name, result := range map[string]any{
		"text":  largeResult,
		"image": []model.Part{{Type: model.PartImage, MediaType: "image/png", Data: make([]byte, 33<<20)}},
	} {
		options := psych.Options{MCP: &psych.MCP{MaxResponseBytes: largeResultLimit}}
		_, got := callRefund(t, options, refundTool(func(context.Context) (any, error) { return result, nil }))
		if call := got.Finished["a"]; call.Outcome != journal.OutcomeOK || got.End.State != journal.StateCompleted {
			t.Errorf("%s: the Run is %s, and the call ended %s: %.300s", name, got.End.State, call.Outcome, call.Result)
		}
	}
}
