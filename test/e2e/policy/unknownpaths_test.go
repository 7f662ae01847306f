package policy_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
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
			id := must(bridge.Engine(n.runtime).Conversations.Send(t.Context(), message))(t).RunID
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
