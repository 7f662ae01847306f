package policy_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// listReader follows a script. For the message "What has happened?", it responds with the request's list of writes.
type listReader struct{}

func (listReader) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	if !strings.Contains(request.Messages[len(request.Messages)-1].Text, "What has happened?") {
		return harness.ScriptFollower{}.Generate(ctx, request, onText)
	}
	lists := "Listed:"
	for _, message := range request.Messages {
		_, list, _ := strings.Cut(message.Text, writelist.Prefix)
		lists += list
	}
	return harness.Say(lists), nil
}

// strandedTree stores a cancelled Run, run_parent. One of its sub-agents has started a refund of 9, and its node has not
// responded since. So that sub-agent's parent has ended without its report.
type strandedTree struct {
	*node

	store journal.Store
	// stranded is the ID of that sub-agent's Run, and seq is the number of its records.
	stranded string
	seq      int64
}

func newStrandedTree(s *till, nested bool) *strandedTree {
	tree := &strandedTree{store: harness.NewStore(s.t)}
	tree.node = startNode(s.t, psych.Options{
		Store:     tree.store,
		MCP:       &psych.MCP{},
		Model:     psych.UseModel(listReader{}),
		Approvals: approval.Rules{Selectors: []string{}, Custom: []approval.Rule{afterUnknown}},
	}, nil)
	started := only[journal.RunStarted](tree.node, tree.run(s.version, "Hello."))
	// begin stores a Run up to the start of its only call, and makes it the parent of the next one.
	begin := func(id string, call journal.ToolCallStarted) {
		call.CallID = "call"
		tree.stranded = id
		tree.seq = 0
		requested := []journal.RequestedCall{{CallID: "call", Name: call.Name, Arguments: "{}"}}
		tree.record(started, journal.TurnStarted{Turn: 1}, journal.ModelCallFinished{Turn: 1, ToolCalls: requested}, call)
		started.Parent = &journal.Parent{RunID: id, Root: "run_parent", CallID: "call", Agent: "helper"}
		started.Conversation = "run_parent"
	}
	delegate := func(id string, outcome ...journal.Entry) string {
		begin(id, journal.ToolCallStarted{Name: "helper", Arguments: []byte(`{"task":"Refund it."}`), Child: id + "-1"})
		tree.record(journal.CancelRequested{By: "ann"})
		tree.record(append(outcome, runstore.Cancelled)...)
		return id + "-1"
	}
	id := "run_parent"
	if nested {
		lost := []journal.UnknownCall{{RunID: "run_parent-1", CallID: "call", Name: "helper"}}
		id = delegate(id,
			journal.ChildFinished{CallID: "call", Child: "run_parent-1", State: journal.StateAborted, UnknownCalls: lost},
			journal.ToolCallFinished{CallID: "call", Name: "helper", Outcome: journal.OutcomeError})
	}
	id = delegate(id, journal.ToolCallFinished{CallID: "call", Name: "helper", Outcome: journal.OutcomeUnknown})
	started.Labels = []journal.Label{{Name: "private"}}
	begin(id, journal.ToolCallStarted{Name: "shop__refund", Server: "shop", Tool: "refund", Class: "write", Arguments: []byte(`{"amount":9}`)})
	return tree
}

func (s *strandedTree) record(entries ...journal.Entry) {
	at := time.Now().Add(-10 * time.Second) // a follow-up would wait for a write that was stopped only just now
	check(s.t, s.store.Append(s.t.Context(), s.stranded, s.seq, runstore.Numbered(s.stranded, s.seq, at, entries...)))
	s.seq += int64(len(entries))
}

