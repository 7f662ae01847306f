package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// startExact is like [till.start], but the model keeps the order of the calls in its script.
func (s *till) startExact(options psych.Options, rules ...approval.Rule) *node {
	options.MCP = &psych.MCP{}
	options.Model = psych.UseModel(harness.ScriptFollower{})
	options.Approvals.Custom = rules
	if options.Approvals.Selectors == nil {
		options.Approvals.Selectors = []string{}
	}
	if s.sandbox {
		options.Sandbox = newSandbox(s.t)
	}
	return startNode(s.t, options, map[string]spec.Version{"agent": s.version})
}

// steer sends a steering message to a Run, and fails if it starts another Run instead.
func (s *till) steer(n *node, id, input string) {
	s.t.Helper()
	steered, err := n.runtime.As(harness.Acme).Send(context.WithoutCancel(s.t.Context()), id, s.version, input, psych.Steer())
	if err != nil || steered != id {
		s.t.Errorf("the message went to %q, want %s: %v", steered, id, err)
	}
}

// runSteered starts a Run on one node. While the server executes the refund of the given amount, another node sends "Stop".
func (s *till) runSteered(executing, steering *node, during float64, input string) string {
	s.t.Helper()
	id := make(chan string, 1)
	var once sync.Once
	s.server.On(mcptest.CallOf("refund"), mcptest.Do("steer", func(x *mcptest.Exchange) {
		if gjson.GetBytes(x.Request.Params, "arguments.amount").Float() == during {
			once.Do(func() { s.steer(steering, <-id, "Stop") })
		}
	}))
	run, err := executing.runtime.Start(s.t.Context(), harness.Acme, s.version, input)
	check(s.t, err)
	id <- run.ID()
	return executing.finish(run.ID())
}

// finish waits for the end of a Run, which may be released while its sub-agents work.
func (n *node) finish(id string) string {
	n.t.Helper()
	_, err := n.runtime.As(harness.Acme).Wait(n.t.Context(), id)
	check(n.t, err)
	return id
}

func refundsUpTo(last int) (calls []string) {
	for amount := 1; amount <= last; amount++ {
		calls = append(calls, refundOf(amount))
	}
	return calls
}

func (s *till) wantTotal(n *node, want float64) {
	s.t.Helper()
	const probe = 1e6
	used := fmt.Sprintf("of which %v is used", want)
	wantContains(s.t, s.runAs(n, harness.Acme.Principal, inTurns(refundOf(int(probe)))), used)
}

func TestSteer_StopsTheWritesThatAreNotSentYet(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	eight := refundsUpTo(8)
	viaTwoHelpers := fmt.Sprintf(`helper {"task":%q}`, inTurns(viaHelper(eight...)))
	ways := []struct {
		name, input string
		isProgram   bool
		// told holds what the model must read of the writes that took effect.
		told []string
	}{
		{"queued", harness.Script(eight), false, []string{"refunded\nrefunded\nrefunded\nthe call was not sent, because the user has sent a new message"}},
		{"sub-agent", inTurns(viaHelper(eight...)), false, []string{"the agent's later writes were not sent", `"amount":3`}},
		{"nested sub-agent", inTurns(viaTwoHelpers), false, []string{"the agent's later writes were not sent", `"amount":3`}},
		{"program", inTurns(viaProgram(eight...)), true, []string{"the program's later writes were not sent", "took_effect"}},
		{"program's sub-agent", inTurns(viaProgram(viaHelper(eight...))), true, []string{"the program's later writes were not sent", "took_effect"}},
	}
	for _, way := range ways {
		for name, open := range storesOfTwoNodes {
			t.Run(way.name+"/"+name, func(t *testing.T) {
				if way.isProgram {
					testenv.Gate(t, "needs the sandbox")
				}
				t.Parallel()
				s := newTill(t, way.isProgram)
				s.nestHelpers()
				rule := dailyRefunds(250, "user", journal.VerdictDeny)
				executing, steering := open(s, rule)
				id := s.runSteered(executing, steering, 3, way.input)
				s.wantRefunds(1, 2, 3)
				text := only[journal.RunFinished](executing, id).Text
				wantContains(t, text, way.told...)
				s.wantTotal(executing, 6)
			})
		}
	}
}

// nestHelpers gives the sub-agent a sub-agent of its own.
func (s *till) nestHelpers() {
	definition := s.version.Spec()
	inner := *definition.Agents[0].Spec
	definition.Agents[0].Spec.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &inner}}
	s.version = harness.Agent(s.t, func(agent *spec.Spec) { *agent = definition })
}

