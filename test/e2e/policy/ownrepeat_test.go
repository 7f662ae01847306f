package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
)

// These tests cover a user without a role who approves a call that only the built-in rule after-unknown holds.

const sameRefund = `shop__refund {"amount":7}`

// loseRefund returns a till whose user has lost sameRefund, and the options with which to start further nodes on its store.
func loseRefund(t testing.TB) (*till, psych.Options) {
	s := newTill(t, false)
	s.server.On(mcptest.CallOf("refund"), loseResponse.Once())
	options := psych.Options{Store: harness.NewStore(t)}
	n := s.start(options)
	n.run(s.version, inTurns(sameRefund))
	check(t, n.runtime.Close(t.Context()))
	return s, options
}

// confirmAndResume approves a Run's only wait as its user, and continues the Run until it rests again.
func (n *node) confirmAndResume(id string) string {
	n.t.Helper()
	check(n.t, n.runtime.As(harness.Acme).Approve(n.t.Context(), id, "", n.seen(id)))
	return n.wait(n.runtime.Resume(n.t.Context(), id))
}

// wantNeedsApprover checks that a Run waits for an approval which its user cannot give.
func (n *node) wantNeedsApprover(id string) {
	n.t.Helper()
	run := must(n.runtime.Runs().Get(n.t.Context(), id))(n.t)
	if len(run.Waits) != 1 || run.Waits[0].UserMayApprove {
		n.t.Fatalf("the Run does not wait for an approver: %+v", run)
	}
	if err := n.runtime.As(harness.Acme).Approve(n.t.Context(), id, "", n.seen(id)); failure.KindOf(err) != failure.KindAccessDenied {
		n.t.Errorf("the user's approval returned %v", err)
	}
}

func TestOwnRepeat_IsApprovedOnlyByItsUserAndUnchanged(t *testing.T) {
	for name, call := range map[string]string{"of the model": sameRefund, "of a sub-agent": viaHelper(sameRefund)} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				s, options := loseRefund(t)
				n := s.start(options).serve()
				id := n.run(s.version, inTurns(call))
				if !n.held(id, gate.AfterUnknown).UserMayApprove {
					t.Fatal("the wait does not let its user approve")
				}
				approve := func(token, body string, want int) {
					t.Helper()
					if got := n.post(token, "/v1/runs/"+id+"/approve", body, "Idempotency-Key", token+body); got.status != want {
						t.Errorf("%s with %s got %d %s, want %d", token, body, got.status, got.body, want)
					}
				}
				approve("bob", `{}`, http.StatusNotFound)
				approve("globex", `{}`, http.StatusNotFound)
				approve("ann", `{"arguments":{"amount":700}}`, http.StatusForbidden)
				approve("ann", `{"series":{}}`, http.StatusForbidden)
				approve("ann", `{"decided_by":"cho"}`, http.StatusForbidden)
				s.wantRefunds(7)
				approve("ann", `{"wait":true}`, http.StatusOK)
				approve("ann", `{"wait":true}`, http.StatusOK) // a retry
				only[journal.RunFinished](n, id)
				s.wantRefunds(7, 7)
			})
		})
	}
}

// askPolicy is a Go policy that holds every refund.
type askPolicy struct{}

func (askPolicy) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	if call.Name == "shop__refund" {
		return approval.Verdict{Action: approval.Ask}, nil
	}
	return approval.Verdict{}, nil
}

// otherHold is a configuration that holds sameRefund for another reason than a repeat.
type otherHold struct {
	options psych.Options
	rules   []approval.Rule
}

