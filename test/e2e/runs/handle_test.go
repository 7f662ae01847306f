package runs_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const handleAnswer = `{"question": {"action": "accept", "content": {"answer": "order 7"}}}`

var (
	bobScope = psych.Scope{Tenant: "acme", Principal: "bob"}

	refundScript   = harness.Script([]string{`refund {"amount":200}`})
	questionScript = harness.Script([]string{`ask_user {"question":"Which order?"}`})
	delegateScript = harness.Script([]string{fmt.Sprintf(`clerk {"task":%q}`, refundScript)})
)

// handleDesk is a serving runtime with a tool refund and a sub-agent clerk.
type handleDesk struct {
	t       testing.TB
	runtime *psych.Runtime
	version psych.Version
	// refunded is the sum of the refunds. A refund of 13 loses its response, and one of 50 takes five seconds.
	refunded atomic.Int64
	// recovered stops the model from failing.
	recovered atomic.Bool
}

// newHandleDesk starts a desk, by default with a SQLite store.
func newHandleDesk(t testing.TB, options psych.Options) *handleDesk {
	d := &handleDesk{t: t}
	if options.Store == nil {
		options.Store = harness.NewStore(t)
	}
	options.Model = psych.UseModel(d)
	options.Tools = []psych.HostTool{psych.NewTool("refund", "Refunds.", func(ctx context.Context, _ psych.Scope, in struct {
		Amount int64 `json:"amount"`
	}) (string, error) {
		d.refunded.Add(in.Amount)
		if in.Amount == 13 {
			return "", failure.New(failure.KindOutcomeUnknown, "the bank did not respond", nil)
		}
		if in.Amount == 50 {
			return "refunded", backoff.Sleep(ctx, 5*time.Second)
		}
		return "refunded", nil
	})}
	d.runtime = harness.Start(t, options)
	d.version = harness.Agent(t, func(s *spec.Spec) {
		s.Tools = []string{"refund"}
		s.AskUser = true
		clerk := spec.Spec{Name: "clerk", Model: s.Model, Tools: s.Tools}
		s.Agents = []spec.Agent{{Name: "clerk", Description: "Refunds.", Spec: &clerk}}
	})
	go d.runtime.Serve(t.Context())
	return d
}

// Generate follows a script, and uses 100 tokens. It blocks for the message "hang". If the user's latest message ends
// with "fail", it fails instead of giving the final response.
func (d *handleDesk) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	var latest string
	for _, message := range request.Messages {
		if message.Role == model.RoleUser {
			latest = message.Text
		}
	}
	if latest == "hang" {
		<-ctx.Done()
		return model.Response{}, ctx.Err()
	}
	response, err := harness.ScriptFollower{}.Generate(ctx, request, onText)
	if strings.HasSuffix(latest, "fail") && len(response.ToolCalls) == 0 && !d.recovered.Load() {
		return model.Response{}, failure.New(failure.KindAccessDenied, "the model is switched off", nil)
	}
	response.Usage = model.Usage{Input: new(int64(90)), Output: new(int64(10))}
	return response, err
}

// run admits a Run, and waits until it has finished or is suspended.
func (d *handleDesk) run(user psych.User, input string, options ...psych.StartOption) (id string, _ psych.Result, _ error) {
	d.t.Helper()
	id, err := user.Admit(d.t.Context(), d.version, input, options...)
	check(d.t, err)
	result, err := user.Wait(d.t.Context(), id)
	return id, result, err
}

// finish returns the result of a Run that must complete.
func (d *handleDesk) finish(user psych.User, id string) (result psych.Result) {
	d.t.Helper()
	for update, err := range user.Stream(d.t.Context(), id) {
		check(d.t, err)
		if update.Result != nil {
			result = *update.Result
		}
	}
	return result
}

// settledRuns lists all Runs, newest first, once none can make progress.
func (d *handleDesk) settledRuns() []journal.Summary {
	time.Sleep(time.Second)
	synctest.Wait()
	runs, err := d.runtime.Runs().List(d.t.Context(), journal.Query{})
	check(d.t, err)
	return runs
}

