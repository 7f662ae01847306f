package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// withPageTools returns the shop's tools, two that only its page may call, and one that nothing may call.
func withPageTools() []mcptest.Tool {
	tool := func(name, visibility string, readOnly bool) mcptest.Tool {
		return mcptest.Tool{Name: name, Definition: fmt.Sprintf(
			`{"name":%q,"inputSchema":{"type":"object"},"annotations":{"readOnlyHint":%t},"_meta":{"ui":{"visibility":%s}}}`, name, readOnly, visibility)}
	}
	return append(shopTools(), tool("refresh", `["app"]`, true), tool("wipe", `["app"]`, false), tool("hidden", `[]`, true))
}

func showsPages() *mcp.ClientOptions {
	settings := map[string]any{"mimeTypes": []string{"text/html;profile=mcp-app"}}
	return &mcp.ClientOptions{Capabilities: &mcp.ClientCapabilities{Extensions: map[string]any{"io.modelcontextprotocol/ui": settings}}}
}

// answerOf returns the text of a call's result, or of its error.
func answerOf(t *testing.T, session *mcp.ClientSession, tool string, arguments map[string]any) string {
	result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: tool, Arguments: arguments})
	if err != nil {
		return err.Error()
	}
	return asJSON(result).Get("content.0.text").Str
}

func TestPageTools_NeedTheExtensionOnBothSides(t *testing.T) {
	otherExtension := &mcp.ClientOptions{Capabilities: &mcp.ClientCapabilities{Extensions: map[string]any{"example.com/ui": map[string]any{}}}}
	for _, apps := range []bool{true, false} {
		s := newFixture(t, withPageTools(), func(_ *psych.Options, definition *spec.Spec) {
			definition.MCPServers[0].Apps = apps
			definition.MCPServers[0].Resources = true
		})
		for _, revision := range []string{"2025-11-25", "2026-07-28"} {
			for _, test := range []struct {
				token   string
				options *mcp.ClientOptions
				want    bool
			}{
				{"token-of-ann", showsPages(), apps},
				{"token-of-ann", nil, false},
				{"token-of-ann", otherExtension, false},
				{"token-of-eve", showsPages(), false}, // her tenant may use only find*
			} {
				session := connect(t, s.url+"/mcp/support", test.token, revision, test.options)
				names := toolNames(t, session)
				if strings.Contains(names, "shop__refresh") != test.want || strings.Contains(names, "hidden") {
					t.Errorf("apps: %t, %s, %+v: listed %s", apps, revision, test, names)
				}
				for _, name := range []string{"shop__refresh", "refresh"} {
					if got := answerOf(t, session, name, nil); (got == "ok") != test.want {
						t.Errorf("apps: %t, %s, %+v: %s returned %q", apps, revision, test, name, got)
					}
				}
			}
		}
	}
}

func TestPageTools_PassTheGateAndStayOutOfSearch(t *testing.T) {
	s := newFixture(t, withPageTools(), func(_ *psych.Options, definition *spec.Spec) {
		definition.MCPServers[0].Apps = true
		definition.MCPServers[0].Preload = new(false)
	})
	session := connect(t, s.url+"/mcp/support", "token-of-ann", "2026-07-28", showsPages())
	listed, err := session.ListTools(t.Context(), nil)
	if got := asJSON(listed).Get(`tools.#(name=="shop__refresh")._meta.ui.visibility`).Raw; err != nil || got != `["app"]` {
		t.Errorf("the client cannot tell whose tool it is: %s, %v", asJSON(listed).Raw, err)
	}
	if got := answerOf(t, session, "wipe", nil); !strings.Contains(got, "requires approval") {
		t.Errorf("wipe returned %q", got)
	}
	if got := answerOf(t, session, "list_tools", map[string]any{"server": "shop"}); !strings.Contains(got, "find") || strings.Contains(got, "refresh") {
		t.Errorf("list_tools returned %q", got)
	}
	for _, tool := range []string{"get_tool_info", "call_tool"} {
		if got := answerOf(t, session, tool, map[string]any{"server": "shop", "tool": "refresh"}); !strings.Contains(got, "no such tool") {
			t.Errorf("%s returned %q", tool, got)
		}
	}
	if got := answerOf(t, session, "refresh", nil); got != "ok" || len(s.server.Requests("tools/call")) != 1 {
		t.Errorf("refresh returned %q, and the server got %d calls", got, len(s.server.Requests("tools/call")))
	}
}
