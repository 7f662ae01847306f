package policy_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func forGroup(group, when string) approval.Rule {
	return approval.Rule{Name: group, Tools: []string{"pay__*"}, When: when, Then: journal.VerdictAsk, Approvers: []string{group}}
}

// payroll is a serving node whose agent has the write pay__send and the read pay__find.
type payroll struct {
	*node

	server  *mcptest.Server
	version spec.Version
	feed    auditOutput
	hooks   map[string]journal.Webhook

	mu sync.Mutex
	// executed holds the amount of each call, and events the groups of each webhook event for a suspension.
	executed []int64
	events   []string
}

// startPayroll gives the rules to the tenant acme.
func startPayroll(t testing.TB, rules ...approval.Rule) *payroll {
	p := &payroll{}
	execute := func(call mcptest.Call) mcptest.Result {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.executed = append(p.executed, gjson.GetBytes(call.Arguments, "amount").Int())
		return mcptest.Text("executed")
	}
	find := harness.Tool("find", execute)
	find.InputSchema = `{"type":"object","properties":{"amount":{"type":"integer"}}}`
	send := find
	send.Name = "send"
	send.Annotations = `{"destructiveHint":false}`
	p.server = mcptest.NewServer(t, mcptest.Tools(send, find))
	receiver := nettest.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.events = append(p.events, gjson.GetBytes(body, "data.waits.#.approvers").Raw)
	}))
	t.Cleanup(receiver.Close)
	p.hooks = map[string]journal.Webhook{"hook": {URL: receiver.URL, Credential: "key", Events: []string{"run.suspended"}}}
	p.version = harness.Agent(t, nil, spec.Server{Name: "pay", URL: p.server.URL()})
	p.node = startNode(t, psych.Options{
		Store: harness.NewStore(t),
		Model: psych.UseModel(harness.ScriptFollower{}),
		MCP:   &psych.MCP{Secrets: harness.Secrets{"acme": {"key": "whsec_" + strings.Repeat("A", 32)}}},
		Audit: &p.feed,
	}, map[string]spec.Version{"agent": p.version}).serve()
	p.setRules(rules...)
	return p
}

func (p *payroll) setRules(rules ...approval.Rule) {
	check(p.t, p.runtime.SetTenants(map[string]psych.Tenant{"acme": {Rules: rules, Webhooks: p.hooks}}))
}

func sendOf(amount int) string { return fmt.Sprintf(`pay__send {"amount":%d}`, amount) }

// member returns the handle of a group's member, who has the group's name.
func (p *payroll) member(group string) psych.Approver {
	return p.runtime.AsApprover(psych.Scope{Tenant: "acme", Principal: group}).OnlyFor(group)
}

// awaitGroup returns what a member reads once a Run waits for their group.
func (p *payroll) awaitGroup(id, group string) (shown psych.Result) {
	p.t.Helper()
	harness.WaitUntil(p.t, "the Run waits for "+group, func() bool {
		shown, _ = p.member(group).Get(p.t.Context(), id)
		return len(shown.Waits) > 0
	})
	return shown
}

// approveAs approves the next wait of each group in turn.
func (p *payroll) approveAs(id string, groups ...string) {
	p.t.Helper()
	for _, group := range groups {
		shown := p.awaitGroup(id, group)
		check(p.t, p.member(group).Approve(p.t.Context(), id, shown.Waits[0].CallID, psych.Seen(shown.Seq)))
	}
}

// wantExecuted waits for the end of a Run, and compares all calls that the server has executed.
func (p *payroll) wantExecuted(id string, amounts ...int64) {
	p.t.Helper()
	harness.WaitUntil(p.t, "the Run has finished", func() bool { return entries[journal.RunFinished](p.node, id) != nil })
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.executed, amounts) {
		p.t.Errorf("the server has executed %v, want %v", p.executed, amounts)
	}
}

