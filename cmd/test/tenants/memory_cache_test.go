package tenants_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

// modelEntryBytes is the size of the entry that cachingModel caches for each Scope.
const modelEntryBytes = 100 << 10

// cachingModel uses the budget's cache as the model clients do.
func cachingModel(ctx context.Context, request model.Request) (model.Response, error) {
	cache := membudget.Cache[string, bool]{Budget: membudget.From(ctx).Budget()}
	cache.Put(membudget.Scope{Tenant: request.Tenant, Principal: request.Principal}, "", true, modelEntryBytes)
	return callThenRepeat(ctx, request)
}

// startCaching returns a runtime, and a function that completes a Run with one call. The tool's description has the
// given size.
func startCaching(t *testing.T, options psych.Options, descriptionBytes int) (*psych.Runtime, func(messages.Scope)) {
	tool := harness.Tool("echo", func(mcptest.Call) mcptest.Result { return mcptest.Text("hello") })
	tool.Description = strings.Repeat("x", descriptionBytes)
	server := harness.ServerSpec(mcptest.NewServer(t, mcptest.Modern(), mcptest.Tools(tool)))
	server.Preload = new(true)
	agent := harness.Agent(t, nil, server)
	options.Model, options.MCP = psych.UseModel(modelFunc(cachingModel)), &psych.MCP{}
	runtime := harness.Start(t, options)
	return runtime, func(scope messages.Scope) {
		t.Helper()
		run := memoryMust(runtime.Start(t.Context(), scope, agent, "crm__echo {}"))(t)
		if result := memoryWait(t, run, journal.StateCompleted); result.Text != "hello" {
			t.Fatalf("the Run responded %q", result.Text)
		}
	}
}

func TestCache_IsDroppedWhenAnotherProcessErases(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	runtime, complete := startCaching(t, psych.Options{Store: store}, 1000)
	complete(memoryGlobex)
	kept := runtime.Memory().Cached
	if complete(harness.Acme); kept < modelEntryBytes+2000 || runtime.Memory().Cached < kept+modelEntryBytes {
		t.Fatalf("the budget counts %d cached bytes for one Scope, and %d for two", kept, runtime.Memory().Cached)
	}
	check(t, harness.Start(t, psych.Options{Store: store}).Admin().Erase(t.Context(), harness.Acme))
	harness.Eventually(t, "only the other tenant's entries remain", func() bool { return runtime.Memory().Cached == kept })
}

func TestCache_LimitsTenantWithManyPrincipals(t *testing.T) {
	t.Parallel()
	const budget = 4 << 20
	runtime, complete := startCaching(t, psych.Options{MemoryBytes: budget}, 20<<10)
	for i := range 20 {
		complete(messages.Scope{Tenant: "acme", Principal: fmt.Sprint("user", i)})
	}
	if cached := runtime.Memory().Cached; cached > budget/4 || cached < budget/8 {
		t.Errorf("the tenant has cached %d bytes, want nearly its share of %d", cached, budget/4)
	}
}