// decisions returns the decisions that a Run has recorded.
func (d *handleDesk) decisions(id string) (decisions []journal.Resumed) {
	records, err := d.runtime.Runs().Records(d.t.Context(), id, 0)
	check(d.t, err)
	for _, record := range records {
		if decision, ok := record.Entry.(journal.Resumed); ok {
			decisions = append(decisions, decision)
		}
	}
	return decisions
}

func perUserTokens(daily int64) map[string]psych.Tenant {
	return map[string]psych.Tenant{"*": {Budget: model.Budget{PerUser: model.UserBudget{Daily: model.Allowance{MaxTokens: &daily}}}}}
}

func wantFailureOf(t testing.TB, err error, kind failure.Kind) {
	t.Helper()
	if failure.KindOf(err) != kind {
		t.Errorf("got the error %v, want one of kind %s", err, kind)
	}
}

func TestApprover_DecidesTheTenantsCallsInItsOwnName(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		ann := d.runtime.As(harness.Acme)
		bob := d.runtime.AsApprover(bobScope)
		id, _, _ := d.run(ann, refundScript)
		waiting, err := bob.Search(t.Context(), journal.Filter{Query: journal.Query{Status: journal.StatusSuspended}})
		if err != nil || len(waiting) != 1 || waiting[0].RunID != id {
			t.Fatalf("the approver finds %+v: %v", waiting, err)
		}
		shown, err := bob.Get(t.Context(), id)
		check(t, err)
		callID := shown.Waits[0].CallID

		nameless := d.runtime.AsApprover(psych.Scope{Tenant: "acme"})
		_, err = nameless.Get(t.Context(), id)
		wantFailureOf(t, err, failure.KindInvalidArguments)
		wantFailureOf(t, nameless.Approve(t.Context(), id, callID), failure.KindInvalidArguments)
		if err := bob.Approve(t.Context(), id, callID, psych.Seen(1)); err == nil {
			t.Error("a call was approved that the approver had not seen")
		}
		forged := func(decision *approval.Decision) { decision.By = "the boss" }
		check(t, bob.Approve(t.Context(), id, callID, psych.Seen(shown.Seq), psych.WithArguments(json.RawMessage(`{"amount":20}`)), forged))
		d.finish(ann, id)
		if made := d.decisions(id); len(made) != 1 || made[0].By != "bob" || made[0].ByTenant != "acme" || d.refunded.Load() != 20 {
			t.Errorf("refunded %d after the decisions %+v", d.refunded.Load(), made)
		}

		for name, deny := range map[string]func(context.Context, string, string, string, ...psych.DecisionOption) error{"ann": ann.Deny, "bob": bob.Deny} {
			id, _, _ := d.run(ann, refundScript)
			approving := func(decision *approval.Decision) { decision.Approved = true }
			check(t, deny(t.Context(), id, "", "too much", approving))
			if text := d.finish(ann, id).Text; !strings.Contains(text, "too much") || d.decisions(id)[0].By != name || d.refunded.Load() != 20 {
				t.Errorf("after %s's denial, the model read %q, and %d is refunded", name, text, d.refunded.Load())
			}
		}
	})
}

func TestApprover_CannotApproveItsOwnRunUnderByOther(t *testing.T) {
	t.Parallel()
	for _, options := range []psych.Options{
		{Approvals: approval.Rules{ByOther: true}},
		{Tenants: map[string]psych.Tenant{"acme": {ApprovalsByOther: true}}},
	} {
		harness.Virtual(t, func(t testing.TB) {
			d := newHandleDesk(t, options)
			ann := d.runtime.As(harness.Acme)
			id, _, _ := d.run(ann, delegateScript)
			posing := func(decision *approval.Decision) { decision.DecidedBy = "bob" }
			for _, run := range d.settledRuns() { // the root and its sub-agent
				wantFailureOf(t, d.runtime.AsApprover(harness.Acme).Approve(t.Context(), run.RunID, "", posing), failure.KindAccessDenied)
			}
			check(t, d.runtime.AsApprover(bobScope).Approve(t.Context(), id, ""))
			d.finish(ann, id)

			id, _, _ = d.run(ann, refundScript)
			check(t, d.runtime.AsApprover(harness.Acme).Deny(t.Context(), id, "", "my mistake"))
			d.finish(ann, id)
			if got := d.refunded.Load(); got != 200 {
				t.Errorf("%d is refunded, want only the 200 that Bob approved", got)
			}
		})
	}
}

