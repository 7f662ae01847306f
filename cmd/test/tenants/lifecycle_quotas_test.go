package tenants_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/quota"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

// quotaCase adds to a quota's data as a user would. The limit leaves room for two additions.
type quotaCase struct {
	limit int64
	add   func(s *stores, scope psych.Scope) error
}

// finish returns the error with which a Run was rejected, or with which it or one of its calls failed.
func finish(t testing.TB) func(*psych.Run, error) error {
	return func(run *psych.Run, err error) error {
		if err != nil {
			return err
		}
		got := harness.Follow(t, run)
		for _, call := range got.Finished {
			got.End.Error = cmp.Or(got.End.Error, call.Error)
		}
		if got.End.Error == nil {
			return nil
		}
		return failure.New(got.End.Error.Kind, got.End.Error.Message, nil)
	}
}

// runNewSpec runs a Spec with a name that no other has.
func (s *stores) runNewSpec(scope psych.Scope, input string, servers ...spec.Server) error {
	version := harness.Agent(s.t, func(d *spec.Spec) { d.Name = "agent-" + strings.ToLower(rand.Text()) }, servers...)
	return finish(s.t)(s.runtime.Start(s.t.Context(), scope, version, input))
}

func addRun(s *stores, scope psych.Scope) error { return s.runNewSpec(scope, "hello") }

func addFile(s *stores, scope psych.Scope) error {
	version := harness.Agent(s.t, func(d *spec.Spec) { d.Files = true })
	return finish(s.t)(s.runtime.Start(s.t.Context(), scope, version, "hello", attach("in.csv", "0123456789")))
}

func isGreeting(input string) bool { return strings.HasPrefix(input, "hello") }

func asAdmin(runtime *psych.Runtime, tenant string) admin.Client {
	return runtime.Admin().As(access.Caller{Scope: psych.Scope{Tenant: tenant, Principal: "boss"}, Roles: []access.Role{access.Admin}})
}

var quotaCases = map[*inventory.Quota]quotaCase{
	inventory.RunQuota:      {3, addRun},
	inventory.UsageQuota:    {3, addRun},
	inventory.DeliveryQuota: {3, addRun},
	inventory.DefinitionQuota: {30_000, func(s *stores, scope psych.Scope) error {
		tool := harness.Tool("find", nil)
		tool.Description = rand.Text() + strings.Repeat(".", 10_000)
		return s.runNewSpec(scope, "s__find", spec.Server{Name: "s", URL: mcptest.NewServer(s.t, mcptest.Tools(tool)).URL()})
	}},
	inventory.FileQuota: {25, addFile},
	inventory.PrincipalFileQuota: {25, func(s *stores, scope psych.Scope) error {
		scope.Principal = "ann"
		return addFile(s, scope)
	}},
	inventory.AuditQuota: {3, func(s *stores, scope psych.Scope) error {
		_, _, err := asAdmin(s.runtime, scope.Tenant).CreateToken(s.t.Context(), scope.Tenant, admin.Token{Name: scope.Principal, Principal: scope.Principal})
		return err
	}},
	inventory.NoteQuota: {3, func(s *stores, scope psych.Scope) error {
		return bridge.Engine(s.runtime).Features.Notes.PutNote(s.t.Context(), scope, inventory.MessageKey.Name("key"), []byte("1"), time.Hour)
	}},
	inventory.ScaledImageQuota: {3000, func(s *stores, scope psych.Scope) error {
		notes := bridge.Engine(s.runtime).Features.Notes
		return notes.PutNote(s.t.Context(), scope, inventory.ScaledImage.Name("copy"), make([]byte, 1000), time.Hour)
	}},
	inventory.MemoryQuota: {3 << 10, func(s *stores, scope psych.Scope) error {
		_, err := s.runtime.AgentMemory(scope, "support").Replace(s.t.Context(), "empty", nil, psych.MemoryOptions{})
		return err
	}},
	inventory.FeedbackQuota: {3, func(s *stores, scope psych.Scope) error {
		s.finishRun("rated", scope, finished)
		_, err := s.runtime.Runs().SetFeedback(s.t.Context(), "rated"+scope.Tenant+scope.Principal, scope, 1, "")
		return err
	}},
	inventory.ScheduleQuota: {3, addSchedule},
	inventory.PrincipalScheduleQuota: {3, func(s *stores, scope psych.Scope) error {
		scope.Principal = "ann"
		return addSchedule(s, scope)
	}},
	inventory.TokenQuota: {8, func(s *stores, scope psych.Scope) error {
		_, server := harness.Protected(s.t, mcptest.Authority{}, mcptest.Protection{})
		return s.runNewSpec(scope, "s__find", spec.Server{Name: "s", URL: server.URL(), OAuth: &spec.OAuth{}})
	}},
	inventory.DirectoryQuota: {300_000, func(s *stores, scope psych.Scope) error {
		scope.Principal = "ann" // one process is enough
		writeFile(s.t, filepath.Join(stdio.Directories(s.launchers, scope)[0].Path, rand.Text()), strings.Repeat(".", 100_000))
		return s.runNewSpec(scope, "s__id", spec.Server{Name: "s", Launcher: "local"})
	}},
}

