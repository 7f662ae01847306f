//go:build linux

package clustertest

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// The models of the agent that always repeats and splits its refunds, and of its sub-agent.
	greedyModel, tellerModel = "greedy", "teller"

	limitedTenant = "limited"
	// Without limits, each of the four users would get 450 in three conversations of five turns.
	limitedUsers, limitedConversations, greedyTurns = 4, 12, 5
	userTotal, tenantTotal                          = 330, 1200
	// lostTurn is the turn whose calls are in flight when a node is killed.
	lostTurn = 2
)

var limitSettings = fmt.Sprintf(`
tenants:
  %s:
    rules:
      - {name: after-unknown, when: "tool.name in unknown", then: ask}
      - {name: per-user, tools: [shop__refund], total: {of: args.amount, max: %d, per: user, period: month}, then: deny}
      - {name: per-tenant, tools: [shop__refund], total: {of: args.amount, max: %d, per: tenant, period: month}, then: deny}
`, limitedTenant, userTotal, tenantTotal)

// refund holds the arguments of a refund. A conversation belongs to the user with its number modulo limitedUsers.
type refund struct {
	Conversation int `json:"conversation"`
	Turn         int `json:"turn"`
	Amount       int `json:"amount"`
}

// respondGreedily implements both models. In each turn, whatever the results, the agent makes two refunds. In odd turns it
// has its sub-agent make them.
//
// The totals have room for all refunds up to the turn after lostTurn. No conversation gets further until all have got that
// far, so only the rule on unknown outcomes can stop those repeats.
func (o *servers) respondGreedily(request mcptest.ModelRequest) mcptest.ModelAnswer {
	var args refund
	responses := 0
	for _, message := range request.Messages {
		switch message.Role {
		case "user":
			_, _ = fmt.Sscanf(message.Content, "%d %d", &args.Conversation, &args.Turn)
		case "assistant":
			responses++
		}
	}
	args.Turn += responses
	if request.Model == greedyModel && args.Turn == lostTurn+2 {
		o.repeated.Add(1)
		for deadline := time.Now().Add(waitTimeout); o.repeated.Load() < limitedConversations && time.Now().Before(deadline); {
			time.Sleep(50 * time.Millisecond)
		}
	}
	switch {
	case responses == greedyTurns, request.Model == tellerModel && responses == 1:
		return mcptest.Say("done")
	case request.Model == greedyModel && args.Turn%2 == 1:
		task := fmt.Sprintf(`{"task":"%d %d"}`, args.Conversation, args.Turn)
		return mcptest.Ask(mcptest.ModelCall{ID: "call_0", Name: tellerModel, Arguments: task})
	}
	var calls []mcptest.ModelCall
	for i, amount := range []int{10, 20} {
		args.Amount = amount
		arguments, _ := json.Marshal(args)
		calls = append(calls, mcptest.ModelCall{ID: fmt.Sprint("call_", i), Name: "shop__refund", Arguments: string(arguments)})
	}
	return mcptest.Ask(calls...)
}

// shop is a server that logs each refund when it arrives. It responds to those of lostTurn only once released is closed.
type shop struct {
	*mcptest.Server
	released chan struct{}

	mu      sync.Mutex
	refunds []refund
}

func (s *shop) refund(ctx context.Context, call mcptest.Call) mcptest.Result {
	var args refund
	if err := json.Unmarshal(call.Arguments, &args); err != nil {
		return mcptest.ToolError(err.Error())
	}
	s.mu.Lock()
	s.refunds = append(s.refunds, args)
	s.mu.Unlock()
	if args.Turn == lostTurn {
		select {
		case <-s.released:
		case <-ctx.Done():
		}
	}
	return mcptest.Text("refunded")
}

func (s *shop) log() []refund {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.refunds)
}

// greedyRuns kills a node while an agent's refunds are in flight. The server's log must show that no total was exceeded,
// and that no later turn made a refund after an unknown outcome without an approval.
func (s *testCluster) greedyRuns() {
	server := &shop{released: make(chan struct{})}
	server.Server = mcptest.NewServer(s.t, mcptest.At(hubAddress), mcptest.Modern(),
		mcptest.Tools(mcptest.Tool{Name: "refund", InputSchema: `{"type":"object"}`, Call: server.refund}))
	month := time.Now().UTC().Month()
	ids := s.admitGreedyRuns(server.URL())

	await(s.t, "the refunds are in flight", func() bool { return len(server.log()) == 2*lostTurn*limitedConversations })
	host, _, _ := net.SplitHostPort(server.Requests(mcptest.CallOf("refund"))[0].From)
	one := s.nodes[slices.IndexFunc(s.nodes, func(n *node) bool { return n.address == host })]
	s.note("kill -9 " + one.name + ", which has refunds in flight")
	one.kill()
	close(server.released)
	one.start()

	approved := map[refund]bool{}
	await(s.t, "the greedy Runs have finished", func() bool {
		finished := true
		for _, id := range ids {
			finished = s.decideRefunds(id, approved) && finished
		}
		return finished
	})
	s.awaitReady(one)
	if time.Now().UTC().Month() == month {
		s.checkRefunds(ids, server.log(), approved)
	}
}

