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
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// respondWith returns client options that answer each prompt with action and record its message.
func respondWith(action string, asked *[]string) *mcp.ClientOptions {
	return &mcp.ClientOptions{ElicitationHandler: func(_ context.Context, request *mcp.ElicitRequest) (*mcp.ElicitResult, error) {
		*asked = append(*asked, request.Params.Message)
		return &mcp.ElicitResult{Action: action}, nil
	}}
}

func TestApproval_IsRefusedWithByOther(t *testing.T) {
	s := newFixture(t, shopTools(), func(options *psych.Options, _ *spec.Spec) { options.Approvals.ByOther = true })
	var asked []string
	session := connect(t, s.url+"/mcp/support", "token-of-cho", "2026-07-28", respondWith("accept", &asked))
	result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", Arguments: map[string]any{"what": "teapot"}})
	if err != nil {
		t.Fatal(err)
	}
	if said := asJSON(result).Raw; len(asked) > 0 || !strings.Contains(said, "while approvals.by_other is set; it was not called") {
		t.Errorf("got %d prompts and the result %s", len(asked), said)
	}
}

// When a call needs approval, an approver's client is prompted, and the decision is recorded in the caller's
// name. Other callers are rejected immediately, and no Run is left waiting.
func TestApproval_PromptsOnlyApprovers(t *testing.T) {
	s := newFixture(t, shopTools())
	for name, test := range map[string]struct {
		who, revision, action string
		asked                 int
		says                  string
		by                    string
	}{
		"an approver who agrees":          {"token-of-cho", "2026-07-28", "accept", 1, "dropped by acme", "cho"},
		"an approver who declines":        {"token-of-cho", "2026-07-28", "decline", 1, "the user denied the call of shop__drop", "cho"},
		"an approver who cancels":         {"token-of-cho", "2026-07-28", "cancel", 1, "the user denied the call of shop__drop", "cho"},
		"an approver without elicitation": {"token-of-cho", "2026-07-28", "", 0, "requires approval", ""},
		"an approver with a session":      {"token-of-cho", "2025-11-25", "accept", 1, "dropped by acme", "cho"},
		"a self-approver":                 {"token-of-sam", "2026-07-28", "accept", 1, "dropped by acme", "sam"},
		"not an approver":                 {"token-of-ann", "2026-07-28", "accept", 0, "requires approval", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var asked []string
			var options *mcp.ClientOptions
			if test.action != "" {
				options = respondWith(test.action, &asked)
			}
			before := len(s.server.Requests(mcptest.CallOf("drop")))
			session := connect(t, s.url+"/mcp/support", test.who, test.revision, options)
			result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", Arguments: map[string]any{"what": "teapot"}})
			if err != nil {
				t.Fatal(err)
			}
			said := asJSON(result)
			if len(asked) != test.asked || !strings.Contains(said.Get("content.0.text").String(), test.says) {
				t.Errorf("got %d prompts and the result %s", len(asked), said.Raw)
			}
			for _, question := range asked {
				if !strings.Contains(question, `shop__drop is destructive`) || !strings.Contains(question, `{"what":"teapot"}`) {
					t.Errorf("prompt = %q", question)
				}
			}
			if made := len(s.server.Requests(mcptest.CallOf("drop"))) - before; (made == 1) != (test.by != "" && test.action == "accept") {
				t.Errorf("%d calls were made", made)
			}
			var by string
			for _, record := range s.lastRecords() {
				if decided, ok := record.Entry.(journal.Resumed); ok {
					by = decided.By
				}
			}
			if by != test.by {
				t.Errorf("%q decided", by)
			}
			s.checkAllRunsEnded()
		})
	}
}

// manualInput makes a client return input requests to its caller instead of answering them. The variable yes
// is an answer that accepts such a request.
var (
	manualInput = &mcp.ClientOptions{
		MultiRoundTrip: &mcp.MultiRoundTripOptions{Disabled: true},
		Capabilities:   &mcp.ClientCapabilities{Elicitation: &mcp.ElicitationCapabilities{Form: &mcp.FormElicitationCapabilities{}}},
	}
	yes = mcp.InputResponseMap{"call": &mcp.ElicitResult{Action: "accept"}}
)

