package faults_test

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/actors/supervision"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/faults"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/model/scripted"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func TestCrashesKeepOutcomesAndTokens(t *testing.T) {
	bank := newBank(t, "acme", "globex")
	restarted := make(chan string, 10)
	options := bank.options()
	options.Faults = faults.New(t, faults.Replay(`
		panic-before tokenrefresh NeedToken #1
		panic-before connection CallTool #1`))
	options.OnSupervision = func(event psych.Supervision) { // must not block
		if event.Decision == supervision.Restarted {
			restarted <- event.Actor
		}
	}
	runtime, err := psych.New(options)
	if err != nil {
		t.Fatal(err)
	}
	defer runtime.Close(t.Context())

	expect(t, bank.pay(runtime, "acme"), journal.OutcomeError) // never sent
	expect(t, bank.pay(runtime, "globex"), journal.OutcomeOK)
	if missed := options.Faults.Missed(); len(missed) > 0 {
		t.Fatalf("%v is not among %v", missed, options.Faults.Happened())
	}
	expect(t, []string{<-restarted, <-restarted}, "tokenrefresh", "connection")
	expect(t, bank.pay(runtime, "acme"), journal.OutcomeOK)
	expect(t, bank.tokenOwners(), "globex", "acme")
}

func expect[T comparable](t *testing.T, got []T, want ...T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// bank is an MCP server behind OAuth. Each tenant is a client of its authorization server, under the tenant's name.
type bank struct {
	t      *testing.T
	issuer *mcptest.AuthorizationServer
	server *mcptest.Server

	mu     sync.Mutex
	owners []string
}

func newBank(t *testing.T, tenants ...string) *bank {
	var clients []mcptest.Client
	for _, tenant := range tenants {
		clients = append(clients, mcptest.Client{ID: tenant, Secret: "secret-of-" + tenant})
		t.Setenv(secret.EnvironmentName(psych.Scope{Tenant: tenant, Principal: "*"}, "bank"), "secret-of-"+tenant)
	}
	b := &bank{t: t, issuer: mcptest.NewAuthorizationServer(t, mcptest.Authority{Clients: clients})}
	b.server = mcptest.NewServer(t, mcptest.Protected(b.issuer, mcptest.Protection{}), mcptest.Tools(mcptest.Tool{Name: "pay", Call: b.receive}))
	return b
}

func (b *bank) receive(_ context.Context, call mcptest.Call) mcptest.Result {
	owner, _ := b.issuer.Owner(call.Token)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.owners = append(b.owners, owner.Client)
	return mcptest.Text("paid")
}

// tokenOwners returns the tenant whose token came with each payment.
func (b *bank) tokenOwners() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.owners)
}

// options returns the options of a runtime whose model makes one payment in each Run, without approval.
func (b *bank) options() psych.Options {
	payOnce := func(request model.Request, _ int) (scripted.Turn, error) {
		if request.Messages[len(request.Messages)-1].Role == model.RoleTool {
			return scripted.Turn{Text: "Done."}, nil
		}
		return scripted.Turn{ToolCalls: []scripted.Call{{Name: "bank__pay"}}}, nil
	}
	return psych.Options{
		Model:     psych.UseModel(scripted.Func(payOnce)),
		MCP:       &psych.MCP{Secrets: secret.NewEnvironment(secret.NewIdentities(secret.NewText("any long random text")))},
		Approvals: approval.Rules{Selectors: []string{}},
		Egress:    egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}},
	}
}

// pay executes one Run for the tenant, and returns every outcome that it has recorded.
func (b *bank) pay(runtime *psych.Runtime, tenant string) []journal.Outcome {
	b.t.Helper()
	return b.outcomes(b.start(runtime, tenant))
}

// payment is a Run, with the handle of its owner.
type payment struct {
	owner psych.User
	id    string
}

// start starts a Run in which the tenant makes one payment.
func (b *bank) start(runtime *psych.Runtime, tenant string) payment {
	b.t.Helper()
	login := &spec.OAuth{Issuer: b.issuer.Issuer(), PreregisteredClientID: tenant, ClientSecretCredential: "bank"}
	version, err := spec.New(spec.Spec{
		Name:       "billing",
		Model:      spec.Model{Model: "scripted"},
		MCPServers: []spec.Server{{Name: "bank", URL: b.server.URL(), OAuth: login}},
	})
	if err != nil {
		b.t.Fatal(err)
	}
	owner := runtime.As(psych.Scope{Tenant: tenant})
	id, err := owner.Admit(b.t.Context(), version, "Pay the invoice.")
	if err != nil {
		b.t.Fatal(err)
	}
	return payment{owner: owner, id: id}
}

// outcomes waits for a Run, and returns every outcome that it has recorded.
func (b *bank) outcomes(run payment) (outcomes []journal.Outcome) {
	b.t.Helper()
	for event, err := range run.owner.Events(b.t.Context(), run.id, 0) {
		if err != nil {
			b.t.Fatal(err)
		}
		if call, ok := event.Record.Entry.(journal.ToolCallFinished); ok {
			outcomes = append(outcomes, call.Outcome)
		}
	}
	if _, err := run.owner.Wait(b.t.Context(), run.id); err != nil {
		b.t.Fatalf("the Run failed: %v", err)
	}
	return outcomes
}
