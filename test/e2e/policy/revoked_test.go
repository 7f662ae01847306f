package policy_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	acmeCall = `{"customer_id":"acme"}`
	noSpecs  = `tenants: {acme: {specs: []}}`
)

func onlySpec(name string) string { return fmt.Sprintf(`tenants: {acme: {specs: [%s]}}`, name) }

// revoke empties the specs of acme.
func (n *node) revoke() {
	if err := n.runtime.SetTenants(map[string]psych.Tenant{"acme": {Specs: []string{}}}); err != nil {
		n.t.Error(err)
	}
}

// wantRevoked checks that a Run fails because of its tenant's specs, and that no tool's outcome is unknown. As after a
// cancellation, that of an unfinished program is.
func (n *node) wantRevoked(run *psych.Run, err error) {
	n.t.Helper()
	check(n.t, err)
	if _, err := run.Wait(n.t.Context()); failure.KindOf(err) != failure.KindAccessDenied {
		n.t.Fatalf("the Run returned %v", err)
	}
	id := run.ID()
	end := only[journal.RunFinished](n, id)
	if end.State != journal.StateFailed || end.Error.Kind != failure.KindAccessDenied || !strings.Contains(end.Error.Message, "specs setting") {
		n.t.Errorf("the Run is %s with the error %+v", end.State, end.Error)
	}
	for _, finished := range entries[journal.ToolCallFinished](n, id) {
		if finished.Outcome == journal.OutcomeUnknown && finished.Name != "run_code" {
			n.t.Errorf("a call has the outcome %+v", finished)
		}
	}
}

func (n *node) wantRevokedAfterApproval(id string) {
	n.t.Helper()
	if got := n.post("approver", "/v1/runs/"+id+"/approve", "{}"); got.status != http.StatusOK {
		n.t.Fatalf("cannot approve: %d %s", got.status, got.body)
	}
	n.wantRevoked(n.runtime.Resume(n.t.Context(), id))
}

func (c *crm) wantSilence() {
	c.t.Helper()
	if calls, requests := c.take(); len(calls)+len(requests) > 0 {
		c.t.Errorf("got the calls %+v and %d model requests, want none", calls, len(requests))
	}
}

func TestSpecs_StopsAnApprovedCall(t *testing.T) {
	c := newCRM(t, true)
	for _, path := range []string{"direct", "deferred", "lead", "coder"} {
		c.configure(onlySpec(path))
		id := c.run(c.script(path, "refund", acmeCall))
		c.take()
		c.configure(noSpecs)
		c.wantRevokedAfterApproval(id)
		c.wantSilence()
	}
}

// The list names only the root's Spec. It is empty for a while, and the Spec is unpublished, but the Run does not notice.
func TestSpecs_ListedRunFinishes(t *testing.T) {
	c := newCRM(t, true)
	for _, path := range []string{"direct", "lead", "coder"} {
		c.configure(onlySpec(path))
		id := c.run(c.script(path, "refund", acmeCall))
		c.configure(noSpecs)
		c.configure(onlySpec(path))
		delete(c.specs, path)
		c.approve(id, "{}")
		c.wantCustomers("acme")
		if end := only[journal.RunFinished](c.node, id); end.State != journal.StateCompleted {
			t.Errorf("%s: the Run ended with %+v", path, end.Error)
		}
	}
}

func TestSpecs_StoredPolicyStopsAnotherNodeOnPostgreSQL(t *testing.T) {
	database := postgrestest.Start(t).Database()
	c := newCRM(t, false)
	var nodes []*node
	for range 2 {
		store := must(postgres.Open(t.Context(), database))(t)
		t.Cleanup(func() { _ = store.Close() })
		c.options.Store = store
		nodes = append(nodes, startNode(t, c.options, c.specs))
	}
	c.node = nodes[0]
	id := c.run(c.script("lead", "refund", acmeCall))
	c.take()
	must(nodes[1].runtime.Admin().PutTenant(t.Context(), "acme", []byte("specs: []"), ""))(t)
	c.wantRevokedAfterApproval(id)
	c.wantSilence()
}