func TestSteer_StopsNoReadAndNoLaterTurn(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		n := s.startExact(psych.Options{Store: harness.NewStore(t)})
		first := []string{refundOf(1), refundOf(2), "shop__find {}"}
		id := s.runSteered(n, n, 1, harness.Script(first, []string{refundOf(2)}, []string{viaHelper(refundOf(3))}))
		s.wantRefunds(1, 2, 3)
		var outcomes []string
		for _, finished := range entries[journal.ToolCallFinished](n, id) {
			outcomes = append(outcomes, finished.Name+" "+string(finished.Outcome)+finished.Rule)
		}
		want := []string{"shop__refund ok", "shop__refund refused@message", "shop__find ok", "shop__refund ok", "helper ok"}
		if !slices.Equal(outcomes, want) {
			t.Errorf("got %q, want %q", outcomes, want)
		}
	})
}

func TestSteer_StopsAGoToolWhoseStartConflictsWithIt(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		pay := psych.NewTool("pay", "Pays.", func(context.Context, psych.Scope, struct{}) (string, error) {
			t.Error("the payment was made")
			return "", nil
		})
		s.version = harness.Agent(t, func(agent *spec.Spec) { agent.Tools = []string{"pay"} })
		var n *node
		// The policy is the last check before the start's append, so the Run cannot have seen this message yet.
		policy := observingPolicy(func(call approval.Call) { s.steer(n, call.RunID, "Stop") })
		n = s.startExact(psych.Options{Store: harness.NewStore(t), Tools: []psych.HostTool{pay}, Policy: policy})
		if finished := only[journal.ToolCallFinished](n, n.run(s.version, inTurns("pay {}"))); finished.Rule != "@message" {
			t.Errorf("got %+v", finished)
		}
	})
}

func TestSteer_ManyMessagesDoNotFailTheRun(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		const interruptions = 7
		var n *node
		var turns int
		options := psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}, Approvals: approval.Rules{Selectors: []string{}}}
		id := make(chan string, interruptions)
		options.Model = psych.UseModel(interrupting{func() {
			if turns++; turns <= interruptions {
				s.steer(n, <-id, "And hurry")
				time.Sleep(time.Second) // the Run reads the message before it gets the response
			}
		}})
		n = startNode(t, options, nil)
		run, err := n.runtime.Start(t.Context(), harness.Acme, s.version, inTurns(slices.Repeat([]string{refundOf(1)}, interruptions+1)...))
		for range interruptions {
			id <- run.ID()
		}
		n.wait(run, err)
		s.wantRefunds(1)
	})
}

func TestSteer_ApprovedWriteNeedsAnApproverWhoSawTheMessage(t *testing.T) {
	for _, input := range []string{inTurns(refundOf(1)), inTurns(viaHelper(refundOf(1)))} {
		for order, want := range map[string][]float64{
			"message read approve":         {1},
			"approve":                      {1},
			"message approve":              nil,
			"read message approve":         nil,
			"read approve message":         nil,
			"message read message approve": nil,
		} {
			harness.Virtual(t, func(t testing.TB) {
				s := newTill(t, false)
				n := s.startExact(psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Selectors: []string{"@write"}}})
				id := n.run(s.version, input)
				var seen []psych.DecisionOption
				for step := range strings.FieldsSeq(order) {
					switch step {
					case "message":
						s.steer(n, id, "Wait")
					case "read":
						seen = []psych.DecisionOption{psych.Seen(int64(len(n.records(id))))}
					case "approve":
						check(t, n.runtime.Runs().Approve(t.Context(), id, "", "cho", seen...))
					}
				}
				n.finish(n.wait(n.runtime.Resume(t.Context(), id)))
				if !slices.Equal(s.refunds, want) {
					t.Errorf("%s, in %s: the server made the refunds %v, want %v", order, input, s.refunds, want)
				}
			})
		}
	}
}

func TestSteer_RequestsNoApprovalForAWriteThatItStops(t *testing.T) {
	const note = "shop__note {}"
	for _, input := range []string{
		harness.Script([]string{refundOf(1), note}),
		inTurns(viaHelper(refundOf(1), note)),
	} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			n := s.startExact(psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Always: []string{"shop__note"}}})
			id := s.runSteered(n, n, 1, input)
			if waits := entries[journal.Suspended](n, id); len(waits) > 0 {
				t.Fatalf("in %s, the Run waits for %s", input, waits[0].Name)
			}
			wantContains(t, only[journal.RunFinished](n, id).Text, "the user has sent a new message")
		})
	}
}

