package gateway_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// person answers what a client puts to its user, and notes it.
func person(action string, asked *[]string) *mcp.ClientOptions {
	return &mcp.ClientOptions{ElicitationHandler: func(_ context.Context, request *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
		*asked = append(*asked, request.Params.Message)
		return &mcp.ElicitResult{Action: action}, nil
	}}
}

// What is held is put to the client's user where that is an approver, and decided in the
// caller's name. Everybody else is told at once, and nothing is left to wait.
func TestACallThatIsHeldIsDecidedByTheClientsUser(t *testing.T) {
	s := newStage(t, theShop())
	for name, test := range map[string]struct {
		who, revision, action string
		asked                 int
		says                  string
		by                    string
	}{
		"an approver who agrees":              {"token-of-cho", "2026-07-28", "accept", 1, "dropped by acme", "cho"},
		"an approver who declines":            {"token-of-cho", "2026-07-28", "decline", 1, "cho denied the call of shop__drop", "cho"},
		"an approver who looks away":          {"token-of-cho", "2026-07-28", "cancel", 1, "cho denied the call of shop__drop", "cho"},
		"an approver whose client cannot ask": {"token-of-cho", "2026-07-28", "", 0, "requires approval", ""},
		"an approver with a session":          {"token-of-cho", "2025-11-25", "accept", 1, "dropped by acme", "cho"},
		"somebody else":                       {"token-of-ann", "2026-07-28", "accept", 0, "requires approval", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var asked []string
			var options *mcp.ClientOptions
			if test.action != "" {
				options = person(test.action, &asked)
			}
			before := len(s.server.Requests(mcptest.CallOf("drop")))
			session := connect(t, s.url+"/mcp/support", test.who, test.revision, options)
			result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", Arguments: map[string]any{"what": "teapot"}})
			if err != nil {
				t.Fatal(err)
			}
			said := written(result)
			if len(asked) != test.asked || !strings.Contains(said.Get("content.0.text").String(), test.says) {
				t.Errorf("%d questions, and then %s", len(asked), said.Raw)
			}
			for _, question := range asked {
				if !strings.Contains(question, `shop__drop is destructive`) || !strings.Contains(question, `{"what":"teapot"}`) {
					t.Errorf("the user reads %q", question)
				}
			}
			if made := len(s.server.Requests(mcptest.CallOf("drop"))) - before; (made == 1) != (test.by != "" && test.action == "accept") {
				t.Errorf("%d calls were made", made)
			}
			var by string
			for _, record := range s.last() {
				if decided, ok := record.Entry.(journal.Resumed); ok {
					by = decided.By
				}
			}
			if by != test.by {
				t.Errorf("%q decided", by)
			}
			s.nothingWaits()
		})
	}
}

// unanswered is a client that leaves questions to its program, and yes the answer to one.
var (
	unanswered = &mcp.ClientOptions{
		MultiRoundTrip: &mcp.MultiRoundTripOptions{Disabled: true},
		Capabilities:   &mcp.ClientCapabilities{Elicitation: &mcp.ElicitationCapabilities{Form: &mcp.FormElicitationCapabilities{}}},
	}
	yes = mcp.InputResponseMap{"call": &mcp.ElicitResult{Action: "accept"}}
)

// away is a store that cannot be read for a while.
type away struct {
	journal.Store
	now atomic.Bool
}

func (a *away) Read(ctx context.Context, runID string, after int64) ([]journal.Record, error) {
	if a.now.Load() {
		return nil, errors.New("the store is away")
	}
	return a.Store.Read(ctx, runID, after)
}

// An answer that comes again, before the first has brought anything or after the store was
// away, brings what became of the one call.
func TestAnAnswerMayComeMoreThanOnce(t *testing.T) {
	store := &away{}
	tools := theShop()
	drop := tools[1].Call
	tools[1].Call = func(ctx context.Context, call mcptest.Call) mcptest.Result {
		time.Sleep(200 * time.Millisecond)
		return drop(ctx, call)
	}
	s := newStage(t, tools, func(options *psych.Options, _ *spec.Spec) {
		store.Store = options.Store
		options.Store = store
	})
	cho := connect(t, s.url+"/mcp/support", "token-of-cho", "2026-07-28", unanswered)
	held, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop"})
	if err != nil || held.RequestState == "" {
		t.Fatalf("%+v, %v", held, err)
	}
	answer := func() (string, error) {
		result, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", RequestState: held.RequestState, InputResponses: yes})
		return written(result).Get("content.0.text").String(), err
	}
	store.now.Store(true)
	if said, err := answer(); err != nil || !strings.Contains(said, "the store is away") {
		t.Errorf("while the store is away: %q, %v", said, err)
	}
	store.now.Store(false)
	var answering sync.WaitGroup
	for range 8 {
		answering.Go(func() {
			if said, err := answer(); err != nil || said != "dropped by acme" {
				t.Errorf("%q, %v", said, err)
			}
		})
	}
	answering.Wait()
	if made := s.server.Requests(mcptest.CallOf("drop")); len(made) != 1 {
		t.Errorf("%d calls were made", len(made))
	}
}

// A client comes again with what the gateway gave it; what it gave to others, or to nobody,
// decides nothing.
func TestNobodyDecidesWhatOthersWereAsked(t *testing.T) {
	s := newStage(t, theShop())
	cho := connect(t, s.url+"/mcp/support", "token-of-cho", "2026-07-28", unanswered)
	held, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop"})
	if err != nil || held.RequestState == "" || len(held.InputRequests) != 1 {
		t.Fatalf("%+v, %v", held, err)
	}
	for who, states := range map[string][]string{
		"token-of-ann": {held.RequestState}, "token-of-eve": {held.RequestState},
		"token-of-cho": {held.RequestState + "0x", "run_x/3", "/", "x", strings.Replace(held.RequestState, "/", "/-", 1)},
	} {
		session := connect(t, s.url+"/mcp/support", who, "2026-07-28", unanswered)
		for _, state := range states {
			result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", RequestState: state, InputResponses: yes})
			if err == nil || !strings.Contains(err.Error(), "requestState was not issued to this caller") {
				t.Errorf("%s with %s is answered %s, %v", who, state, written(result).Raw, err)
			}
		}
	}
	again, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", RequestState: held.RequestState})
	if err != nil || len(again.InputRequests) != 1 {
		t.Errorf("without an answer: %+v, %v", again, err)
	}
	if made := s.server.Requests(mcptest.CallOf("drop")); len(made) != 0 {
		t.Fatalf("%d calls were made", len(made))
	}
	for range 2 { // the second has lost the answer to the first
		result, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", RequestState: held.RequestState, InputResponses: yes})
		if err != nil || written(result).Get("content.0.text").String() != "dropped by acme" {
			t.Errorf("%s, %v", written(result).Raw, err)
		}
	}
	if made := s.server.Requests(mcptest.CallOf("drop")); len(made) != 1 {
		t.Errorf("%d calls were made", len(made))
	}
}

func TestApproval_CannotBeGivenInAdvance(t *testing.T) {
	s := newStage(t, theShop())
	cho := connect(t, s.url+"/mcp/support", "token-of-cho", "2026-07-28", unanswered)
	held, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", InputResponses: yes})
	if err != nil || len(held.InputRequests) != 1 || len(s.server.Requests("tools/call")) != 0 {
		t.Errorf("got %+v, %v; want a prompt and no call", held, err)
	}
}
