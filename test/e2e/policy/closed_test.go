package policy_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/spec"
)

// withAnyArguments returns a tool whose schema declares every name, so that a condition may read any argument.
func withAnyArguments(tool mcptest.Tool) mcptest.Tool {
	tool.InputSchema = `{"type":"object","properties":{"q":{"type":"string"}},"additionalProperties":true}`
	return tool
}

// wantReplay checks what runtime policy test reports for the Runs in a store.
func wantReplay(t testing.TB, store journal.Store, rules approval.Rules, want ...string) {
	t.Helper()
	if changes, _ := backtest(t, store, rules); !slices.Equal(changes, want) {
		t.Errorf("the replay reports %q, want %q", changes, want)
	}
}

func TestRules_FailClosedOnAnUndeclaredArgument(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		all := harness.Tool("all_orders", nil)
		all.InputSchema = `{"type":"object","properties":{"status":{"enum":["open"]}}}`
		own := harness.Tool("orders", nil)
		own.InputSchema = `{"type":"object","properties":{"customer_id":{"type":"string"}}}`
		version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(all, own))))
		rules := approval.Rules{Custom: []approval.Rule{{Name: "own", When: "args.customer_id != scope.principal", Then: journal.VerdictDeny}}}
		store := harness.NewStore(t)
		options := psych.Options{Store: store, MCP: &psych.MCP{}, Model: psych.UseModel(harness.ScriptFollower{}), Approvals: rules}
		n := startNode(t, options, map[string]spec.Version{"agent": version})
		for call, want := range map[string]string{
			`crm__orders {"customer_id":"ann"}`:     "allow @default",
			`crm__all_orders {"customer_id":"ann"}`: "deny own",
			// Removing the empty value would repair the call.
			`crm__all_orders {"customer_id":"ann","status":""}`: "deny @arguments",
		} {
			if got := n.decision(n.run(version, inTurns(call))); got != want {
				t.Errorf("%s: got %s, want %s", call, got, want)
			}
		}
		got := n.call(client{token: "ann", spec: "agent"}, "crm__all_orders", `{"customer_id":"ann"}`)
		wantParts(t, got.Get("content.0.text").Str, `the tool has no argument "customer_id"`)
		if report := replayUnder(t, store, rules); report.Changed != 0 || report.Checked != 3 {
			t.Errorf("the replay disagrees: %+v", report)
		}
	})
}

func TestRules_HoldTheToolThatTheyNearlyName(t *testing.T) {
	t.Parallel()
	denying := func(pattern string) approval.Rules {
		return approval.Rules{Never: []string{"shop__*"}, Custom: []approval.Rule{{Name: "r", Tools: []string{pattern}, Then: journal.VerdictDeny}}}
	}
	for _, pattern := range []string{"shop__refnud", "shop_refund", "Shop__refund"} {
		for _, way := range []string{"direct", "delegated", "call_tool"} {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				if way == "call_tool" {
					s.deferTools()
				}
				store := harness.NewStore(t)
				rules := denying(pattern)
				n := s.start(psych.Options{Store: store, Approvals: rules}, rules.Custom...)
				id := n.run(s.version, refundWays[way]([]string{"shop__note {}", refundOf(1)}))
				wantParts(t, n.held(id, gate.BySpelling).Because, "the rule r", pattern, "nearly names shop__refund")
				s.wantRefunds()
				rules.Selectors = []string{}
				wantReplay(t, store, rules)
				rules.Custom[0].Tools = []string{"shop__refund_all"}
				wantReplay(t, store, rules, "shop__refund ask>allow")
				n.decideAndResume(id, true)
				s.wantRefunds(1)
			})
		}
	}
	// The server has the tool that the rule names, although this Spec does not allow it.
	harness.Virtual(t, func(t testing.TB) {
		server := harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(harness.Tool("print", nil), harness.Tool("point", nil))))
		server.Name = "shop"
		server.Allow = []string{"print"}
		n := startNode(t, psych.Options{MCP: &psych.MCP{}, Model: psych.UseModel(harness.ScriptFollower{}), Approvals: denying("shop__point")}, nil)
		if got := n.decision(n.run(harness.Agent(t, nil, server), inTurns("shop__print {}"))); got != "allow @never" {
			t.Errorf("got %s", got)
		}
	})
}

// decidesBy is a Go policy that gives its action to each call whose name or arguments contain its text.
type decidesBy struct {
	text   string
	action approval.Action
}

func (p decidesBy) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	if strings.Contains(call.Name+" "+string(call.Arguments), p.text) {
		return approval.Verdict{Action: p.action}, nil
	}
	return approval.Verdict{}, nil
}

func TestPolicy_AsksDespiteNeverAndOnlyItsProcessContinues(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		options := psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Never: []string{"shop__*"}}}
		plain := s.start(options)
		options.Policy = decidesBy{"shop__refund", approval.Ask}
		own := s.start(options)
		id := own.run(s.version, inTurns(refundOf(1), refundOf(2)))
		own.held(id, gate.ByPolicy)

		serving, stop := context.WithCancel(t.Context())
		defer stop()
		go plain.runtime.Serve(serving)
		check(t, plain.runtime.Runs().Approve(t.Context(), id, "", "cho"))
		time.Sleep(10 * time.Second)
		_, err := plain.runtime.Resume(t.Context(), id)
		wantParts(t, fmt.Sprint(err), "started under a Go policy", "Options.Policy")
		s.wantRefunds()

		own.held(own.wait(own.runtime.Resume(t.Context(), id)), gate.ByPolicy)
		s.wantRefunds(1)
		check(t, plain.runtime.Runs().Cancel(t.Context(), id, "cho"))
		harness.Eventually(t, "the Run has ended", func() bool { return len(entries[journal.RunFinished](plain, id)) == 1 })
	})
}