func TestSteer_StopsAWriteThatWaitsForItsServer(t *testing.T) {
	for _, input := range []string{inTurns(refundOf(200)), inTurns(viaHelper(refundOf(200)))} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			n := s.startExact(psych.Options{Store: harness.NewStore(t)}, dailyRefunds(250, "user", journal.VerdictDeny))
			id := make(chan string, 1)
			s.server.On(mcptest.CallOf("refund"), mcptest.Do("steer and reject", func(x *mcptest.Exchange) {
				// The first call may arrive before Start has returned, so it waits for the ID.
				if steered, isFirst := <-id; isFirst {
					s.steer(n, steered, "Stop")
					x.Writer().WriteHeader(http.StatusTooManyRequests)
				}
			}))
			run, err := n.runtime.Start(t.Context(), harness.Acme, s.version, input)
			check(t, err)
			id <- run.ID()
			close(id)
			n.finish(run.ID())
			s.wantRefunds()
			s.wantTotal(n, 0)
		})
	}
}

func TestSteer_RefusesTheClaimOfAClientsWrite(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s := newTill(t, false)
		s.version = harness.Agent(t, func(agent *spec.Spec) {
			agent.ClientTools = true
			agent.CallOrder = spec.CallOrderNone
		})
		store := harness.NewStore(t)
		n := s.startExact(psych.Options{Store: store})
		var message conversation.Message
		message.Scope = harness.Acme
		message.Version = s.version
		message.Input = harness.Script([]string{`client__pay {"n":1}`, `client__pay {"n":2}`, "client__find {}"})
		message.ClientTools = []journal.ClientTool{
			{Name: "find", InputSchema: []byte(`{"type":"object"}`), ReadOnly: true, Claimable: true},
			{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true},
		}
		id := must(bridge.Engine(n.runtime).Conversations.Send(t.Context(), message))(t).RunID
		waits := must(must(n.runtime.Resume(t.Context(), id))(t).Wait(t.Context()))(t).Waits
		slices.SortFunc(waits, func(a, b journal.Suspended) int { return strings.Compare(a.Name, b.Name) })
		find, started, unclaimed := waits[0].CallID, waits[1].CallID, waits[2].CallID
		claim := func(callID string) error {
			_, _, err := runstore.Claim(t.Context(), store, id, claimantOf(n.runtime, callID), time.Minute)
			return err
		}
		check(t, claim(started))
		s.steer(n, id, "Stop")
		time.Sleep(30 * time.Second)
		check(t, claim(started)) // the function is running, so its claim can be renewed
		check(t, claim(find))
		if err := claim(unclaimed); err == nil || !strings.Contains(err.Error(), "new message") {
			t.Errorf("got %v", err)
		}
		n.wait(n.runtime.Resume(t.Context(), id))
		if finished := only[journal.ToolCallFinished](n, id); finished.Outcome != journal.OutcomeRefused || finished.Rule != "@message" {
			t.Errorf("got %+v", finished)
		}
	})
}

func TestDenial_StopsTheLaterWritesOfItsResponse(t *testing.T) {
	const note = "shop__note {}"
	for _, test := range []struct {
		name   string
		always []string
		calls  []string
		want   []float64
	}{
		{"an exempt write follows", []string{"shop__note"}, []string{refundOf(1), note, refundOf(2)}, []float64{1, 3}},
		{"a sub-agent's call is denied", []string{"shop__note"}, []string{viaHelper(note), refundOf(2)}, []float64{2, 3}},
		{"the later write is approved", []string{"shop__*"}, []string{note, refundOf(2)}, []float64{2, 3}},
	} {
		harness.Virtual(t, func(t testing.TB) {
			s := newTill(t, false)
			n := s.startExact(psych.Options{Store: harness.NewStore(t), Approvals: approval.Rules{Always: test.always}})
			run, err := n.runtime.Start(t.Context(), harness.Acme, s.version, harness.Script(test.calls, []string{refundOf(3)}))
			for result := must(must(run, err)(t).Wait(t.Context()))(t); len(result.Waits) > 0; {
				for _, wait := range result.Waits {
					if wait.Name == "shop__note" {
						check(t, n.runtime.Runs().Deny(t.Context(), run.ID(), wait.CallID, "cho", "no"))
					} else {
						check(t, n.runtime.Runs().Approve(t.Context(), run.ID(), wait.CallID, "cho"))
					}
				}
				result = must(must(n.runtime.Resume(t.Context(), run.ID()))(t).Wait(t.Context()))(t)
			}
			if !slices.Equal(s.refunds, test.want) {
				t.Errorf("%s: the server made the refunds %v, want %v", test.name, s.refunds, test.want)
			}
		})
	}
}

// observingPolicy passes each call to a function, and leaves the verdict to the rules.
type observingPolicy func(approval.Call)

func (observe observingPolicy) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	observe(call)
	return approval.Verdict{}, nil
}

