package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// A subscribed client is notified when the server's tools or the tenant's policy change.
func TestListen_NotifiesOfToolChanges(t *testing.T) {
	s := newFixture(t, shopTools())
	changed := make(chan struct{}, 10)
	session := connect(t, s.url+"/mcp/support", "token-of-ann", "2026-07-28", &mcp.ClientOptions{
		ToolListChangedHandler: func(context.Context, *mcp.ToolListChangedRequest) { changed <- struct{}{} },
	})
	tools := func() string {
		var names []string
		for tool, err := range session.Tools(t.Context(), nil) {
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, tool.Name)
		}
		return strings.Join(names, " ")
	}
	if before := tools(); before != "shop__find shop__drop" {
		t.Fatalf("the tools are %s", before)
	}
	for _, step := range []struct {
		change func()
		after  string
	}{
		{func() { s.server.SetTools(append(shopTools(), mcptest.Tool{Name: "wrap"})...) }, "shop__find shop__drop shop__wrap"},
		{func() {
			if err := s.runtime.SetTenants(map[string]psych.Tenant{"acme": {Allow: map[string][]string{"shop": {"wrap"}}}}); err != nil {
				t.Error(err)
			}
		}, "shop__wrap"},
	} {
		step.change()
		select {
		case <-changed:
		case <-time.After(testenv.HangTimeout):
			t.Fatal("the client was not notified")
		}
		if now := tools(); now != step.after {
			t.Errorf("the tools are %s, and should be %s", now, step.after)
		}
	}
}

// A client reaches a large server's tools through the same discovery tools as a model.
func TestLargeServer_IsReachedThroughDiscoveryTools(t *testing.T) {
	tools := shopTools()
	for i := range 200 {
		tools = append(tools, mcptest.Tool{Name: fmt.Sprintf("tool_%d", i), Description: strings.Repeat("words ", 50)})
	}
	s := newFixture(t, tools, func(options *psych.Options, _ *spec.Spec) {
		options.Tenants["globex"].Allow["shop"] = []string{"find", "tool_*"}
	})
	for who, finds := range map[string]string{"token-of-ann": "shop drop", "token-of-eve": "No tool matches"} {
		session := connect(t, s.url+"/mcp/support", who, "2026-07-28", nil)
		if about := session.InitializeResult().Instructions; !strings.Contains(about, "use list_tools, get_tool_info and call_tool") || strings.Contains(about, "Nothing for clients") {
			t.Errorf("instructions = %q", about)
		}
		for _, step := range []struct {
			tool      string
			arguments map[string]any
			says      string
		}{
			{"list_tools", map[string]any{"search": "drop"}, finds},
			{"call_tool", map[string]any{"server": "shop", "tool": "find", "arguments": map[string]any{"what": "x"}}, "found by "},
			{"call_tool", map[string]any{"server": "shop", "tool": "droq"}, "there is no such tool"},
		} {
			result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: step.tool, Arguments: step.arguments})
			if err != nil || !strings.Contains(asJSON(result).Get("content.0.text").String(), step.says) {
				t.Errorf("%s: %s %v: %s, %v", who, step.tool, step.arguments, asJSON(result).Raw, err)
			}
		}
	}
	eve := connect(t, s.url+"/mcp/support", "token-of-eve", "2026-07-28", nil)
	hidden, err := eve.CallTool(t.Context(), &mcp.CallToolParams{Name: "call_tool", Arguments: map[string]any{"server": "shop", "tool": "drop"}})
	if err != nil || asJSON(hidden).Get("content.0.text").String() != "there is no such tool" {
		t.Errorf("%s, %v", asJSON(hidden).Raw, err)
	}
}

func TestListen_LimitsSubscriptionsPerCaller(t *testing.T) {
	s := newFixture(t, shopTools())
	const listen = `{"jsonrpc":"2.0","id":1,"method":"subscriptions/listen","params":{"notifications":{"toolsListChanged":true},` +
		`"_meta":{"io.modelcontextprotocol/protocolVersion":"2026-07-28","io.modelcontextprotocol/clientInfo":{"name":"x","version":"1"},"io.modelcontextprotocol/clientCapabilities":{}}}}`
	open := func(who string) string {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/mcp/support", strings.NewReader(listen))
		if err != nil {
			t.Fatal(err)
		}
		request.Header = http.Header{
			"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"}, "Authorization": {"Bearer " + who},
			"Mcp-Protocol-Version": {"2026-07-28"}, "Mcp-Method": {"subscriptions/listen"},
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = response.Body.Close() })
		first := make([]byte, 1<<10)
		n, _ := response.Body.Read(first)
		return string(first[:n])
	}
	for i := range 33 {
		if got := open("token-of-ann"); strings.Contains(got, "listening clients") != (i == 32) {
			t.Fatalf("client %d got %s", i+1, got)
		}
	}
	if got := open("token-of-eve"); !strings.Contains(got, "acknowledged") {
		t.Errorf("another caller got %s", got)
	}
}