func TestGroups_EachStepIsReportedAndAudited(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		daily := forGroup("board", "")
		daily.Total = &approval.Total{Of: "args.amount", Max: new(6000.0), Per: "tenant", Period: "day"}
		p := startPayroll(t, daily, forGroup("finance", ""), forGroup("cfo", "args.amount > 1000"))
		id := p.run(p.version, harness.Steps(sendOf(500), sendOf(5000), sendOf(2000)))
		steps := []string{"finance", "finance", "cfo", "finance", "cfo", "board"}
		p.approveAs(id, steps...)
		p.wantExecuted(id, 500, 5000, 2000)
		time.Sleep(time.Minute) // for the webhook and the feed

		var events, lines []string
		for _, group := range steps {
			events = append(events, fmt.Sprintf(`[[%q]]`, group))
			lines = append(lines, fmt.Sprintf(`approved %s [%[1]q]`, group))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if !slices.Equal(slices.Sorted(slices.Values(p.events)), slices.Sorted(slices.Values(events))) {
			t.Errorf("the webhook got %q, want %q", p.events, events)
		}
		if got := p.feed.lines("decision", "decision", "by", "approvers"); !slices.Equal(got, lines) {
			t.Errorf("the feed has %q, want %q", got, lines)
		}
	})
}

func TestGroups_ThatAreAddedOrReachedByAnEditMustApprove(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		large := forGroup("cfo", "args.amount > 1000")
		p := startPayroll(t, large)
		id := p.run(p.version, harness.Steps(sendOf(5)))
		approver := p.runtime.AsApprover(psych.Scope{Tenant: "acme", Principal: "cho"})
		check(t, approver.Approve(t.Context(), id, "", psych.WithArguments([]byte(`{"amount":5000}`))))
		if wait := p.awaitGroup(id, "cfo").Waits[0]; string(wait.Arguments) != `{"amount":5000}` {
			t.Errorf("the CFO reads %s", wait.Arguments)
		}
		p.setRules(forGroup("finance", ""), large)
		p.approveAs(id, "cfo", "finance")
		p.wantExecuted(id, 5000)
	})
}

// The call has started, and waits for its server.
func TestGroups_AreCheckedAgainAfterAnOutage(t *testing.T) {
	for _, call := range []string{sendOf(5), `pay__find {"amount":5}`} {
		for _, addsGroup := range []bool{false, true} {
			harness.Virtual(t, func(t testing.TB) {
				p := startPayroll(t, forGroup("finance", ""), forGroup("cfo", ""))
				id := p.run(p.version, harness.Steps(call))
				p.server.On("tools/call", mcptest.TooMany("20"))
				p.approveAs(id, "finance", "cfo")
				harness.WaitFor(t, func() bool { return len(entries[journal.RetryScheduled](p.node, id)) > 0 })
				want := []int64{5}
				if addsGroup {
					p.setRules(forGroup("finance", ""), forGroup("cfo", ""), forGroup("audit", ""))
					want = nil
				}
				p.server.On("tools/call", mcptest.Ordinary())
				time.Sleep(time.Minute)
				p.wantExecuted(id, want...)
			})
		}
	}
}

func TestGroups_MemberDoesNotOverrideAStop(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		p := startPayroll(t, forGroup("finance", ""))
		id := p.run(p.version, harness.Steps(sendOf(5), sendOf(6), sendOf(5)))
		p.approveAs(id, "finance", "finance")
		p.awaitGroup(id, "finance")
		if got := p.post("ann", "/v1/conversations/"+id+"/messages", `{"input":"Stop.","mode":"steer"}`); got.status/100 != 2 {
			t.Fatalf("got %d %s", got.status, got.body)
		}
		briefing := must(p.member("finance").Briefing(t.Context(), id))(t)
		hasOnlyEqualCall := len(briefing.EarlierWrites) == 1 && briefing.EarlierWrites[0].Arguments == `{"amount":5}`
		if !hasOnlyEqualCall || briefing.LaterMessages != nil || briefing.LaterMessagesHidden != 1 {
			t.Errorf("the briefing is %+v", briefing)
		}
		p.approveAs(id, "finance")
		p.wantExecuted(id, 5, 6)
	})
}

