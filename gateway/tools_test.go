package gateway_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// With every client, a caller gets its tenant's tools, and calls use its tenant's key.
func TestClients_GetTheirTenantsToolsAndKeys(t *testing.T) {
	s := newFixture(t, shopTools())
	for name, open := range clients {
		t.Run(name, func(t *testing.T) {
			for who, has := range map[string][]string{"token-of-ann": {"shop__find", "shop__drop"}, "token-of-eve": {"shop__find"}} {
				visitor := open(t, s.url+"/mcp/support", who)
				names, err := visitor.list()
				if err != nil || !slices.Equal(names, has) {
					t.Errorf("%s sees %v, %v", who, names, err)
				}
				key := map[string]string{"token-of-ann": "key-of-acme", "token-of-eve": "key-of-globex"}[who]
				result, err := visitor.call("shop__find", map[string]any{"what": "teapot"})
				if err != nil || result.Get("content.0.text").String() != "found by "+strings.TrimPrefix(key, "key-of-") || result.Get("structuredContent.arguments.what").String() != "teapot" {
					t.Errorf("%s got %s, %v", who, result.Raw, err)
				}
				if result, err = visitor.call("shop__find", map[string]any{"other": "x"}); err != nil || !result.Get("isError").Bool() || !strings.Contains(result.Get("content.0.text").String(), "what") {
					t.Errorf("%s got %s for invalid arguments, %v", who, result.Raw, err)
				}
			}
		})
	}
	for _, request := range s.server.Requests(mcptest.Any) {
		if token := request.Header.Get("Authorization"); !strings.HasPrefix(token, "Bearer key-of-") {
			t.Fatalf("the server was sent %q", token)
		}
	}
	s.checkAllRunsEnded()
	if asked := s.model.requests.Load(); asked > 0 {
		t.Errorf("the model received %d requests", asked)
	}
}

// A client's call is recorded as a Run that names the client.
func TestCall_IsRecordedAsRun(t *testing.T) {
	s := newFixture(t, shopTools())
	visitor := clients["go-sdk of 2026-07-28"](t, s.url+"/mcp/support", "token-of-ann")
	if _, err := visitor.call("shop__find", map[string]any{"what": "teapot"}); err != nil {
		t.Fatal(err)
	}
	records := s.lastRecords()
	var types []journal.Type
	for _, record := range records {
		types = append(types, record.Entry.Type())
	}
	if !slices.Equal(types, []journal.Type{
		journal.TypeRunStarted, journal.TypeTurnStarted, journal.TypeModelCallFinished,
		journal.TypeToolCallStarted, journal.TypeToolCallFinished, journal.TypeRunFinished,
	}) {
		t.Fatalf("the records are %v", types)
	}
	started := records[0].Entry.(journal.RunStarted)
	if started.Client != "go-sdk 1" || started.Scope != callers["token-of-ann"].Scope || started.Input != "shop__find" {
		t.Errorf("run_started = %+v", started)
	}
	if call := records[4].Entry.(journal.ToolCallFinished); call.Outcome != journal.OutcomeOK || call.Result != "found by acme" {
		t.Errorf("tool_call_finished = %+v", call)
	}
	if end := records[5].Entry.(journal.RunFinished); end.State != journal.StateCompleted {
		t.Errorf("run_finished = %+v", end)
	}
}

func TestHandshake_HasTheSpecsNameAsTitle(t *testing.T) {
	s := newFixture(t, shopTools())
	for _, revision := range []string{"2025-11-25", "2026-07-28"} {
		if got := connect(t, s.url+"/mcp/support", "token-of-ann", revision, nil).InitializeResult().ServerInfo; got.Name != "psych" || got.Title != "support" {
			t.Errorf("%s: %+v", revision, got)
		}
	}
}
