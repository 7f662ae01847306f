package console_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestReports_ShowBudgetSharedFailuresAndShortenedWaits(t *testing.T) {
	s := newFixture(t)
	budget := model.Budget{Monthly: model.Allowance{MaxCost: new(2.0), MaxTokens: new(int64(5000))}}
	if err := s.runtime.Reload(map[string]psych.Tenant{"*": {Budget: budget}}, approval.Rules{}, loopback); err != nil {
		t.Fatal(err)
	}
	s.start("ann", "archive", "hello") // one of its servers is down
	s.recordEach("run_slow", func(i int) time.Duration {
		return time.Duration([]int{0, 0, 1, 1, 901, 901, 901, 902, 902}[i]) * time.Second
	},
		journal.ModelCallFinished{Turn: 1, Model: "small", DurationMS: 1000, ToolCalls: []journal.RequestedCall{{CallID: "call", Name: "shop__drop", Arguments: "{}"}}},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "call", Name: "shop__drop"},
		journal.Resumed{Reason: journal.ReasonApproval, CallID: "call", Approved: true, By: "cho"},
		journal.RunContinued{Owner: "other"},
		journal.ToolCallStarted{CallID: "call", Name: "shop__drop", Arguments: []byte("{}")},
		journal.ToolCallFinished{CallID: "call", Name: "shop__drop", Outcome: journal.OutcomeOK},
		journal.RunFinished{State: journal.StateCompleted})
	s.recordOwnedBy("", "run_cold", func(i int) time.Duration {
		return time.Duration([]int{0, 3000, 25000, 30000, 30040, 30050}[i]) * time.Millisecond
	},
		journal.RunContinued{Owner: "crashed"},
		journal.TurnStarted{Turn: 1, Tools: []journal.OfferedTool{}, Servers: []journal.OfferedServer{{Name: "shop", Reachable: true}}},
		journal.RunContinued{Owner: "other"},
		journal.ModelCallFinished{Turn: 1, Model: "small", DurationMS: 20, ToolCalls: []journal.RequestedCall{}},
		journal.RunFinished{State: journal.StateCompleted})
	expiry := time.Now().Add(time.Hour)
	s.record("run_two",
		journal.ModelCallFinished{Turn: 1, Model: "small", ToolCalls: []journal.RequestedCall{
			{CallID: "a", Name: "shop__drop", Arguments: "{}"}, {CallID: "b", Name: "shop__drop", Arguments: "{}"},
		}},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "a", Name: "shop__drop", ExpiresAt: expiry},
		journal.Suspended{Reason: journal.ReasonApproval, CallID: "b", Name: "shop__drop", ExpiresAt: expiry})
	page := s.signIn("root", drive.Look{})
	given := object{"screenshots": *screenshots}
	for _, step := range []string{"viewLongWait", "viewSlowStart", "viewMenu", "compareFailingServers", "viewUsage"} {
		scenario(t, page, "reports.js", step, given, nil)
	}
	checkAccessible(t, page)

	budget = model.Budget{PerUser: model.UserBudget{Daily: model.Allowance{MaxCost: new(0.5)}}}
	if err := s.runtime.Reload(map[string]psych.Tenant{"*": {Budget: budget}}, approval.Rules{}, loopback); err != nil {
		t.Fatal(err)
	}
	scenario(t, page, "reports.js", "viewBudgetPerUser", given, nil)
	checkAccessible(t, page)
}

func TestReports_SeparateCacheReadsFromWrites(t *testing.T) {
	s := newFixture(t)
	given := object{"screenshots": *screenshots, "run": s.start("ann", "support", "cached text")}
	scenario(t, s.signIn("root", drive.Look{}), "reports.js", "viewCacheUse", given, nil)
}