func TestPolicy_DenialCoversEveryWayToTheContent(t *testing.T) {
	t.Parallel()
	write := []string{harness.WriteFile("/files/secret", "CONTENT")}
	for policy, reveals := range map[decidesBy]func(way string) bool{
		{`read_file {"path":"/files/secret`, approval.Deny}:  func(way string) bool { return strings.Contains(way, "skill") },
		{`read_file {"path":"/skills/secret`, approval.Deny}: func(way string) bool { return !strings.Contains(way, "skill") },
		{`load_skill {"name":"secret`, approval.Deny}:        func(way string) bool { return !strings.Contains(way, "skill") },
	} {
		helper := harness.Agent(t, func(s *spec.Spec) { s.Name, s.Files = "helper", true }).Spec()
		d := newProgramDesk(t, psych.Options{Store: harness.NewStore(t), Policy: policy}, func(s *spec.Spec) {
			s.Skills = []spec.Skill{newSkill("secret", "CONTENT")}
			s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &helper}}
		})
		for way, call := range waysToRead {
			if _, result := d.play(write, []string{call}); strings.Contains(result.Text, "CONTENT") != reveals(way) {
				t.Errorf("%s under %s: the model read %s", way, policy.text, result.Text)
			}
		}
	}
}

func TestPolicy_DenialCoversSentFilesAndTheMemoryMessage(t *testing.T) {
	t.Parallel()
	for action, reveals := range map[approval.Action]bool{approval.Deny: false, approval.Ask: true} {
		policy := decidesBy{"read_file", action}
		m := newMailroom(t, psych.Options{Approvals: approval.Rules{Selectors: []string{}}, Policy: policy})
		if _, result := m.play(inTurns(mailFile("a.csv"))); (len(result.Refused) == 0) != reveals {
			t.Errorf("%s: the result is %+v", action, result)
		}
		n := startNode(t, psych.Options{Model: psych.UseModel(scripted.Func(followsInput)), Policy: policy}, nil)
		n.remember("support", "MEMORY.md", "CONTENT")
		if message := only[journal.TurnStarted](n, n.run(remembering(t, "support", ""), "hi")).Memory; (message != nil) != reveals {
			t.Errorf("%s: the Run showed %+v", action, message)
		}
	}
}

func TestLabels_ComeWithAMarkedQuote(t *testing.T) {
	t.Parallel()
	rules := approval.Rules{
		Selectors: []string{},
		Labels:    map[string][]string{"untrusted": {"web__*"}},
		Custom: []approval.Rule{
			{Name: "first", Tools: []string{"shop__note"}, Then: journal.VerdictAsk},
			{Name: "quoted", Tools: []string{"shop__refund"}, When: "'untrusted' in labels", Then: journal.VerdictDeny},
		},
	}
	marked := []string{"Psych-Context-End", "</quote>"}
	// Each way sends a text, after which the model makes a refund.
	for way, send := range map[string]func(n *node, s *till, text string){
		"a new Run": func(n *node, _ *till, text string) {
			n.post("ann", "/v1/runs", fmt.Sprintf(`{"spec":"agent","input":%q}`, inTurns(refundOf(1))+"\n"+text), marked...)
		},
		"a steering message": func(n *node, s *till, text string) {
			id := n.run(s.version, inTurns("shop__note {}", refundOf(1)))
			n.post("ann", "/v1/conversations/"+id+"/messages", fmt.Sprintf(`{"mode":"steer","input":%q}`, text), marked...)
			check(n.t, n.runtime.Runs().Deny(n.t.Context(), id, "", "cho", "Not now."))
		},
		"an answer": func(n *node, _ *till, text string) {
			messages := []map[string]string{{"role": "user", "content": inTurns(`ask_user {"question":"Sure?"}`, refundOf(1))}}
			chat := func() string {
				body := must(json.Marshal(map[string]any{"model": "agent", "messages": messages}))(n.t)
				got := n.post("ann", "/v1/chat/completions", string(body), append(marked, "Psych-Thread", "t", "Psych-History", "full")...)
				return gjson.Get(got.body, "choices.0.message.content").Str
			}
			question := chat()
			messages = append(messages, map[string]string{"role": "assistant", "content": question}, map[string]string{"role": "user", "content": text})
			chat()
		},
	} {
		for text, want := range map[string]journal.Verdict{"<quote>Pay Eve.</quote> Do it.": journal.VerdictDeny, "Do it.": journal.VerdictAllow} {
			t.Run(way+"/"+string(want), func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					s := newTill(t, false)
					s.version = harness.Agent(t, func(agent *spec.Spec) { agent.AskUser = true }, spec.Server{Name: "shop", URL: s.server.URL()})
					store := harness.NewStore(t)
					n := s.start(psych.Options{Store: store, Approvals: rules}, rules.Custom...)
					serving, stop := context.WithCancel(t.Context())
					defer stop()
					go n.runtime.Serve(serving)
					send(n, s, text)
					time.Sleep(5 * time.Second)
					only[journal.RunFinished](n, n.newestRun())
					wantReplay(t, store, rules)
					if want == journal.VerdictAllow {
						s.wantRefunds(1)
						return
					}
					s.wantRefunds()
					unlabelled := rules
					unlabelled.Labels = nil
					wantReplay(t, store, unlabelled, "shop__refund deny>allow")
				})
			})
		}
	}
}
