package policy_test

import (
	"context"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/writelist"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/test/internal/harness"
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
	check(s.t, s.store.Append(s.t.Context(), s.stranded, s.seq, runstore.Numbered(s.stranded, s.seq, time.Now(), entries...)))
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
