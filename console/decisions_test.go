package console_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// bank is a fixture with the agent "bank", and with "teller", which delegates to such an agent. These are its tools:
//
//	note    A write that needs no approval.
//	hang    The same, but it returns only when the scenario has opened the gate.
//	pay     A write that needs approval, and whose schema limits the amount.
//	slow    It needs approval, and returns only when the scenario has opened the gate.
//	lose    It needs approval, and its response is lost.
//	broken  A read that reports an error.
type bank struct {
	*fixture
	page *drive.Page
	// gateURL opens the gate when it is requested.
	gateURL string
}

const payDefinition = `{"name":"pay","annotations":{"destructiveHint":true},` +
	`"inputSchema":{"type":"object","properties":{"amount":{"type":"number","maximum":500}}}}`

func newBank(t *testing.T) bank {
	t.Helper()
	return openBank(newFixture(t))
}

func openBank(s *fixture) bank {
	t := s.t
	t.Helper()
	opened, open := context.WithCancel(t.Context())
	gate := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { open() }))
	t.Cleanup(gate.Close)
	record := func(_ context.Context, call mcptest.Call) mcptest.Result {
		s.recordCall(call)
		return mcptest.Text("done")
	}
	awaitGate := func(ctx context.Context, call mcptest.Call) mcptest.Result {
		s.recordCall(call)
		select {
		case <-opened.Done():
		case <-ctx.Done():
		}
		return mcptest.Text("done")
	}
	const write, destructive = `{"destructiveHint":false}`, `{"destructiveHint":true}`
	server := mcptest.NewServer(t, mcptest.Tools(
		mcptest.Tool{Name: "note", Annotations: write, Call: record},
		mcptest.Tool{Name: "hang", Annotations: write, Call: awaitGate},
		mcptest.Tool{Name: "pay", Definition: payDefinition, Call: record},
		mcptest.Tool{Name: "slow", Annotations: destructive, Call: awaitGate},
		mcptest.Tool{Name: "lose", Annotations: destructive},
		mcptest.Tool{Name: "broken", Annotations: `{"readOnlyHint":true}`, Call: func(context.Context, mcptest.Call) mcptest.Result {
			return mcptest.Raw(`{"isError":true,"content":[{"type":"text","text":"The ledger is locked."}]}`)
		}},
	))
	server.On(mcptest.CallOf("lose"), mcptest.Do("lose the response", func(*mcptest.Exchange) { panic(http.ErrAbortHandler) }))
	testfail.On(t, s.runtime.Reload(nil, approval.Rules{Selectors: []string{"@destructive"}}, loopback))
	servers := []spec.Server{{Name: "bank", URL: server.URL()}}
	s.publish(spec.Spec{Name: "bank", MCPServers: servers, CodeExecution: &spec.CodeExecution{}})
	s.publish(spec.Spec{Name: "teller", Agents: []spec.Agent{
		{Name: "bank_agent", Description: "Pays.", Spec: &spec.Spec{Model: spec.Model{Model: "gpt-5"}, MCPServers: servers}},
	}})
	return bank{s, s.signIn("cho", drive.Look{}), gate.URL}
}

func (b bank) play(module, name string) {
	b.t.Helper()
	scenario(b.t, b.page, module, name, object{"gate": b.gateURL, "screenshots": *screenshots}, nil)
}

func TestQueue_KeepsCallsAndInputWhileTheirRunWorks(t *testing.T) {
	b := newBank(t)
	b.play("decisions.js", "editWhileColleagueApproves")
	b.checkCalled("pay", `{"order":12345678901234567890,"amount":12.50}`)
}

func TestCallList_OutlastsAColleaguesDecision(t *testing.T) {
	newBank(t).play("decisions.js", "selectWhileColleagueDenies")
}

func TestQueue_ListsTheOldestFirstAndKeepsItsCards(t *testing.T) {
	newBank(t).play("decisions.js", "fillQueue")
}

func TestCard_NamesUnknownWritesOfOtherTools(t *testing.T) {
	b := newBank(t)
	b.play("decisions.js", "approveAfterLostResponse")
	checkAccessible(t, b.page)
	b.checkCalled("pay")
	b.play("decisions.js", "findRunWithUnknownWrite")
}

func TestCard_SendsWhatItShows(t *testing.T) {
	b := newBank(t)
	b.play("decisions.js", "editNumberAndDeny")
	b.checkCalled("pay")
}

func TestDecisions_AppearWithTheirCalls(t *testing.T) {
	b := newBank(t)
	b.play("decisions.js", "readDecisions")
	checkAccessible(t, b.page)
}

func TestDecisions_SayWhetherTheyHaveApplied(t *testing.T) {
	b := newBank(t)
	b.play("decisions.js", "decideTooLate")
	b.play("decisions.js", "loseDecisions")
	b.checkCalled("pay", `{"order":1}`, `{"order":2}`, `{"order":3}`, `{"order":4}`)
}

func TestTimeline_ShowsWhyAStepHasFailed(t *testing.T) {
	b := newBank(t)
	b.failAfterCall.Store(true)
	b.play("decisions.js", "readCauses")
}

func TestAnswer_AsksBeforeItIsDiscarded(t *testing.T) {
	newBank(t).play("decisions.js", "leaveDuringAnswer")
}