func TestUnknown_PassesFromASubAgentThatOutlivesItsParent(t *testing.T) {
	for _, name := range []string{"recorded", "in flight", "nested"} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				n := newStrandedTree(s, name == "nested")
				if name == "recorded" {
					n.record(journal.ToolCallFinished{CallID: "call", Name: "shop__refund", Outcome: journal.OutcomeUnknown})
				}
				id := n.run(s.version, inTurns("shop__note {}"), psych.Following("run_parent"))
				id = n.run(s.version, inTurns(refundOf(2), refundOf(3)), psych.Following(id))
				wantContains(t, n.held(id, afterUnknown.Name).Because, `"amount":9`)
				n.decideAndResume(id, true)
				s.wantRefunds(2, 3)
			})
		})
	}
}

func TestWrites_OfASubAgentThatOutlivesItsParentAreListedOnce(t *testing.T) {
	for _, nested := range []bool{false, true} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			n := newStrandedTree(s, nested)
			id := "run_parent"
			wantListed := func(outcome string) {
				t.Helper()
				id = n.run(s.version, "What has happened?", psych.Following(id))
				list := only[journal.RunFinished](n.node, id).Text
				want := `{"tool":"shop__refund","arguments":{"amount":9},"outcome":"` + outcome + `","via":"helper"}`
				if !strings.Contains(list, want) || strings.Count(list, "shop__refund") != 1 {
					t.Errorf("with nested %t, the model reads %s\nwant only %s", nested, list, want)
				}
			}
			wantListed("unknown")
			if labels := only[journal.RunStarted](n.node, id).Labels; len(labels) != 1 {
				t.Errorf("the Run reads the sub-agent's arguments, but has the labels %v", labels)
			}

			n.record(journal.ToolCallFinished{CallID: "call", Name: "shop__refund", Outcome: journal.OutcomeOK}, runstore.Cancelled)
			wantListed("ok")
			wantListed("ok")
			n.run(s.version, inTurns(refundOf(2)), psych.Following(id))
			s.wantRefunds(2)
		})
	}
}

// Two sub-agents work in parallel. The second asks the user a question, and refunds once it has the answer.
func TestUnknown_ReachesASubAgentThatContinues(t *testing.T) {
	const slowRefund = `shop__refund {"amount":1,"slow":true}`
	asks := viaHelper(`ask_user {"question":"Refund it?"}`, refundOf(2))
	for name, test := range map[string]struct {
		calls []string
		// approves means that the sibling's own repeat is approved before the question is answered.
		approves bool
		// wantShown is what the approver of the second sub-agent's refund reads. It is "" if that refund is not held.
		wantShown string
	}{
		"the sibling has finished":        {calls: []string{viaHelper(lostRefund), asks}, wantShown: `"lose":true`},
		"the sibling waits too":           {calls: []string{viaHelper(lostRefund, refundOf(3)), asks}, wantShown: `"lose":true`},
		"the sibling is still working":    {calls: []string{viaHelper(lostRefund, `shop__note {"slow":true}`), asks}, wantShown: `"lose":true`},
		"the root has lost it":            {calls: []string{lostRefund, asks}, wantShown: `"lose":true`},
		"a nested sub-agent continues":    {calls: []string{viaHelper(lostRefund), viaHelper(asks)}, wantShown: `"lose":true`},
		"the sibling has a label":         {calls: []string{viaHelper("shop__find {}", lostRefund), asks}, wantShown: "unknown: shop__refund)"},
		"the sibling's call has a reply":  {calls: []string{viaHelper(refundOf(1)), asks}},
		"the sibling's call is cleared":   {calls: []string{viaHelper(lostRefund, refundOf(3)), asks}, approves: true},
		"the sibling's call is in flight": {calls: []string{viaHelper(`shop__note {"lose":true}`, slowRefund), asks}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s := newSiblingsTill(t)
				labels := approval.Rules{Labels: map[string][]string{"private": {"shop__find"}}}
				n := s.start(psych.Options{Store: harness.NewStore(t), Approvals: labels}, afterUnknown)
				go n.runtime.Serve(t.Context())
				id := must(n.runtime.Admit(t.Context(), harness.Acme, s.version, harness.Script(test.calls)))(t)
				// waitFor returns the Run's newest wait with a reason, once the Run has had time to get there.
				waitFor := func(reason journal.Reason) (found journal.Suspended) {
					time.Sleep(3 * time.Second)
					for _, wait := range must(n.runtime.Runs().Get(t.Context(), id))(t).Waits {
						if wait.Reason == reason {
							found = wait
						}
					}
					return found
				}
				if test.approves {
					check(t, n.runtime.Runs().Approve(t.Context(), id, waitFor(journal.ReasonApproval).CallID, "cho"))
				}
				question := waitFor(journal.ReasonInput)
				answer := []byte(`{"question":{"action":"accept","content":{"answer":"Yes."}}}`)
				check(t, n.runtime.Runs().Answer(t.Context(), id, question.CallID, "ann", answer))
				waitFor(journal.ReasonApproval)

				var shown string
				for _, wait := range entries[journal.Suspended](n, question.Origin.RunID) {
					shown = wait.Because
					if len(wait.Labels) > 0 {
						t.Errorf("the sub-agent got the labels %v", wait.Labels)
					}
				}
				s.mu.Lock()
				defer s.mu.Unlock()
				wantHeld := test.wantShown != ""
				if slices.Contains(s.refunds, 2) == wantHeld || !strings.Contains(shown, test.wantShown) {
					t.Errorf("the refunds are %v, and the approver reads %q, want %q", s.refunds, shown, test.wantShown)
				}
			})
		})
	}
}