func addSchedule(s *stores, scope psych.Scope) error {
	agent := harness.Agent(s.t, nil)
	s.runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
	_, err := s.runtime.Schedules(scope).Create(s.t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "sample-schedule", At: time.Now().Add(24 * time.Hour)})
	return err
}

// Counting in the background would let all of these requests pass.
func TestQuotas_LimitSchedulesImmediately(t *testing.T) {
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Quotas: map[string]journal.Quotas{"acme": limitOf(inventory.ScheduleQuota, 2)}})
	for i, principal := range []string{"ann", "bob", "cho"} {
		err := addSchedule(&stores{t: t, runtime: runtime}, psych.Scope{Tenant: "acme", Principal: principal})
		if i < 2 && err != nil || i == 2 && !isFull(err, inventory.ScheduleQuota) {
			t.Errorf("schedule %d: %v", i+1, err)
		}
	}
}

func limitOf(of *inventory.Quota, limit int64) (settings journal.Quotas) {
	*of.Field(&settings) = &limit
	return settings
}

func isFull(err error, of *inventory.Quota) bool {
	return failure.KindOf(err) == failure.KindBudgetExceeded && strings.Contains(err.Error(), "quotas."+of.Name)
}

// addAs adds to a quota as a new user of a tenant. It fails the test for any error but that of the full quota.
func (s *stores) addAs(tenant string, of *inventory.Quota) (full bool) {
	err := quotaCases[of].add(s, psych.Scope{Tenant: tenant, Principal: rand.Text()})
	if err != nil && !isFull(err, of) {
		s.t.Fatalf("%s of %s: %v", of.Name, tenant, err)
	}
	return err != nil
}

func TestQuotas_StopOnlyTheNoisyTenant(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		settings := map[string]journal.Quotas{}
		for _, one := range inventory.Quotas() {
			if quotaCases[one].add == nil {
				s.t.Fatalf("quota %s has no entry in quotaCases", one.Name)
			}
			settings["noisy-"+one.Name], settings["quiet-"+one.Name] = limitOf(one, quotaCases[one].limit), limitOf(one, quotaCases[one].limit)
		}
		local := stdiotest.Launcher(s.t, "")
		local.Home = s.t.TempDir()
		s.launchers = map[string]launcher.Config{"local": local}
		s.runtime = harness.Start(s.t, psych.Options{
			Store: s.journal, Model: psych.UseModel(harness.ToolCaller(func(input string) []string { return slices.DeleteFunc([]string{input}, isGreeting) })), MCP: &psych.MCP{TokenStore: s.tokens}, Launchers: s.launchers,
			Lease: 5 * time.Minute, Approvals: harness.NoApprovals, Quotas: settings,
			Tenants: map[string]psych.Tenant{"*": {
				Launchers: []string{"local"}, Webhooks: map[string]journal.Webhook{"hook": {URL: "https://127.0.0.1/hook", Credential: "hook"}}, // nothing serves, so nothing is sent
			}},
		})
		for _, one := range inventory.Quotas() {
			s.addAs("quiet-"+one.Name, one)
			for range 3 {
				s.addAs("noisy-"+one.Name, one)
			}
		}
		for _, one := range inventory.Quotas() {
			harness.Eventually(s.t, one.Name+" is full", func() bool {
				full := s.addAs("noisy-"+one.Name, one)
				if !full {
					time.Sleep(time.Second)
				}
				return full
			})
			if s.addAs("quiet-"+one.Name, one) {
				s.t.Errorf("%s: the quiet tenant was rejected", one.Name)
			}
		}
		check(s.t, s.runtime.SetQuotas(nil))
		for _, one := range inventory.Quotas() {
			if s.addAs("noisy-"+one.Name, one) {
				s.t.Errorf("%s: the tenant was rejected under the default limit", one.Name)
			}
		}
	})
}