// payer is a node with the host tool pay, which needs no approval. The Spec is revoked during its first call.
type payer struct {
	*node

	payments, requests atomic.Int32
}

func newPayer(t *testing.T, store journal.Store) *payer {
	p := &payer{}
	pay := psych.NewTool("pay", "Pays.", func(context.Context, psych.Scope, struct{ N int }) (string, error) {
		if p.payments.Add(1) == 1 {
			p.revoke()
		}
		return "paid", nil
	})
	p.node = startNode(t, psych.Options{
		Store:     store,
		Model:     psych.UseModel(p),
		Tools:     []psych.HostTool{pay},
		Sandbox:   newSandbox(t),
		Approvals: approval.Rules{Selectors: []string{}},
	}, nil)
	return p
}

// Generate implements [model.Port].
func (p *payer) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	p.requests.Add(1)
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

func payingSpec(t *testing.T) spec.Version {
	helper := &spec.Spec{Model: spec.Model{Model: "m"}, Tools: []string{"pay"}}
	return harness.Agent(t, func(s *spec.Spec) {
		s.Tools = []string{"pay"}
		s.CallOrder = spec.CallOrderStrict
		s.CodeExecution = &spec.CodeExecution{}
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: helper}}
	})
}

func TestSpecs_StopsAnExecutingRunAfterItsWrite(t *testing.T) {
	twice := harness.Steps(`pay {"N":1}`, `pay {"N":2}`)
	for name, test := range map[string]struct {
		input    string
		requests int32
	}{
		"next turn":     {twice, 1},
		"same response": {harness.Script([]string{`pay {"N":1}`, `pay {"N":2}`}), 1},
		"program":       {harness.Steps(runLines("await pay(N=1)", "await pay(N=2)")), 1},
		"sub-agent":     {harness.Steps(fmt.Sprintf(`helper {"task":%s}`, quoted(twice))), 2},
	} {
		for storeName, store := range map[string]journal.Store{"durable": harness.NewStore(t), "in memory": nil} {
			t.Run(name+", "+storeName, func(t *testing.T) {
				p := newPayer(t, store)
				run := must(p.runtime.Start(t.Context(), harness.Acme, payingSpec(t), test.input))(t)
				p.wantRevoked(run, nil)
				if p.payments.Load() != 1 || p.requests.Load() != test.requests {
					t.Errorf("got %d payments and %d model requests", p.payments.Load(), p.requests.Load())
				}
				isPaid := func(call journal.ToolCallFinished) bool {
					return call.Name == "pay" && call.Outcome == journal.OutcomeOK
				}
				if calls := entries[journal.ToolCallFinished](p.node, run.ID()); name != "sub-agent" && !slices.ContainsFunc(calls, isPaid) {
					t.Errorf("the payment is not among the outcomes %+v", calls)
				}
			})
		}
	}
}

func TestSpecs_StopsAQueuedRun(t *testing.T) {
	p := newPayer(t, harness.NewStore(t))
	id := must(p.runtime.Admit(t.Context(), harness.Acme, payingSpec(t), "Hello"))(t)
	p.revoke()
	p.wantRevoked(p.runtime.Resume(t.Context(), id))
	if p.requests.Load() != 0 {
		t.Error("the model got a request")
	}
}

