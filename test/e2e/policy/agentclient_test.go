package policy_test

import (
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// followPlan is a model that reads the latest user message as a plan. After the plan's last turn, it responds with "done".
//
//	web__fetch mail__send   A space separates turns: the model calls web__fetch, and in its next turn mail__send.
//	web__fetch+mail__send   "+" separates the parallel calls of one turn.
//	helper:a,b              ":" calls a sub-agent. In its plan, "," stands for a space, so helper gets "a b".
//	via:web__fetch          The model calls the tool through call_tool.
//	ask_user                The model asks "What now?". Other tools get no arguments.
//	nothing                 The model responds with "done" immediately.
func followPlan(request model.Request, _ int) (scripted.Turn, error) {
	var plan []string
	for _, message := range request.Messages {
		if message.Role == model.RoleUser {
			plan = strings.Fields(message.Text)
		} else if message.Role == model.RoleAssistant && len(plan) > 0 {
			plan = plan[1:]
		}
	}
	if len(plan) == 0 || plan[0] == "nothing" {
		return scripted.Turn{Text: "done"}, nil
	}
	var turn scripted.Turn
	for step := range strings.SplitSeq(plan[0], "+") {
		call := scripted.Call{Name: step, Arguments: "{}"}
		switch name, rest, nested := strings.Cut(step, ":"); {
		case name == "via":
			server, tool, _ := strings.Cut(rest, "__")
			call = callThrough("call_tool", server, tool, "{}").ToolCalls[0]
		case nested:
			call = scripted.Call{Name: name, Arguments: map[string]string{"task": strings.ReplaceAll(rest, ",", " ")}}
		case name == spec.AskUser:
			call.Arguments = `{"question":"What now?"}`
		}
		turn.ToolCalls = append(turn.ToolCalls, call)
	}
	return turn, nil
}

// team returns a Spec with the sub-agent helper, which has the sub-agent intern. All three have the office's servers.
func (o *office) team(entry string) spec.Version {
	root, helper, intern := o.agent(entry).Spec(), o.agent("helper").Spec(), o.agent("intern").Spec()
	helper.Agents = []spec.Agent{{Name: "intern", Description: "Helps.", Spec: &intern}}
	return harness.Agent(o.t, func(s *spec.Spec) {
		*s = root
		s.AskUser, s.Agents = true, []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
	})
}

// startTeam starts a node that publishes a team as the Spec "gateway", and executes queued Runs.
func (o *office) startTeam(store journal.Store, rules approval.Rules) *node {
	options := psych.Options{Store: store, MCP: &psych.MCP{}, Approvals: rules, Model: psych.UseModel(scripted.Func(followPlan))}
	n := startNode(o.t, options, map[string]spec.Version{"gateway": o.team("gateway")})
	var serving sync.WaitGroup
	serving.Go(func() { _ = n.runtime.Serve(o.t.Context()) })
	o.t.Cleanup(serving.Wait)
	return n
}

// delegate calls the agent's tool with the given names and values, and returns the result's _meta.
func (n *node) delegate(c client, pairs ...string) gjson.Result {
	n.t.Helper()
	arguments := map[string]string{}
	for pair := range slices.Chunk(pairs, 2) {
		arguments[pair[0]] = pair[1]
	}
	encoded, _ := json.Marshal(arguments)
	return n.call(c, "gateway", string(encoded)).Get("_meta")
}

func (n *node) wantStatus(meta gjson.Result, want string) {
	n.t.Helper()
	if got := meta.Get("psych/status").Str; got != want {
		n.t.Errorf("the Run is %q, want %s: %s", got, want, meta)
	}
}

// withBothEndpoints runs a test for a client with sessions and for one without. tools and agent are its connections.
func withBothEndpoints(t *testing.T, test func(o *office, n *node, tools, agent client)) {
	for _, name := range []string{"session", "no session"} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				o := newOffice(t)
				n := o.startTeam(harness.NewStore(t), noLeaks)
				tools, agent := client{token: "ann", spec: "gateway"}, client{token: "ann", spec: "gateway/agent"}
				if name == "session" {
					tools, agent = n.connect("ann", tools.spec), n.connect("ann", agent.spec)
				}
				test(o, n, tools, agent)
			})
		})
	}
}