func TestUser_AnswersCancelsRetriesAndReadsAConversation(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		ann := d.runtime.As(harness.Acme)
		first, _, _ := d.run(ann, questionScript)
		check(t, ann.Answer(t.Context(), first, "", json.RawMessage(handleAnswer)))
		d.finish(ann, first)
		steered, _, _ := d.run(ann, questionScript, psych.Following(first))
		_, err := ann.Send(t.Context(), first, d.version, "be brief", psych.Steer())
		check(t, err)
		d.finish(ann, steered)

		failed, _, err := d.run(ann, "fail", psych.Following(steered))
		wantFailureOf(t, err, failure.KindAccessDenied)
		d.recovered.Store(true)
		retry, err := ann.Retry(t.Context(), failed, psych.Version{})
		check(t, err)
		d.finish(ann, retry)

		hanging, err := ann.Send(t.Context(), first, d.version, "hang")
		check(t, err)
		check(t, ann.Cancel(t.Context(), hanging))
		_, err = ann.Wait(t.Context(), hanging)
		wantFailureOf(t, err, failure.KindCancelled)

		var got []string
		for exchange, err := range ann.Conversation(t.Context(), retry) {
			check(t, err)
			got = append(got, fmt.Sprint(exchange.Input, exchange.Steering, " ", exchange.Result.State, " ", failure.KindOf(exchange.Err)))
		}
		wantSteps(t, got, questionScript+"[] completed ", questionScript+"[be brief] completed ",
			"fail[] failed AccessDenied", "[] completed ", "hang[] aborted Cancelled")
	})
}

// One process only admits and decides, and another executes. IDs that PostgreSQL cannot hold are unknown like any other.
func TestHandles_WorkAcrossProcessesOnPostgreSQL(t *testing.T) {
	t.Parallel()
	url := postgrestest.Start(t).Database()
	open := func() journal.Store {
		store, err := postgres.Open(t.Context(), url)
		check(t, err)
		t.Cleanup(func() { _ = store.Close() })
		return store
	}
	d := newHandleDesk(t, psych.Options{Store: open()})
	front := harness.Start(t, psych.Options{Store: open(), Tools: []psych.HostTool{refundTool(nil)}})
	ann := front.As(harness.Acme)
	id, _, _ := d.run(ann, refundScript)
	wantFailureOf(t, front.AsApprover(psych.Scope{Tenant: "globex", Principal: "bob"}).Approve(t.Context(), id, ""), failure.KindInvalidArguments)
	check(t, front.AsApprover(bobScope).Approve(t.Context(), id, ""))
	d.finish(ann, id)
	var texts []string
	for exchange, err := range ann.Conversation(t.Context(), id) {
		check(t, err)
		texts = append(texts, exchange.Result.Text)
	}
	wantSteps(t, texts, "refunded")

	for _, malformed := range []string{"run_\x00", "run_\xff"} {
		_, err := ann.Wait(t.Context(), malformed)
		wantFailureOf(t, err, failure.KindInvalidArguments)
		_, err = ann.Send(t.Context(), malformed, d.version, "hello")
		wantFailureOf(t, err, failure.KindInvalidArguments)
		for _, err := range ann.Conversation(t.Context(), malformed) {
			wantFailureOf(t, err, failure.KindInvalidArguments)
		}
	}
}

func TestUser_WithoutPrincipalPagesThroughItsOwnConversations(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{})
		shared := d.runtime.As(psych.Scope{Tenant: "acme"})
		for _, input := range []string{"a", "b", "c"} {
			for _, user := range []psych.User{shared, d.runtime.As(harness.Acme), d.runtime.As(bobScope)} {
				_, _, err := d.run(user, input)
				check(t, err)
				time.Sleep(time.Second)
			}
		}
		var pages []string
		filter := journal.Filter{Query: journal.Query{Limit: 2}}
		for range 3 {
			page, err := shared.Conversations(t.Context(), filter)
			check(t, err)
			previews := ""
			for _, conversation := range page {
				previews += conversation.InputPreview + conversation.Scope.Principal
				filter.Before = conversation.LastRunID
			}
			pages = append(pages, previews)
		}
		wantSteps(t, pages, "cb", "a", "")
	})
}