// warningOutage is a store whose searches for a warning fail until a given time.
type warningOutage struct {
	journal.Store
	journal.Searcher

	until time.Time
}

func (s warningOutage) Unwrap() journal.Store { return s.Store }

func (warningOutage) SearchesWarnings() {}

func (s warningOutage) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	if filter.Warning != "" && time.Now().Before(s.until) {
		return nil, errors.New("the database is down")
	}
	return s.Searcher.Search(ctx, filter)
}

// The outage lasts longer than one attempt to continue the sub-agent.
func TestUnknown_ASubAgentContinuesOnlyOnceItCanReadItsSiblings(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newSiblingsTill(t)
		store := harness.NewStore(t)
		n := s.start(psych.Options{Store: warningOutage{store, store.(journal.Searcher), time.Now().Add(45 * time.Second)}}, afterUnknown)
		go n.runtime.Serve(t.Context())
		calls := []string{viaHelper(lostRefund), viaHelper(`ask_user {"question":"Refund it?"}`, refundOf(2))}
		id := must(n.runtime.Admit(t.Context(), harness.Acme, s.version, harness.Script(calls)))(t)
		time.Sleep(3 * time.Second)
		answer := []byte(`{"question":{"action":"accept","content":{"answer":"Yes."}}}`)
		check(t, n.runtime.Runs().Answer(t.Context(), id, "", "ann", answer))

		time.Sleep(2 * time.Minute)
		n.held(id, afterUnknown.Name)
		s.wantRefunds(1)
	})
}

// newSiblingsTill returns a till whose sub-agents can ask the user and delegate. Its server takes a second to lose a
// response, so that a sibling has suspended the root by then. A call with "slow" takes 10 seconds.
func newSiblingsTill(t testing.TB) *till {
	s := newTill(t, false)
	delay := mcptest.Do("delay on request", func(x *mcptest.Exchange) {
		arguments := gjson.GetBytes(x.Request.Params, "arguments")
		if arguments.Get("lose").Bool() {
			time.Sleep(time.Second)
			x.Reply()
			panic(http.ErrAbortHandler)
		}
		if arguments.Get("slow").Bool() {
			time.Sleep(10 * time.Second)
		}
	})
	s.server.On(mcptest.CallOf("refund"), delay)
	s.server.On(mcptest.CallOf("note"), delay)
	root := s.version.Spec()
	inner := *root.Agents[0].Spec
	inner.AskUser = true
	outer := inner
	outer.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &inner}}
	root.Agents[0].Spec = &outer
	s.version = harness.Agent(t, func(agent *spec.Spec) { *agent = root })
	return s
}
