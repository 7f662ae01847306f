package policy_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

// startWith starts a node with the rule afterUnknown and the given model.
func (s *till) startWith(t testing.TB, respond func(model.Request, int) (scripted.Turn, error)) *node {
	return startNode(t, psych.Options{
		Store:     harness.NewStore(t),
		MCP:       &psych.MCP{},
		Model:     psych.UseModel(scripted.Func(respond)),
		Approvals: approval.Rules{Selectors: []string{}, Custom: []approval.Rule{afterUnknown}},
	}, nil)
}

func TestUnknown_PassesThroughASummary(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.startWith(t, func(request model.Request, _ int) (scripted.Turn, error) {
			last := request.Messages[len(request.Messages)-1]
			switch {
			case len(request.Tools) == 0:
				return scripted.Turn{Text: "Nothing happened."}, nil
			case strings.HasPrefix(last.Text, "Refund it."):
				return call("shop__refund", `{"amount":1,"lose":true}`), nil
			case last.Role == model.RoleTool:
				return scripted.Turn{Text: strings.Repeat("wordy", 10_000)}, nil
			case mentions(request, "wordywordy"):
				return scripted.Turn{}, &model.ContextOverflow{}
			}
			return call("shop__refund", `{"amount":2}`), nil
		})
		id := n.run(s.version, "Try again.", psych.Following(n.run(s.version, "Refund it.")))
		if !slices.ContainsFunc(entries[journal.ContextCompacted](n, id), func(c journal.ContextCompacted) bool { return c.Summarized >= 3 }) {
			t.Errorf("no summary replaced the call: %+v", entries[journal.ContextCompacted](n, id))
		}
		wantContains(t, n.held(id, afterUnknown.Name).Because, `"lose":true`)
		check(t, n.runtime.Runs().Cancel(t.Context(), id, "ann"))
		n.held(n.run(s.version, "Once more.", psych.Following(id)), afterUnknown.Name)
		s.wantRefunds(1)
	})
}

func TestUnknown_PassesThroughARetry(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		requests := 0
		n := s.startWith(t, func(model.Request, int) (scripted.Turn, error) {
			requests++
			if requests == 2 {
				return scripted.Turn{}, errors.New("broken")
			}
			return call("shop__refund", `{"amount":1,"lose":true}`), nil
		})
		failed := must(n.runtime.Start(t.Context(), harness.Acme, s.version, "Refund it."))(t)
		_, _ = failed.Wait(t.Context())
		n.held(n.wait(n.runtime.Retry(t.Context(), failed.ID(), s.version)), afterUnknown.Name)
		s.wantRefunds(1)
	})
}

func TestUnknown_PassesBetweenTheConversationsOfAThread(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, afterUnknown)
		send := func(thread, first, input string) string {
			message := conversation.Message{Thread: thread + first, ThreadName: thread}
			message.Scope = harness.Acme
			message.Version = s.version
			message.Input = input
			id := must(agentrun.EngineOf(n.runtime).Send(t.Context(), message))(t).RunID
			return n.wait(n.runtime.Resume(t.Context(), id))
		}
		send("chat", "original", inTurns(lostRefund))
		n.held(send("chat", "edited", inTurns(refundOf(2))), afterUnknown.Name)
		send("other", "original", inTurns(refundOf(3)))
		s.wantRefunds(1, 3)
	})
}

func TestUnknown_PassesFromACancelledSubAgent(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.start(psych.Options{Store: harness.NewStore(t)}, afterUnknown)
		id := n.run(s.version, inTurns(viaHelper(lostRefund, refundOf(2))))
		check(t, n.runtime.Runs().Cancel(t.Context(), id, "ann"))
		n.held(n.run(s.version, inTurns(refundOf(3)), psych.Following(id)), afterUnknown.Name)
		s.wantRefunds(1)
	})
}

// The sub-agent's node does not respond, so the cancelled Run has ended without the sub-agent's report.
func TestUnknown_PassesFromASubAgentThatOutlivesItsParent(t *testing.T) {
	requested := func(name string) journal.Entry {
		return journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "call", Name: name, Arguments: "{}"}}}
	}
	lost := journal.ToolCallFinished{CallID: "call", Name: "shop__refund", Outcome: journal.OutcomeUnknown}
	for name, outcome := range map[string][]journal.Entry{"recorded": {lost}, "in flight": nil} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				store := harness.NewStore(t)
				n := s.start(psych.Options{Store: store}, afterUnknown)
				started := only[journal.RunStarted](n, n.run(s.version, "Hello."))
				record := func(id string, entries ...journal.Entry) {
					check(t, store.Append(t.Context(), id, 0, runstore.Numbered(id, 0, time.Now(), entries...)))
				}
				record("run_parent", started, journal.TurnStarted{Turn: 1}, requested("helper"),
					journal.ToolCallStarted{CallID: "call", Name: "helper", Arguments: []byte(`{"task":"Refund it."}`), Child: "run_parent-1"},
					journal.CancelRequested{By: "ann"},
					journal.ToolCallFinished{CallID: "call", Name: "helper", Outcome: journal.OutcomeUnknown},
					runstore.Cancelled)
				started.Parent = &journal.Parent{RunID: "run_parent", Root: "run_parent", CallID: "call", Agent: "helper"}
				started.Conversation = "run_parent"
				record("run_parent-1", append([]journal.Entry{
					started, journal.TurnStarted{Turn: 1}, requested("shop__refund"),
					journal.ToolCallStarted{CallID: "call", Name: "shop__refund", Server: "shop", Tool: "refund", Class: "write", Arguments: []byte(`{"amount":9}`)},
				}, outcome...)...)

				id := n.run(s.version, inTurns("shop__note {}"), psych.Following("run_parent"))
				id = n.run(s.version, inTurns(refundOf(2), refundOf(3)), psych.Following(id))
				wantContains(t, n.held(id, afterUnknown.Name).Because, `"amount":9`)
				n.decideAndResume(id, true)
				s.wantRefunds(2, 3)
			})
		})
	}
}