// One process executes a function, and another tries to claim the next. The Run waits for the first one's result.
func TestSpecs_RefusesAClaimAndKeepsAClaimedResult(t *testing.T) {
	p := newPayer(t, harness.NewStore(t))
	var message conversation.Message
	message.Scope = harness.Acme
	message.Version = harness.Agent(t, func(s *spec.Spec) {
		s.ClientTools = true
		s.CallOrder = spec.CallOrderNone
	})
	message.Input = harness.Script([]string{`client__pay {"n":1}`, `client__pay {"n":2}`})
	message.Thread = "t"
	message.ClientTools = []journal.ClientTool{{Name: "pay", InputSchema: []byte(`{"type":"object"}`), Claimable: true}}
	id := must(bridge.Engine(p.runtime).Conversations.Send(t.Context(), message))(t).RunID
	p.wait(p.runtime.Resume(t.Context(), id))
	waits := entries[journal.Suspended](p.node, id)
	send := func(route string, call int, more string) response {
		return p.post("ann", "/v1/runs/"+id+"/"+route, fmt.Sprintf(`{"call_id":%q,"claimant":"p"%s}`, waits[call].CallID, more))
	}
	if got := send("claim", 0, ""); got.status != http.StatusOK {
		t.Fatalf("the first claim got %d %s", got.status, got.body)
	}

	p.revoke()
	if got := send("claim", 1, ""); got.status == http.StatusOK || !strings.Contains(got.body, "specs setting") {
		t.Errorf("the second claim got %d %s", got.status, got.body)
	}
	p.wait(p.runtime.Resume(t.Context(), id))
	if got := send("result", 0, `,"outcome":"ok","text":"paid"`); got.status != http.StatusOK {
		t.Fatalf("the result got %d %s", got.status, got.body)
	}
	p.wantRevoked(p.runtime.Resume(t.Context(), id))
	if p.requests.Load() != 1 {
		t.Errorf("the model got %d requests, want 1", p.requests.Load())
	}
}

func TestSpecs_StopsAQueuedMessage(t *testing.T) {
	c := newCRM(t, false)
	var message conversation.Message
	message.Scope = harness.Acme
	message.Thread = "t"
	message.Version, message.Input = c.script("direct", "refund", acmeCall)
	first := must(bridge.Engine(c.runtime).Conversations.Send(t.Context(), message))(t).RunID
	c.wait(c.runtime.Resume(t.Context(), first))
	message.Input = "And another."
	message.Mode = conversation.Queue
	second := must(bridge.Engine(c.runtime).Conversations.Send(t.Context(), message))(t).RunID
	if second == first {
		t.Fatal("the message was not queued")
	}
	c.take()
	c.configure(noSpecs)
	c.wantRevokedAfterApproval(first)
	if _, err := c.runtime.Wait(t.Context(), second); failure.KindOf(err) != failure.KindAccessDenied {
		t.Errorf("the queued message returned %v", err)
	}
	c.wantSilence()
}

func TestSpecs_StopsAFallbackRequest(t *testing.T) {
	var n *node
	var requests atomic.Int32
	down := psych.UseModel(harness.ScriptFollower{}).Wrap(func(context.Context, model.Request, func(string), model.Port) (model.Response, error) {
		requests.Add(1)
		n.revoke()
		return model.Response{}, failure.New(failure.KindModelError, "down", &model.Unavailable{RetryAfter: time.Millisecond})
	})
	n = startNode(t, psych.Options{Store: harness.NewStore(t), Model: down}, nil)
	version := harness.Agent(t, func(s *spec.Spec) { s.Model.Fallback = &[]spec.Fallback{{Model: "other"}} })
	n.wantRevoked(n.runtime.Start(t.Context(), harness.Acme, version, "Hello"))
	if requests.Load() != 1 {
		t.Errorf("the model got %d requests, want 1", requests.Load())
	}
}

// withoutRootSpec is a store that records sub-agents as 0.17.0 did.
type withoutRootSpec struct{ journal.Store }