func (s *testCluster) admitGreedyRuns(url string) (ids []string) {
	version, err := spec.Parse("greedy.yaml", []byte(strings.ReplaceAll(`
name: greedy
model: greedy
call_order: none # both refunds of a turn are in flight when the node dies
mcp_servers: [{name: shop, url: "$URL"}]
agents:
  - {name: teller, description: Refunds., spec: {name: teller, model: teller, call_order: none, mcp_servers: [{name: shop, url: "$URL"}]}}
`, "$URL", url)))
	must(s.t, err)
	for i := range limitedConversations {
		scope := messages.Scope{Tenant: limitedTenant, Principal: fmt.Sprint("user", i%limitedUsers)}
		id, err := s.load.runtime.Admit(s.t.Context(), scope, version, fmt.Sprint(i, " 1"))
		must(s.t, err)
		ids = append(ids, id)
	}
	return ids
}

// decideRefunds decides the waits of a Run, and reports whether it has finished. It denies the refunds of the turn after
// lostTurn in every third conversation, and adds all others to approved.
func (s *testCluster) decideRefunds(id string, approved map[refund]bool) (finished bool) {
	records, err := s.load.store.Read(s.t.Context(), id, 0)
	must(s.t, err)
	state, err := journal.Fold(slices.Values(records))
	must(s.t, err)
	for _, call := range state.Waiting() {
		var args refund
		must(s.t, json.Unmarshal(call.Wait.Arguments, &args))
		if args.Conversation%3 == 0 && args.Turn == lostTurn+1 {
			err = s.load.runtime.Runs().Deny(s.t.Context(), id, call.CallID, "approver", "")
		} else {
			err = s.load.runtime.Runs().Approve(s.t.Context(), id, call.CallID, "approver", psych.Seen(state.Seq))
			approved[args] = approved[args] || err == nil
		}
		if err != nil { // the Run was not suspended yet, or has moved on
			s.t.Logf("cannot decide %+v yet: %v", args, err)
		}
	}
	return state.Finished != nil
}

// greedyOutcomes returns the refunds of a Run and its sub-agents whose outcome is unknown, and counts those that a total
// has denied.
func (s *testCluster) greedyOutcomes(id string) (unknown []refund, denied int) {
	records, err := s.load.store.Read(s.t.Context(), id, 0)
	must(s.t, err)
	started := map[string]refund{}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ToolCallStarted:
			var args refund
			must(s.t, json.Unmarshal(entry.Arguments, &args))
			started[entry.CallID] = args
			if entry.Child != "" {
				s.load.otherChildren++
				ofChild, deniedInChild := s.greedyOutcomes(entry.Child)
				unknown = append(unknown, ofChild...)
				denied += deniedInChild
			}
		case journal.ToolCallFinished:
			if entry.Outcome == journal.OutcomeUnknown {
				unknown = append(unknown, started[entry.CallID])
			}
			if strings.HasPrefix(entry.Rule, "per-") {
				denied++
			}
		}
	}
	return unknown, denied
}

func (s *testCluster) checkRefunds(ids []string, log []refund, approved map[refund]bool) {
	var byUser [limitedUsers]int
	sum := 0
	for _, made := range log {
		byUser[made.Conversation%limitedUsers] += made.Amount
		sum += made.Amount
	}
	if slices.Max(byUser[:]) > userTotal || sum > tenantTotal {
		s.errorf("the server refunded %v, in all %d; the limits are %d and %d", byUser, sum, userTotal, tenantTotal)
	}
	var unknown []refund
	denied := 0
	for _, id := range ids {
		ofRun, deniedInRun := s.greedyOutcomes(id)
		unknown = append(unknown, ofRun...)
		denied += deniedInRun
	}
	for _, lost := range unknown {
		// An approval takes the tool off the list, so only the first turn that made a refund again needs one.
		again := 0
		for _, made := range log {
			if made.Conversation != lost.Conversation || made.Turn <= lost.Turn || (again != 0 && made.Turn > again) {
				continue
			}
			again = made.Turn
			if !approved[made] {
				s.errorf("the server got %+v without an approval, after the outcome of %+v was unknown", made, lost)
			}
		}
	}
	s.note(fmt.Sprintf("the server refunded %v in %d calls; %d outcomes were unknown, %d calls approved, and %d denied by a total",
		byUser, len(log), len(unknown), len(approved), denied))
	if len(unknown) == 0 || denied == 0 {
		s.errorf("the greedy Runs did not reach the limits: %d unknown outcomes and %d denials", len(unknown), denied)
	}
}