func TestGroups_HandleReachesOnlyItsGroupsWaits(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		p := startPayroll(t, forGroup("finance", ""))
		id := p.run(p.version, harness.Steps(sendOf(5)))
		shown := p.awaitGroup(id, "finance")
		as := func(tenant, principal string) psych.Approver {
			return p.runtime.AsApprover(psych.Scope{Tenant: tenant, Principal: principal})
		}
		for name, outsider := range map[string]psych.Approver{
			"another group":  p.member("it"),
			"no group":       as("acme", "fay").OnlyFor(),
			"a widened one":  p.member("it").OnlyFor("finance"),
			"another tenant": as("globex", "fay").OnlyFor("finance"),
		} {
			found := must(outsider.Search(t.Context(), journal.Filter{}))(t)
			_, getErr := outsider.Get(t.Context(), id)
			_, briefErr := outsider.Briefing(t.Context(), id)
			denyErr := outsider.Deny(t.Context(), id, shown.Waits[0].CallID, "", psych.Seen(shown.Seq))
			if len(found) > 0 || getErr == nil || briefErr == nil || denyErr == nil {
				t.Errorf("%s: found %v, and got the errors %v, %v and %v", name, found, getErr, briefErr, denyErr)
			}
		}
		for name, unfit := range map[string]psych.Approver{"approver": as("acme", "cho"), "user": as("acme", "ann").OnlyFor("finance")} {
			if err := unfit.Approve(t.Context(), id, shown.Waits[0].CallID, psych.Seen(shown.Seq)); failure.KindOf(err) != failure.KindAccessDenied {
				t.Errorf("the %s got %v", name, err)
			}
		}

		finance := p.member("finance")
		found := must(finance.Search(t.Context(), journal.Filter{Query: journal.Query{Status: journal.StatusSuspended}}))(t)
		if len(found) != 1 || found[0].InputPreview != "" {
			t.Errorf("the member finds %+v", found)
		}
		if _, err := finance.Search(t.Context(), journal.Filter{Text: "pay"}); failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("a search by text got %v", err)
		}
		if err := finance.EndSeries(t.Context(), id); err == nil {
			t.Error("a member has ended a series")
		}
	})
}

// The user cannot approve in the chat. After each group's decision, their client repeats its request to see what follows.
func TestGroups_InChatProtocols(t *testing.T) {
	for name, test := range map[string]struct {
		route chatRoute
		// approve returns the further messages and fields with which the client approves the request in a response.
		approve func(response string) (messages, fields string)
	}{
		"OpenAI": {route: viaOpenAI},
		"AG-UI": {viaAGUI, func(response string) (string, string) {
			id := eventOf(response, "RUN_FINISHED").Get("outcome.interrupts.0.id").Str
			return "", fmt.Sprintf(`,"resume":[{"interruptId":%q,"status":"resolved","payload":{"approved":true}}]`, id)
		}},
		"AI SDK": {viaAISDK, func(response string) (string, string) {
			request := eventOf(response, "tool-approval-request")
			return fmt.Sprintf(`,{"id":%s,"role":"assistant","parts":[{"type":"dynamic-tool","toolName":"pay__send","toolCallId":%s,`+
				`"state":"approval-responded","input":{"amount":5},"approval":{"id":%s,"approved":true}}]}`,
				eventOf(response, "start").Get("messageId").Raw, request.Get("toolCallId").Raw, request.Get("approvalId").Raw), ""
		}},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				p := startPayroll(t, forGroup("finance", ""), forGroup("cfo", ""))
				input := harness.Steps(sendOf(5))
				var messages, fields string
				for _, group := range []string{"finance", "cfo"} {
					got := p.chat(test.route, input, messages, fields)
					if !strings.Contains(got.body, "Must be approved by: a member of "+group) {
						t.Fatalf("the response does not name %s: %s", group, got.body)
					}
					if test.approve != nil { // the token has the role approver, and is the Run's user
						messages, fields = test.approve(got.body)
						own := p.post("approver", test.route.path, fmt.Sprintf(test.route.format, input, messages, fields))
						if own.status != http.StatusForbidden || !strings.Contains(own.body, "a member of "+group) {
							t.Errorf("the user's own approval got %d %s", own.status, own.body)
						}
					}
					p.approveAs(p.newestRun(), group)
				}
				if got := p.chat(test.route, input, messages, fields); !strings.Contains(got.body, "executed") {
					t.Errorf("the chat ends with %s", got.body)
				}
				p.wantExecuted(p.newestRun(), 5)
			})
		})
	}
}

// eventOf returns the first event of a type in an event stream.
func eventOf(stream, eventType string) gjson.Result {
	for line := range strings.Lines(stream) {
		if event := gjson.Parse(strings.TrimPrefix(line, "data: ")); event.Get("type").Str == eventType {
			return event
		}
	}
	return gjson.Result{}
}