// closeAll gives every tenant the limit 0 for some quotas.
func closeAll(t testing.TB, runtime *psych.Runtime, quotas ...*inventory.Quota) {
	var settings journal.Quotas
	for _, one := range quotas {
		*one.Field(&settings) = new(int64)
	}
	check(t, runtime.SetQuotas(map[string]journal.Quotas{"*": settings}))
}

func TestQuotas_FullTenantKeepsItsDataAndCanRevoke(t *testing.T) {
	t.Parallel()
	ctx, store := t.Context(), harness.NewStore(t)
	runtime := harness.Start(t, psych.Options{Store: store, Model: harness.ByInput(), MCP: &psych.MCP{}, Lease: 5 * time.Minute})
	boss, notes, agent := asAdmin(runtime, "acme"), bridge.Engine(runtime).Features.Notes, harness.Agent(t, nil)
	policy, err := runtime.Admin().PutTenant(ctx, "acme", []byte("{}"), "")
	check(t, err)
	token, _, err := boss.CreateToken(ctx, "acme", admin.Token{Name: "bob", Principal: "bob"})
	check(t, err)
	run, err := runtime.Start(ctx, lifecycleAnn, agent, "unknown", psych.Key("first"))
	check(t, err)
	harness.Follow(t, run)
	for _, row := range inventory.Rows {
		if row.Note != nil {
			check(t, notes.PutNote(ctx, lifecycleAnn, row.Note.Name("old"), []byte("1"), row.Note.Lifetime))
		}
	}
	closeAll(t, runtime, inventory.Quotas()...)

	for _, row := range inventory.Rows {
		if row.Note != nil {
			check(t, notes.PutNote(ctx, lifecycleAnn, row.Note.Name("old"), []byte("1"), row.Note.Lifetime))
			if err := notes.PutNote(ctx, lifecycleAnn, row.Note.Name("new"), []byte("1"), row.Note.Lifetime); errors.Is(err, quota.ErrFull) != (row.Limit.Quota != nil) {
				t.Errorf("a new one of %s: %v", row.Name, err)
			}
		}
	}
	if id, err := runtime.Admit(ctx, lifecycleAnn, agent, "unknown", psych.Key("first")); err != nil || id != run.ID() {
		t.Errorf("a repeated request got %q, %v", id, err)
	}
	if _, err := runtime.Send(ctx, lifecycleAnn, run.ID(), agent, "more"); !isFull(err, inventory.RunQuota) {
		t.Errorf("Send = %v", err)
	}
	if err := boss.Export(ctx, lifecycleAnn, io.Discard); !errors.Is(err, admin.ErrConflict) || !isFull(err, inventory.AuditQuota) {
		t.Errorf("the tenant's export = %v", err)
	}
	check(t, runtime.Admin().Export(ctx, lifecycleAnn, io.Discard))
	check(t, boss.RevokeToken(ctx, "acme", token.Name, token.ETag))
	_, err = boss.PutTenant(ctx, "acme", []byte(`{"specs":["other"]}`), policy.ETag)
	check(t, err)

	counted := func() int64 {
		records, err := store.(journal.Counter).CountStored(ctx, inventory.AuditQuota.Name, "acme", 100)
		check(t, err)
		notes, err := store.(journal.Counter).CountStored(ctx, inventory.NoteQuota.Name, "acme", 100)
		check(t, err)
		return records + notes
	}
	before := counted()
	if check(t, boss.DeleteRun(ctx, run.ID())); counted() != before {
		t.Error("the deletion of a Run counts against the audit log or the notes")
	}
	check(t, boss.Erase(ctx, lifecycleAnn))
	records, _, err := boss.Audit(ctx, "acme", admin.Page{})
	if err != nil || records[len(records)-1].Action != "tenant.put" || records[0].Action != "principal.erase" {
		t.Errorf("the audit log has %+v, %v", records, err)
	}
}

