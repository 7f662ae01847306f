package gateway_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// Whoever connects, with whatever client, has the tools of their tenant, with its keys.
func TestClientsOfTwoTenantsSeeTwoSetsOfTools(t *testing.T) {
	s := newStage(t, theShop())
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
					t.Errorf("%s is answered %s, %v", who, result.Raw, err)
				}
				if result, err = visitor.call("shop__find", map[string]any{"other": "x"}); err != nil || !result.Get("isError").Bool() || !strings.Contains(result.Get("content.0.text").String(), "what") {
					t.Errorf("%s is told %s of arguments that do not fit, %v", who, result.Raw, err)
				}
			}
		})
	}
	for _, request := range s.server.Requests(mcptest.Any) {
		if token := request.Header.Get("Authorization"); !strings.HasPrefix(token, "Bearer key-of-") {
			t.Fatalf("the server was sent %q", token)
		}
	}
	s.nothingWaits()
	if asked := s.model.asked.Load(); asked > 0 {
		t.Errorf("the model was asked %d times", asked)
	}
}

// A call of a client is recorded as a Run's, and its records say who drove it.
func TestACallOfAClientIsRecorded(t *testing.T) {
	s := newStage(t, theShop())
	visitor := clients["go-sdk of 2026-07-28"](t, s.url+"/mcp/support", "token-of-ann")
	if _, err := visitor.call("shop__find", map[string]any{"what": "teapot"}); err != nil {
		t.Fatal(err)
	}
	records := s.last()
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
	if started.Client != "go-sdk 1" || started.Scope != everybody["token-of-ann"].Scope || started.Input != "shop__find" {
		t.Errorf("it began as %+v", started)
	}
	if call := records[4].Entry.(journal.ToolCallFinished); call.Outcome != journal.OutcomeOK || call.Result != "found by acme" {
		t.Errorf("its call ended %+v", call)
	}
	if end := records[5].Entry.(journal.RunFinished); end.State != journal.StateCompleted {
		t.Errorf("it ended %+v", end)
	}
}