func otherHolds() map[string]otherHold {
	ask := func(name, when string, tools ...string) []approval.Rule {
		return []approval.Rule{{Name: name, Tools: tools, When: when, Then: journal.VerdictAsk}}
	}
	total := func(of string) []approval.Rule {
		return []approval.Rule{{
			Name:  "daily",
			Tools: []string{"shop__refund"},
			Then:  journal.VerdictAsk,
			Total: &approval.Total{Of: of, Max: new(5.0), Per: "user", Period: "day"},
		}}
	}
	ofTenant := func(rules []approval.Rule) psych.Options {
		return psych.Options{Tenants: map[string]psych.Tenant{"acme": {Rules: rules}}}
	}
	labels := psych.Options{Approvals: approval.Rules{Labels: map[string][]string{"untrusted": {"shop__find"}}}}
	return map[string]otherHold{
		"a rule":                        {rules: ask("large", "args.amount > 5", "shop__refund")},
		"a rule that fails":             {rules: ask("large", "args.missing > 5", "shop__refund")},
		"a misspelled rule":             {rules: ask("large", "", "shop__refnud")},
		"a rule with the same name":     {rules: ask(gate.AfterUnknown, "tool.name in unknown")},
		"a tenant's rule":               {options: ofTenant(ask("large", "", "shop__refund"))},
		"a tenant's with the same name": {options: ofTenant(ask(gate.AfterUnknown, "", "shop__refund"))},
		"a label":                       {options: labels, rules: ask("tainted", "'untrusted' in labels", "shop__refund")},
		"a total":                       {rules: total("args.amount")},
		"a total that fails":            {rules: total("args.missing")},
		"a selector":                    {options: psych.Options{Approvals: approval.Rules{Selectors: []string{"@write"}}}},
		"always":                        {options: psych.Options{Approvals: approval.Rules{Always: []string{"shop__refund"}}}},
		"the policy":                    {options: psych.Options{Policy: askPolicy{}}},
	}
}

func TestOwnRepeat_LiftsNoOtherHold(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	for name, hold := range otherHolds() {
		for _, when := range []string{"from the start", "added during the wait", "added for a sub-agent"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					s, before := loseRefund(t)
					before.Approvals.Labels = hold.options.Approvals.Labels
					after := hold.options
					after.Store = before.Store
					input := inTurns("shop__find {}", sameRefund)
					if when == "added for a sub-agent" {
						input = inTurns(viaHelper("shop__find {}", sameRefund))
					}
					var id string
					if when != "from the start" {
						old := s.start(before)
						id = old.run(s.version, input)
						check(t, old.runtime.Close(t.Context()))
					}
					n := s.start(after, hold.rules...)
					if id == "" {
						id = n.run(s.version, input)
					} else {
						n.confirmAndResume(id)
					}
					n.wantNeedsApprover(id)
					s.wantRefunds(7)
					only[journal.RunFinished](n, n.decideAndResume(id, true))
					s.wantRefunds(7, 7)
				})
			})
		}
	}
}

func TestOwnRepeat_OfAProgramLiftsNoOtherHold(t *testing.T) {
	testenv.Gate(t, "needs the sandbox")
	t.Parallel()
	s := newTill(t, true)
	s.server.On(mcptest.CallOf("refund"), loseResponse.Once())
	options := psych.Options{Store: harness.NewStore(t)}
	id := s.start(options).run(s.version, inTurns(sameRefund, viaProgram(sameRefund)))
	options.Approvals.Always = []string{"shop__refund"}
	n := s.start(options)
	n.wantNeedsApprover(n.confirmAndResume(id))
	s.wantRefunds(7)
	only[journal.RunFinished](n, n.decideAndResume(id, true))
	s.wantRefunds(7, 7)
}

// A total that the repeat fits is no other reason. It counts the call only when that is sent.
func TestOwnRepeat_IsCountedOnlyIfItIsSent(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		daily := approval.Rule{Name: "daily", Then: journal.VerdictDeny, Total: &approval.Total{Max: new(1.0), Per: "user", Period: "day"}}
		s, options := loseRefund(t)
		n := s.start(options, daily)
		id := n.run(s.version, inTurns(sameRefund))
		check(t, n.runtime.Close(t.Context()))

		n = s.start(options, daily, approval.Rule{Name: "seven", When: "args.amount == 7", Then: journal.VerdictAsk})
		n.wantNeedsApprover(n.confirmAndResume(id))
		n.run(s.version, inTurns(refundOf(8), refundOf(9)))
		s.wantRefunds(7, 8)
	})
}