func TestUser_ExecutesRunsWithoutADurableStore(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{Store: memory.New(0)})
		ann := d.runtime.As(harness.Acme)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		id, err := ann.Admit(ctx, d.version, "fail")
		check(t, err)
		_, err = ann.Wait(ctx, id)
		wantFailureOf(t, err, failure.KindAccessDenied)
		d.recovered.Store(true)
		id, err = ann.Retry(ctx, id, d.version)
		check(t, err)
		if result, err := ann.Wait(ctx, id); result.Text != "done" {
			t.Errorf("the retry responded %q: %v", result.Text, err)
		}

		_, err = harness.Start(t, psych.Options{}).As(harness.Acme).Admit(ctx, harness.Agent(t, nil), "nothing could execute this")
		wantFailureOf(t, err, failure.KindModelError)
	})
}

func TestUser_ReadsItsBudget(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		d := newHandleDesk(t, psych.Options{Tenants: perUserTokens(1000)})
		ann := d.runtime.As(harness.Acme)
		_, _, err := d.run(ann, "hello")
		check(t, err)
		for range 2 {
			budget, err := ann.Budget(t.Context())
			check(t, err)
			day := budget.Daily
			got := fmt.Sprintf("%d - %d = %d until %s", *day.Limit.MaxTokens, day.Used.Tokens, *day.Remaining.MaxTokens, day.ResetsAt.Format(time.DateTime))
			if want := "1000 - 100 = 900 until 2000-01-02 00:00:00"; got != want || budget.Monthly != nil {
				t.Errorf("got %q and the month %+v, want %q", got, budget.Monthly, want)
			}
			*day.Limit.MaxTokens = 1 // must not change the policy
		}
	})
}

func TestBudgetExceeded_NamesTheLimitAndItsReset(t *testing.T) {
	t.Parallel()
	small := model.Allowance{MaxTokens: new(int64(50))}
	tomorrow := time.Date(2000, 1, 2, 0, 0, 0, 0, time.UTC)
	for want, budget := range map[failure.BudgetLimit]model.Budget{
		{Per: "tenant", Setting: "budget.daily.max_tokens", ResetsAt: tomorrow}:                     {Daily: small},
		{Per: "tenant", Setting: "budget.monthly.max_tokens", ResetsAt: tomorrow.AddDate(0, 1, -1)}: {Daily: small, Monthly: small},
		{Per: "user", Setting: "budget.per_user.daily.max_tokens", ResetsAt: tomorrow}:              {PerUser: model.UserBudget{Daily: small}},
		{Per: "run", Setting: "limits.max_tokens"}:                                                  {},
	} {
		harness.Virtual(t, func(t testing.TB) {
			d := newHandleDesk(t, psych.Options{Approvals: harness.NoApprovals, Tenants: map[string]psych.Tenant{"acme": {Budget: budget}}})
			if want.Per == "run" {
				d.version = harness.Agent(t, func(s *spec.Spec) { s.Limits.MaxTokens = 50 })
			}
			_, _, err := d.run(d.runtime.As(harness.Acme), refundScript)
			wantFailureOf(t, err, failure.KindBudgetExceeded)
			if got, ok := errors.AsType[*failure.BudgetLimit](err); !ok || *got != want {
				t.Errorf("the error %q has the limit %+v, want %+v", err, got, want)
			}
		})
	}
}

func TestNew_LogsATenantWhoseBudgetTheStoreCannotEnforce(t *testing.T) {
	t.Parallel()
	tenants := map[string]psych.Tenant{"acme": {Budget: model.Budget{Daily: model.Allowance{MaxTokens: new(int64(50))}}}, "globex": {}}
	for store, want := range map[journal.Store][]any{memory.New(0): {"acme"}, harness.NewStore(t): nil} {
		core, logs := observer.New(zap.WarnLevel)
		harness.Start(t, psych.Options{Store: store, Tenants: tenants, Logger: zap.New(core)})
		var got []any
		for _, entry := range logs.FilterMessageSnippet("every run of this tenant will be rejected").All() {
			got = append(got, entry.ContextMap()["tenant"])
		}
		if !slices.Equal(got, want) {
			t.Errorf("with a %T, the log names the tenants %v, want %v", store, got, want)
		}
	}
}
