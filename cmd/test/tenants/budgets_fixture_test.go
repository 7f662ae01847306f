package tenants_test

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/journalfile"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

var acme, budgetGlobex = messages.Scope{Tenant: "acme", Principal: "ann"}, messages.Scope{Tenant: "globex", Principal: "gil"}

const plain = "model: {model: m}\n"

func budgetMust[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// opener opens another connection to one database.
type opener func() journal.Store

func TestStores_SupportBudgetsAndWebhooks(t *testing.T) {
	t.Parallel()
	suite := func(t *testing.T, database func() string, open func(string) journal.Store) {
		for name, test := range map[string]func(*testing.T, opener){
			"ScheduleKey": testScheduleKey,
			"Totals":      testTotals, "Reservations": testReservations, "Overshoot": testOvershoot,
			"UserBudget": testUserBudget, "CountCall": testCountCall,
			"Outbox": testOutbox, "SharedDelivery": testSharedDelivery,
		} {
			t.Run(name, func(t *testing.T) {
				address := database()
				test(t, func() journal.Store {
					store := open(address)
					t.Cleanup(func() { store.Close() })
					return store
				})
			})
		}
	}
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		suite(t, func() string { return journalfile.New(t) },
			func(path string) journal.Store { return budgetMust(sqlite.Open(t.Context(), path)) })
	})
	t.Run("postgres", func(t *testing.T) {
		t.Parallel()
		server := postgrestest.Start(t)
		suite(t, server.Database, func(url string) journal.Store { return budgetMust(postgres.Open(t.Context(), url)) })
		openerOf := func(t *testing.T, url string) opener {
			return func() journal.Store {
				store := budgetMust(postgres.Open(t.Context(), url))
				t.Cleanup(func() { store.Close() })
				return store
			}
		}
		t.Run("Groups", func(t *testing.T) { testGroups(t, openerOf(t, server.Database())) })
		t.Run("UserGroups", func(t *testing.T) { testUserGroups(t, openerOf(t, server.Database())) })
		t.Run("OneRoundTrip", func(t *testing.T) { testOneRoundTrip(t, server.Database()) })
		t.Run("PgBouncer", func(t *testing.T) {
			pooled := server.PgBouncer()
			testGroups(t, openerOf(t, pooled(server.Database())))
			testOvershoot(t, openerOf(t, pooled(server.Database())))
		})
	})
}

type port func(context.Context, model.Request, func(string)) (model.Response, error)

func (p port) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	return p(ctx, request, onText)
}

func tokens(input, output int64) model.Usage { return model.Usage{Input: &input, Output: &output} }

// respond uses 1,000 tokens. It calls the Spec's first tool, if any.
func respond(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	response := model.Response{Text: "done", Usage: tokens(900, 100)}
	if len(request.Tools) > 0 {
		response.ToolCalls = []model.ToolCall{{ID: "c", Name: request.Tools[0].Name, Arguments: "{}"}}
	}
	return response, nil
}

// newRuntime returns a runtime that prices the model "m" at 0.1 per 1,000 tokens. The tool "pay" needs
// approval, and the tool "look" does not.
func newRuntime(t *testing.T, p port, options psych.Options) *psych.Runtime {
	tool := func(ctx context.Context, _ messages.Scope, _ struct{}) (string, error) {
		_, id := psych.CallIDs(ctx)
		return id, nil
	}
	options.Tools = []psych.HostTool{psych.NewTool("look", "Looks.", tool).ReadOnly(), psych.NewTool("pay", "Pays.", tool)}
	options.Model, options.Lease = psych.UseModel(p), 2*time.Minute
	options.Prices = map[string]model.Prices{"default": {"m": {Input: 100, Output: 100}, "cheap*": {Input: 1, Output: 1}}}
	options.Egress = egress.Policy{AllowHTTP: true, AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
	runtime := budgetMust(psych.New(options))
	t.Cleanup(func() { runtime.Close(context.Background()) })
	return runtime
}

func agent(fields string) spec.Version {
	return budgetMust(spec.Parse("spec.yaml", []byte("name: a\n"+fields)))
}

func start(t *testing.T, runtime *psych.Runtime, scope messages.Scope, fields string, options ...psych.StartOption) *psych.Run {
	return budgetMust(runtime.Start(t.Context(), scope, agent(fields), "confidential", options...))
}

// budgetWait returns a Run's result and requires an error of the given kind. An empty kind requires success.
func budgetWait(t *testing.T, run *psych.Run, kind failure.Kind) psych.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	result, err := run.Wait(ctx)
	if failure.KindOf(err) != kind {
		t.Fatalf("run ended with %v, want kind %q", err, kind)
	}
	return result
}

func total(t *testing.T, store journal.Store, tenant string) journal.UsageTotal {
	return budgetMust(psych.NewRuns(store).Usage(t.Context(), journal.UsageQuery{Tenant: tenant}))[0]
}

func monthly(allowance model.Allowance) map[string]psych.Tenant {
	return map[string]psych.Tenant{"*": {Budget: model.Budget{Monthly: allowance}}}
}