// The confirmed call has started, but its server is busy. A rule is added before the call is sent again.
func TestOwnRepeat_IsRefusedIfARuleIsAddedDuringAnOutage(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s, options := loseRefund(t)
		s.server.On(mcptest.CallOf("refund"), mcptest.TooMany("120").Once())
		n := s.start(options)
		id := n.run(s.version, inTurns(sameRefund))
		check(t, n.runtime.As(harness.Acme).Approve(t.Context(), id, ""))
		must(n.runtime.Resume(t.Context(), id))(t)
		time.Sleep(time.Second)
		only[journal.RetryScheduled](n, id)
		check(t, n.runtime.Close(t.Context()))

		n = s.start(options, approval.Rule{Name: "refunds", Then: journal.VerdictAsk}).serve()
		time.Sleep(3 * time.Minute)
		if finished := only[journal.ToolCallFinished](n, id); finished.Outcome != journal.OutcomeRefused {
			t.Errorf("the call has ended with %+v", finished)
		}
		s.wantRefunds(7)
	})
}

func TestOwnRepeat_NeedsAnApproverUnderByOther(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s, options := loseRefund(t)
		earlier := s.start(options).run(s.version, inTurns(sameRefund))
		options.Approvals.ByOther = true
		n := s.start(options)
		n.wantNeedsApprover(n.run(s.version, inTurns(sameRefund)))
		if err := n.runtime.As(harness.Acme).Approve(t.Context(), earlier, ""); failure.KindOf(err) != failure.KindAccessDenied {
			t.Errorf("the approval of an earlier wait returned %v", err)
		}
		only[journal.RunFinished](n, n.decideAndResume(earlier, true))
		s.wantRefunds(7, 7)
	})
}

func TestOwnRepeat_NeedsAnApproverInTheGateway(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s, options := loseRefund(t)
		n := s.declareWrites().start(options).serve()
		refused := n.call(client{token: "ann", spec: "agent"}, "shop__refund", `{"amount":7}`)
		wantContains(t, refused.Raw, "needs the approver or self_approver role")
		waiting := n.call(client{token: "ann", spec: "agent/agent"}, "agent", fmt.Sprintf(`{"input":%q}`, inTurns(sameRefund)))
		if waiting.Get("inputRequests").Exists() {
			t.Errorf("the client is asked to decide: %s", waiting.Raw)
		}
		n.wantNeedsApprover(n.newestRoot())
		s.wantRefunds(7)
	})
}

func TestOwnRepeat_NeedsAnApproverOverA2A(t *testing.T) {
	for _, part := range []string{`{"text":"approve"}`, `{"data":{"approved":true}}`} {
		harness.Virtual(t, func(t testing.TB) {
			s, options := loseRefund(t)
			n := s.start(options).serve()
			send := func(id, task, part string) string {
				const format = `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":` +
					`{"messageId":%q,"taskId":%q,"role":"ROLE_USER","parts":[%s]}}}`
				return n.post("ann", "/a2a/agent", fmt.Sprintf(format, id, task, part), "A2A-Version", "1.0").body
			}
			shown := send("1", "", fmt.Sprintf(`{"text":%q}`, inTurns(sameRefund)))
			id := gjson.Get(shown, "result.task.id").Str
			n.held(id, gate.AfterUnknown)
			if strings.Contains(shown, "user_may_approve") {
				t.Errorf("the task invites its caller to approve: %s", shown)
			}
			wantContains(t, send("2", id, part), "only an approver may approve")
			s.wantRefunds(7)
			wantContains(t, send("3", id, `{"text":"deny"}`), "TASK_STATE_COMPLETED")
			s.wantRefunds(7)
		})
	}
}