// interrupting is a [harness.ScriptFollower] that calls a function before each response.
type interrupting struct{ before func() }

func (m interrupting) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	m.before()
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

// storesOfTwoNodes starts two nodes on each kind of store. Only one process can use a store in memory.
var storesOfTwoNodes = map[string]func(s *till, rules ...approval.Rule) (*node, *node){
	"memory": func(s *till, rules ...approval.Rule) (*node, *node) {
		n := s.startExact(psych.Options{}, rules...)
		return n, n
	},
	"sqlite": func(s *till, rules ...approval.Rule) (*node, *node) {
		options := psych.Options{Store: harness.NewStore(s.t)}
		return s.startExact(options, rules...), s.startExact(options, rules...)
	},
	"postgres": func(s *till, rules ...approval.Rule) (*node, *node) {
		url := postgrestest.Start(s.t).Database()
		start := func() *node {
			store := must(postgres.Open(s.t.Context(), url))(s.t)
			s.t.Cleanup(func() { _ = store.Close() })
			return s.startExact(psych.Options{Store: store}, rules...)
		}
		return start(), start()
	},
}

func TestEval_ReplaysAPutOffApproval(t *testing.T) {
	for name, input := range map[string]string{
		"alone":                harness.Steps(refundOf(1)),
		"requested again":      harness.Steps(refundOf(1), refundOf(1)),
		"after a read":         harness.Script([]string{"shop__find {}", refundOf(1)}),
		"after a gated read":   harness.Script([]string{refundOf(9), `shop__find {"private":true}`, refundOf(1)}),
		"after an allowed one": harness.Script([]string{refundOf(9), refundOf(1)}),
		"beside another":       harness.Script([]string{refundOf(1), refundOf(2)}),
		"in a sub-agent":       harness.Steps(fmt.Sprintf(`helper {"task":%q}`, harness.Steps(refundOf(1)))),
	} {
		for _, isLastCovered := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", isLastCovered), func(t *testing.T) {
				s := newTill(t, false)
				store := harness.NewStore(t)
				small := approval.Rule{Name: "small", Tools: []string{"shop__refund"}, When: "args.amount < 9", Then: journal.VerdictAsk}
				private := approval.Rule{Name: "private", Tools: []string{"shop__find"}, When: "has(args.private)", Then: journal.VerdictAsk}
				n := s.startExact(psych.Options{Store: store}, small, private)
				id := n.run(s.version, input)
				s.steer(n, id, "Wait")
				for first := true; len(entries[journal.RunFinished](n, id)) == 0; first = false {
					waits := must(n.runtime.Runs().Get(t.Context(), id))(t).Waits
					for i, wait := range waits {
						var seen []psych.DecisionOption
						if !first || (isLastCovered && i > 0) {
							seen = append(seen, n.seen(id))
						}
						check(t, n.runtime.Runs().Approve(t.Context(), id, wait.CallID, "cho", seen...))
					}
					n.wait(n.runtime.Resume(t.Context(), id))
				}

				text := export(t, store, id)
				rules := approval.Rules{Selectors: []string{}, Custom: []approval.Rule{small, private}}
				options := psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), MCP: &psych.MCP{}, Approvals: rules}
				cases := load(t, strings.Replace(text, "expect:\n", fmt.Sprintf("expect:\n  - size(writes) == %v\n", len(s.refunds)), 1))
				if report := (eval.Suite{Config: bridge.Config(options), Version: s.version}).Run(t.Context(), cases); report.Count(eval.Passed) != 1 {
					t.Errorf("%s\n%s", text, report.Table())
				}
			})
		}
	}
}

func TestEval_StopsTheWritesThatAMessageStopped(t *testing.T) {
	// The message arrives during the last write in the second case, and so stops none.
	for during, placement := range map[float64]string{2: "before_call: 3", 4: "after_turn: 1\n    input"} {
		s := newTill(t, false)
		store := harness.NewStore(t)
		n := s.startExact(psych.Options{Store: store})
		text := export(t, store, s.runSteered(n, n, during, harness.Script(refundsUpTo(4))))
		wantContains(t, text, placement)
		options := psych.Options{Model: psych.UseModel(harness.ScriptFollower{}), MCP: &psych.MCP{}, Approvals: approval.Rules{Selectors: []string{}}}
		cases := load(t, strings.Replace(text, "expect:\n", fmt.Sprintf("expect:\n  - size(writes) == %v\n", during), 1))
		if report := (eval.Suite{Config: bridge.Config(options), Version: s.version}).Run(t.Context(), cases); report.Count(eval.Passed) != 1 {
			t.Errorf("with a message during write %v:\n%s", during, report.Table())
		}
	}
}