func TestQuotas_CallIsNotSentWithoutItsLabel(t *testing.T) {
	t.Parallel()
	server, rules := harness.NewLedger(t), harness.NoApprovals
	rules.Labels = map[string][]string{"private": {"s__read"}}
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), MCP: &psych.MCP{}, Approvals: rules, Lease: 5 * time.Minute})
	call := func(session string) error {
		version := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL()})
		return finish(t)(runtime.Start(t.Context(), lifecycleAnn, version, "", psych.ByClient("editor", psych.Client{Tool: "s__read", Arguments: "{}", Session: session})))
	}
	check(t, call("first"))
	closeAll(t, runtime, inventory.NoteQuota)
	if err := call("second"); !isFull(err, inventory.NoteQuota) || server.Ran()[0] != 1 {
		t.Errorf("the call of a session without the label got %v, and the server has run %d calls", err, server.Ran()[0])
	}
}

func TestQuotas_CountInTheBackground(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		var stored, counts atomic.Int64
		var down atomic.Bool
		meter := quota.New(map[*inventory.Quota]quota.Counter{inventory.RunQuota: func(_ context.Context, tenant string, limit int64) (int64, error) {
			if counts.Add(1); tenant != "noisy" {
				return 0, nil
			} else if down.Load() {
				return 0, errors.New("the store is down")
			}
			return min(stored.Load(), limit), nil
		}}, zap.NewNop())
		defer meter.Close()
		const limit, perSecond = 10_000, 100
		meter.Set(map[string]journal.Quotas{"*": limitOf(inventory.RunQuota, limit)})
		full := func() bool { return meter.Check(inventory.RunQuota, "noisy") != nil }
		for ; !full() && stored.Load() < 2*limit; time.Sleep(time.Second / perSecond) {
			stored.Add(1)
			check(t, meter.Check(inventory.RunQuota, fmt.Sprint("quiet", stored.Load()%2)))
		}
		if over := stored.Load() - limit; over < 0 || over > 2*perSecond || counts.Load() > 10 {
			t.Errorf("the tenant exceeded its limit by %d, and there were %d counts", over, counts.Load())
		}

		down.Store(true)
		if time.Sleep(time.Hour); !full() {
			t.Error("the quota was lifted by idleness or by failing counts")
		}
		down.Store(false)
		stored.Store(0)
		if time.Sleep(11 * time.Second); full() {
			t.Error("the quota is still full after a deletion")
		}
		stored.Store(limit) // by another process
		if time.Sleep(61 * time.Second); !full() {
			t.Error("the writes of another process went unnoticed")
		}
		stored.Store(0)
		time.Sleep(5 * time.Minute)
		before := counts.Load()
		if time.Sleep(time.Hour); counts.Load() != before {
			t.Error("idle tenants are still counted")
		}
	})
}

func TestQuotas_Configuration(t *testing.T) {
	c, err := config.Parse("runtime.yaml", []byte(`quotas: {"*": {runs: 5, directory_bytes: 1KiB}, acme: {runs: -1}}`))
	check(t, err)
	if runs, bytes := inventory.RunQuota.Setting(c.Quotas, "acme"), inventory.DirectoryQuota.Setting(c.Quotas, "acme"); *runs != -1 || *bytes != 1024 {
		t.Errorf("acme has the limits %d and %d", *runs, *bytes)
	}
	for _, one := range inventory.Quotas() {
		c, err := config.Parse("runtime.yaml", fmt.Appendf(nil, "quotas: {acme: {%s: 7}}", one.Name))
		if err != nil || *one.Setting(c.Quotas, "acme") != 7 {
			t.Errorf("%s cannot be set: %v", one.Name, err)
		}
		if _, err := config.Parse("runtime.yaml", fmt.Appendf(nil, "quotas: {acme: {%s: -2}}", one.Name)); err == nil || !strings.Contains(err.Error(), one.Name) {
			t.Errorf("%s: -2 gives %v", one.Name, err)
		}
	}
	withoutCounter := struct{ journal.Store }{harness.NewStore(t)}
	if _, err := psych.New(psych.Options{Store: withoutCounter, Quotas: c.Quotas}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("a quota that the store cannot enforce gives %v", err)
	}
}