func TestOwnRepeat_IsDecidedInEachChatProtocol(t *testing.T) {
	input := inTurns(sameRefund)
	waitID := regexp.MustCompile(`run_\w+-\d+-w\d+`)
	callID := regexp.MustCompile(`"toolCallId":("[^"]+")`)
	for name, test := range map[string]struct {
		route chatRoute
		// decide returns the further messages and fields with which a client responds to the wait that it was shown.
		decide func(shown response, yes bool) (messages, fields string)
	}{
		"OpenAI": {viaOpenAI, func(shown response, yes bool) (string, string) {
			return replyToNotice(shown, map[bool]string{true: "Yes.", false: "no"}[yes]), ""
		}},
		"AG-UI": {viaAGUI, func(shown response, yes bool) (string, string) {
			return "", fmt.Sprintf(`,"resume":[{"interruptId":%q,"status":"resolved","payload":{"approved":%t}}]`, waitID.FindString(shown.body), yes)
		}},
		"AI SDK": {viaAISDK, func(shown response, yes bool) (string, string) {
			const format = `,{"id":%q,"role":"assistant","parts":[{"type":"dynamic-tool","toolCallId":%s,` +
				`"state":"approval-responded","approval":{"id":%q,"approved":%t}}]}`
			return fmt.Sprintf(format, shown.header.Get("Psych-Run"), callID.FindStringSubmatch(shown.body)[1], waitID.FindString(shown.body), yes), ""
		}},
	} {
		for yes, want := range map[bool][]float64{true: {7, 7}, false: {7}} {
			t.Run(fmt.Sprint(name, "/", yes), func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					s, options := loseRefund(t)
					n := s.start(options).serve()
					shown := n.chat(test.route, input, "", "")
					wantContains(t, shown.body, "This may already have run. Run it again")
					messages, fields := test.decide(shown, yes)
					id := n.chat(test.route, input, messages, fields).header.Get("Psych-Run")
					if id != shown.header.Get("Psych-Run") || only[journal.RunFinished](n, id).State != journal.StateCompleted {
						t.Errorf("the reply has not completed the waiting Run: %+v", n.records(id))
					}
					s.wantRefunds(want...)
				})
			})
		}
	}
}

// replyToNotice returns the messages with which an OpenAI client replies to a response.
func replyToNotice(shown response, text string) string {
	return fmt.Sprintf(`,%s,{"role":"user","content":%q}`, gjson.Get(shown.body, "choices.0.message").Raw, text)
}

func TestOwnRepeat_TakesOnlyAPlainYesToTheCurrentNotice(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		s, options := loseRefund(t)
		s.server.On(mcptest.CallOf("refund"), loseResponse.Once())
		n := s.start(options).serve()
		input := inTurns(sameRefund, sameRefund)
		withoutThread := func(messages string) response {
			return n.post("ann", viaOpenAI.path, fmt.Sprintf(viaOpenAI.format, input, messages, ""))
		}
		first := withoutThread("")
		withoutThread(replyToNotice(first, "Yes, but only half"))
		n.chat(viaOpenAI, "Another chat", replyToNotice(first, "yes"), "")
		s.wantRefunds(7)

		// The confirmed refund is lost too, and the model repeats it. A retry of the first reply must not confirm that.
		second := withoutThread(replyToNotice(first, "yes"))
		withoutThread(replyToNotice(first, "yes"))
		s.wantRefunds(7, 7)
		if last := withoutThread(replyToNotice(second, "yes")); strings.Contains(last.body, "is waiting") {
			t.Errorf("the Run still waits: %s", last.body)
		}
		s.wantRefunds(7, 7, 7)
	})
}

// An SDK retries a request whose response it has not received, and a user can regenerate that response.
func TestOwnRepeat_RepeatedReplyIsNoNewMessage(t *testing.T) {
	for name, headers := range map[string][]string{
		"without a thread":    nil,
		"in a thread":         {"Psych-Thread", "t"},
		"with a full history": {"Psych-Thread", "t", "Psych-History", "full"},
	} {
		for reply, want := range map[string][]float64{"yes": {7, 7}, "no": {7}} {
			t.Run(name+"/"+reply, func(t *testing.T) {
				harness.Virtual(t, func(t testing.TB) {
					s, options := loseRefund(t)
					n := s.start(options).serve()
					send := func(messages string) response {
						return n.post("ann", viaOpenAI.path, fmt.Sprintf(viaOpenAI.format, inTurns(sameRefund), messages, ""), headers...)
					}
					notice := send("")
					id := notice.header.Get("Psych-Run")
					first := send(replyToNotice(notice, reply))
					again := send(replyToNotice(notice, reply))
					const text = "choices.0.message.content"
					if again.header.Get("Psych-Run") != id || gjson.Get(again.body, text).Str != gjson.Get(first.body, text).Str {
						t.Errorf("the repeated reply got %s, want %s", again.body, first.body)
					}
					s.wantRefunds(want...)

					opposite := map[string]string{"yes": "no", "no": "yes"}[reply]
					if changed := send(replyToNotice(notice, opposite)); changed.header.Get("Psych-Run") == id {
						t.Errorf("no model has read the opposite reply: %s", changed.body)
					}
				})
			})
		}
	}
}
