//testenv:gate This package costs more to link than to run.

// Package nocel_test tests a program that does not link CEL. It must not import approval/cel, even indirectly.
package nocel_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestConditions_AreRejected(t *testing.T) {
	if gate.CompileCondition != nil {
		t.Fatal("the root package or the test harness links approval/cel")
	}
	rules := []approval.Rule{{Name: "large", When: "args.amount > 100", Then: journal.VerdictDeny}}
	tenants, runtime := map[string]psych.Tenant{"acme": {Rules: rules}}, harness.Start(t, psych.Options{Store: harness.NewStore(t)})
	errs := map[string]error{
		"SetTenants": runtime.SetTenants(tenants),
		"Reload":     runtime.Reload(nil, approval.Rules{Custom: rules}, harness.Loopback),
	}
	_, errs["Options.Approvals"] = psych.New(psych.Options{Approvals: approval.Rules{Custom: rules}})
	_, errs["Options.Tenants"] = psych.New(psych.Options{Tenants: tenants})
	_, errs["PutTenant"] = runtime.Admin().PutTenant(t.Context(), "acme", []byte(conditional), "")
	for name, err := range errs {
		if err == nil || !strings.Contains(err.Error(), `import _ "github.com/psych-systems/psych-go/approval/cel"`) {
			t.Errorf("%s = %v, want an error that names the missing import", name, err)
		}
	}
}

// conditional is a policy whose rule would let every call run, if it could be evaluated.
const conditional = `{"rules": [{"name": "never", "tools": ["other__tool"], "when": "false", "then": "deny"}]}`

// input makes the model call a server's tool and a host tool.
const input = "crm__read note"

type fixture struct {
	t       testing.TB
	store   journal.Store
	server  *harness.Ledger
	version spec.Version
	notes   atomic.Int32
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, store: harness.NewStore(t), server: harness.NewLedger(t)}
	f.version = harness.Agent(t, func(agent *spec.Spec) { agent.Tools = []string{"note"} }, harness.ServerSpec(f.server.Server))
	return f
}

func (f *fixture) start() *psych.Runtime {
	note := psych.NewTool("note", "Takes a note.", func(context.Context, psych.Scope, map[string]string) (int32, error) { return f.notes.Add(1), nil })
	return harness.Start(f.t, psych.Options{
		Store: f.store, MCP: &psych.MCP{}, Model: harness.ByInput(), Approvals: harness.NoApprovals, Tools: []psych.HostTool{note},
	})
}

func (f *fixture) calls() int32 { return f.notes.Load() + f.server.Ran()[0] }

// storePolicy stores a tenant's policy, as a process with CEL would.
func (f *fixture) storePolicy(tenant, policy string) {
	store := f.store.(journal.AdminStore)
	revision, err := store.AdminRevision(f.t.Context())
	check(f.t, err)
	check(f.t, store.WriteResources(f.t.Context(), journal.AuditRecord{At: time.Now(), Action: "tenant.put", Tenant: tenant}, journal.Resource{
		ResourceKey: journal.ResourceKey{Kind: registry.KindTenant, Tenant: tenant}, Revision: revision + 1, At: time.Now(), Data: []byte(policy),
	}))
}

// resume stores a Run of acme, as another process would, and executes it.
func (f *fixture) resume(runtime *psych.Runtime, id, requires string) (harness.Transcript, error) {
	check(f.t, f.store.Append(f.t.Context(), id, 0, []journal.Record{{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{
		Spec: "agent", Version: f.version.Hash(), Definition: f.version.Canonical(), Scope: harness.Acme, Input: input, Requires: requires,
	}}}))
	run, err := runtime.Resume(f.t.Context(), id)
	if err != nil {
		return harness.Transcript{}, err
	}
	return harness.Follow(f.t, run), nil
}

func TestStoredConditions_StopEveryCall(t *testing.T) {
	for _, tenant := range []string{"acme", "*"} {
		harness.Virtual(t, func(t testing.TB) {
			f := newFixture(t)
			f.storePolicy("globex", `{"rules": [{"name": "plain", "tools": ["crm__drop"], "then": "deny"}]}`)
			running := f.start()
			f.storePolicy(tenant, conditional)
			time.Sleep(2 * time.Second) // until a running process has loaded the change
			for name, runtime := range map[string]*psych.Runtime{"running": running, "new": f.start()} {
				before := f.calls()
				_, modelErr := runtime.Start(t.Context(), harness.Acme, f.version, input)
				_, clientErr := runtime.Start(t.Context(), harness.Acme, f.version, "call", psych.ByClient("gateway", psych.Client{Tool: "note", Arguments: "{}"}))
				for _, err := range []error{modelErr, clientErr} {
					if err == nil || !strings.Contains(err.Error(), "cannot read") {
						t.Errorf("%s process, policy of %s: Start = %v", name, tenant, err)
					}
				}
				// A Run from before the policy does not require conditions itself.
				got, err := f.resume(runtime, name, "")
				if len(got.Started) > 0 || f.calls() != before {
					t.Errorf("%s process, policy of %s: made %d calls: %+v, %v", name, tenant, f.calls()-before, got, err)
				}

				run, err := runtime.Start(t.Context(), psych.Scope{Tenant: "globex", Principal: "ann"}, f.version, input)
				check(t, err)
				if got := harness.Follow(t, run); f.calls() != before+2 {
					t.Errorf("%s process: the tenant without conditions got %+v", name, got)
				}
			}
		})
	}
}

func TestRunUnderConditions_MakesNoCall(t *testing.T) {
	f := newFixture(t)
	runtime := f.start()
	got, err := f.resume(runtime, "conditions", "conditions")
	check(t, err)
	if len(got.Finished) != 2 || f.calls() != 0 {
		t.Errorf("made %d calls: %+v", f.calls(), got)
	}
	for _, call := range got.Finished {
		if call.Verdict != journal.VerdictDeny || !strings.Contains(call.Error.Message, gate.ErrNoConditions.Error()) {
			t.Errorf("%s finished with %+v", call.Name, call)
		}
	}
	if got, err := f.resume(runtime, "rules", "rules"); err != nil || f.calls() != 2 {
		t.Errorf("a Run under rules without conditions got %+v, %v", got, err)
	}
}