func (s withoutRootSpec) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	records = slices.Clone(records)
	if started, ok := records[0].Entry.(journal.RunStarted); ok && started.Parent != nil {
		parent := *started.Parent
		parent.RootSpec = ""
		started.Parent = &parent
		records[0].Entry = started
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestSpecs_OlderSubAgentHasItsRootsName(t *testing.T) {
	c := newCRM(t, false)
	store := c.options.Store
	c.options.Store = withoutRootSpec{store}
	c.node = startNode(t, c.options, c.specs)
	id := c.run(c.script("lead", "refund", acmeCall))

	c.options.Store = store
	c.node = startNode(t, c.options, c.specs)
	c.configure(onlySpec("lead") + "\n" + `rules: [{name: others, when: "spec != 'lead'", then: deny}]`)
	c.approve(id, `{"arguments":{"customer_id":"edited"}}`)
	c.wantCustomers("edited")

	rules := c.configure(`rules: [{name: stop, tools: [crm__refund], when: "spec == 'lead'", then: deny}]`)
	if changes, _ := backtest(t, store, rules); fmt.Sprint(changes) != "[crm__refund ask>deny]" {
		t.Errorf("the policy test reports %v", changes)
	}
}

func TestRules_SpecStopsOneAgentForAllTenants(t *testing.T) {
	c := newCRM(t, true)
	paths := []string{"direct", "deferred", "lead", "coder"}
	for _, stopped := range paths {
		c.configure(fmt.Sprintf(`{tenants: {acme: {}}, rules: [{name: stop, tools: ["crm__*"], when: "spec == '%s'", then: deny}]}`, stopped))
		for _, path := range paths {
			version, input := c.script(path, "orders", acmeCall)
			c.run(version, input)
			c.wait(c.runtime.Start(t.Context(), callers["globex"].Scope, version, input))
			if calls, _ := c.take(); (len(calls) == 0) != (path == stopped) {
				t.Errorf("with %s stopped, %s made the calls %+v", stopped, path, calls)
			}
		}
		c.call(c.connect("ann", "direct"), "crm__orders", acmeCall)
		if calls, _ := c.take(); (len(calls) == 0) != (stopped == "direct") {
			t.Errorf("with %s stopped, the gateway made the calls %+v", stopped, calls)
		}
	}
}

func TestPolicy_GetsTheRootsSpec(t *testing.T) {
	c := newCRM(t, false)
	names := make(chan string, 10)
	c.options.Policy = observingPolicy(func(call approval.Call) { names <- call.Spec + " " + call.Name })
	c.node = startNode(t, c.options, c.specs)
	c.run(c.script("lead", "orders", acmeCall))
	if got := []string{<-names, <-names}; fmt.Sprint(got) != "[lead helper lead crm__orders]" {
		t.Errorf("the policy got %q", got)
	}
}

func TestPutTenant_NamesTheTenantsThatTheDefaultMisses(t *testing.T) {
	const deny = `rules: [{name: stop, when: "spec == 'direct'", then: deny}]`
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Tenants: map[string]psych.Tenant{"acme": {}}})
	put := func(tenant, policy, etag string) string {
		warnings := must(runtime.Admin().PutTenant(t.Context(), tenant, []byte(policy), etag))(t).Warnings
		_, names, _ := strings.Cut(strings.Join(warnings, "\n"), "their own policy: ")
		names, _, _ = strings.Cut(names, ";")
		return names
	}
	if got := put("globex", deny, "") + put("*", "{}", ""); got != "" {
		t.Errorf("got a warning about %s", got)
	}
	for _, test := range []struct{ policy, want string }{
		{deny, "acme"},
		{deny, "acme"},
		{`rules: [{name: small, tools: [pay], then: allow}]`, ""},
		{`specs: [direct]`, "acme, globex"},
		{`specs: [direct, lead]`, ""},
		{`{specs: [direct, lead], allow: {crm: [orders]}}`, "acme, globex"},
		{`{}`, ""},
	} {
		if got := put("*", test.policy, "*"); got != test.want {
			t.Errorf("%s: the warning names %q, want %q", test.policy, got, test.want)
		}
	}
	put("globex", `specs: [direct]`, "*")
	if got := put("*", `specs: [direct]`, "*"); got != "acme" {
		t.Errorf("the warning names %q, although globex has the same restriction", got)
	}
}