type flakyStore struct {
	journal.Store
	down atomic.Bool
}

func (a *flakyStore) Read(ctx context.Context, runID string, after int64) ([]journal.Record, error) {
	if a.down.Load() {
		return nil, errors.New("the store is down")
	}
	return a.Store.Read(ctx, runID, after)
}

// An answer may be repeated concurrently or after a store outage. Each repeat gets the result of the one call.
func TestApproval_RepeatedAnswerMakesOneCall(t *testing.T) {
	nettest.Virtual(t, func(t testing.TB) {
		store := &flakyStore{}
		tools := shopTools()
		drop := tools[1].Call
		tools[1].Call = func(ctx context.Context, call mcptest.Call) mcptest.Result {
			time.Sleep(200 * time.Millisecond)
			return drop(ctx, call)
		}
		s := newFixture(t, tools, func(options *psych.Options, _ *spec.Spec) {
			store.Store = options.Store
			options.Store = store
		})
		cho := connect(t, s.url+"/mcp/support", "token-of-cho", "2026-07-28", manualInput)
		held, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop"})
		if err != nil || held.RequestState == "" {
			t.Fatalf("%+v, %v", held, err)
		}
		answer := func() (string, error) {
			result, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", RequestState: held.RequestState, InputResponses: yes})
			return asJSON(result).Get("content.0.text").String(), err
		}
		store.down.Store(true)
		if said, err := answer(); err != nil || !strings.Contains(said, "internal error") {
			t.Errorf("while the store is down: %q, %v", said, err)
		}
		store.down.Store(false)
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
	})
}

// A requestState that was forged or issued to another caller cannot approve or deny a call.
func TestApproval_RejectsAnotherCallersRequestState(t *testing.T) {
	s := newFixture(t, shopTools())
	cho := connect(t, s.url+"/mcp/support", "token-of-cho", "2026-07-28", manualInput)
	held, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop"})
	if err != nil || held.RequestState == "" || len(held.InputRequests) != 1 {
		t.Fatalf("%+v, %v", held, err)
	}
	for who, states := range map[string][]string{
		"token-of-ann": {held.RequestState}, "token-of-eve": {held.RequestState},
		"token-of-cho": {held.RequestState + "0x", "run_x/3", "/", "x", strings.Replace(held.RequestState, "/", "/-", 1)},
	} {
		session := connect(t, s.url+"/mcp/support", who, "2026-07-28", manualInput)
		for _, state := range states {
			result, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", RequestState: state, InputResponses: yes})
			if err == nil || !strings.Contains(err.Error(), "requestState was not issued to this caller") {
				t.Errorf("%s with %s got %s, %v", who, state, asJSON(result).Raw, err)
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
	for range 2 { // the second iteration simulates a lost response
		result, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", RequestState: held.RequestState, InputResponses: yes})
		if err != nil || asJSON(result).Get("content.0.text").String() != "dropped by acme" {
			t.Errorf("%s, %v", asJSON(result).Raw, err)
		}
	}
	if made := s.server.Requests(mcptest.CallOf("drop")); len(made) != 1 {
		t.Errorf("%d calls were made", len(made))
	}
}

func TestApproval_CannotBeGivenInAdvance(t *testing.T) {
	s := newFixture(t, shopTools())
	cho := connect(t, s.url+"/mcp/support", "token-of-cho", "2026-07-28", manualInput)
	held, err := cho.CallTool(t.Context(), &mcp.CallToolParams{Name: "shop__drop", InputResponses: yes})
	if err != nil || len(held.InputRequests) != 1 || len(s.server.Requests("tools/call")) != 0 {
		t.Errorf("got %+v, %v; want a prompt and no call", held, err)
	}
}