func TestAgentClient_GivesItsLabelsToTheAgent(t *testing.T) {
	withBothEndpoints(t, func(o *office, n *node, tools, agent client) {
		n.readBoth(tools)
		for _, plan := range []string{"mail__send", "helper:intern:mail__send"} {
			n.wantStatus(n.delegate(agent, "input", plan), "suspended")
		}
		// The conversation keeps them, whichever caller continues it.
		first := n.delegate(agent, "input", "nothing").Get("psych/run").Str
		if got := n.decision(n.run(o.team("gateway"), "mail__send", psych.Following(first))); got != "ask no-leaks" {
			n.t.Errorf("the follow-up got %q", got)
		}
		o.wantMails(0)
		n.wantStatus(n.delegate(client{token: "bob", spec: agent.spec}, "input", "mail__send"), "completed")
		n.run(o.team("gateway"), "mail__send")
		o.wantMails(2)
	})
}

func TestAgentClient_GetsTheLabelsOfSubAgents(t *testing.T) {
	withBothEndpoints(t, func(o *office, n *node, tools, agent client) {
		// The Run is suspended before the results of its sub-agents reach it.
		n.wantStatus(n.delegate(agent, "input", "helper:web__fetch,intern:crm__lookup,mail__send"), "suspended")
		if n.mails(tools) {
			n.t.Error("the client's mail was sent")
		}
		n.wantStatus(n.delegate(agent, "input", "mail__send"), "suspended")
		o.wantMails(0)
	})
}

func TestAgentClient_GetsTheLabelsOfAConversationThatItContinues(t *testing.T) {
	withBothEndpoints(t, func(o *office, n *node, tools, agent client) {
		id := n.run(o.team("gateway"), "web__fetch crm__lookup")
		if !n.mails(tools) {
			n.t.Error("another caller's Run labelled the client")
		}
		n.wantStatus(n.delegate(agent, "input", "nothing", "conversation", id), "completed")
		if n.mails(tools) {
			n.t.Error("the client's mail was sent")
		}
	})
}

func TestAgentClient_AnswerBringsItsLabels(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		o := newOffice(t)
		n := o.startTeam(harness.NewStore(t), noLeaks)
		agent := n.connect("ann", "gateway/agent")
		id := n.delegate(agent, "input", "ask_user mail__send").Get("psych/run").Str
		n.readBoth(n.connect("ann", "gateway"))
		if meta := n.delegate(agent, "run_id", id, "input", customerData); meta.Get("psych/waits.0.rule").Str != "no-leaks" {
			t.Errorf("after the answer: %s", meta)
		}
		o.wantMails(0)
	})
}

func TestAgentClient_ParallelCallsDoNotLabelEachOther(t *testing.T) {
	withBothEndpoints(t, func(o *office, n *node, _, agent client) {
		n.wantStatus(n.delegate(agent, "input", "web__fetch+crm__lookup+helper:mail__send"), "completed")
		o.wantMails(1)
	})
}

func TestAgentClient_DoesNotRenewItsOwnLabels(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		o, store, tools := newOffice(t), harness.NewStore(t), client{token: "ann", spec: "gateway"}
		for day, do := range []func(*node){
			func(n *node) { n.readBoth(tools) },
			func(n *node) {
				n.wantStatus(n.delegate(client{token: "ann", spec: "gateway/agent"}, "input", "nothing"), "completed")
			},
			func(n *node) { n.mails(tools) },
		} {
			// A runtime polls its store, so none runs while time passes.
			time.Sleep(time.Duration(min(day, 1)) * 24 * time.Hour)
			n := o.startTeam(store, noLeaks)
			do(n)
			check(t, n.runtime.Close(t.Context()))
		}
		o.wantMails(1)
	})
}

func TestAgentClient_QueuedMessageKeepsItsLabels(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		o := newOffice(t)
		n := o.startTeam(harness.NewStore(t), noLeaks)
		first := n.run(o.team("gateway"), "ask_user")
		n.readBoth(client{token: "ann", spec: "gateway"})
		var cancelling sync.WaitGroup
		cancelling.Go(func() {
			time.Sleep(time.Second)
			n.post("ann", "/v1/runs/"+first+"/cancel", "{}")
		})
		id := n.delegate(client{token: "ann", spec: "gateway/agent"}, "input", "nothing", "conversation", first).Get("psych/run").Str
		cancelling.Wait()
		if !only[journal.RunStarted](n, id).Queued {
			t.Fatal("the message was not queued")
		}
		if got := n.decision(n.run(o.team("gateway"), "mail__send", psych.Following(id))); got != "ask no-leaks" {
			t.Errorf("the follow-up got %q", got)
		}
	})
}
