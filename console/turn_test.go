package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
	"github.com/psych-systems/psych-go/journal"
)

func TestTurn_ShowsChangesAndWhatAnOlderRunLacks(t *testing.T) {
	s := newFixture(t)
	// turn ends the previous turn and starts one with these tools. servers is the system prompt's section on servers.
	turn := func(n int, servers string, tools ...tooldefs.Tool) []journal.Entry {
		started := journal.TurnStarted{Turn: n, Servers: []journal.OfferedServer{{Name: "shop", Reachable: true}}}
		for i, tool := range tools {
			tools[i].InputSchema = []byte(`{"type":"object"}`)
			started.Tools = append(started.Tools, journal.OfferedTool{Name: "shop__" + tool.Name, Server: "shop", Tool: tool.Name})
		}
		if servers != "" { // otherwise, the turn is like one of an older version
			started.Documents = []journal.Document{tooldefs.Set{Description: servers}.Document("acme"), tooldefs.Set{Tools: tools}.Document("acme")}
			started.Definitions = []string{started.Documents[0].Digest, started.Documents[1].Digest}
		}
		return []journal.Entry{journal.ModelCallFinished{Turn: n - 1, Text: "Hello."}, journal.MessageReceived{Input: "More."}, started}
	}
	find, finished := tooldefs.Tool{Name: "find", Description: "Finds."}, journal.RunFinished{State: journal.StateAborted}
	changed := append(turn(2, "Servers:\nshop sells <b>tea</b>", find, tooldefs.Tool{Name: "drop"}),
		turn(3, "Servers:\nshop sells coffee", tooldefs.Tool{Name: "find", Description: "Finds more."}, tooldefs.Tool{Name: "order"})...)
	s.record("run_changed", append(changed, finished)...)
	s.record("run_older", append(turn(2, "", find), finished)...)
	page := s.signIn("root", drive.Look{})
	for _, step := range []string{"viewOlderRequest", "viewChangedRequest"} {
		scenario(t, page, "reports.js", step, object{"screenshots": *screenshots}, nil)
	}
	checkAccessible(t, page)
}
