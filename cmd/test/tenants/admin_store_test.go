package tenants_test

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

var adminAnn = psych.Scope{Tenant: "acme", Principal: "ann"}

// watchedStore counts the resources that are loaded, and simulates outages.
type watchedStore struct {
	journal.Store
	journal.AdminStore
	down   atomic.Bool
	loaded atomic.Int64
}

func watch(store journal.Store) *watchedStore {
	return &watchedStore{Store: store, AdminStore: store.(journal.AdminStore)}
}

func (s *watchedStore) AdminRevision(ctx context.Context) (int64, error) {
	if s.down.Load() {
		return 0, errors.New("the store is down")
	}
	return s.AdminStore.AdminRevision(ctx)
}

func (s *watchedStore) ResourceChanges(ctx context.Context, after int64, limit int) ([]journal.Resource, error) {
	changes, err := s.AdminStore.ResourceChanges(ctx, after, limit)
	s.loaded.Add(int64(len(changes)))
	return changes, err
}

// seed writes resources into an empty store.
func (s *watchedStore) seed(t *testing.T, resources ...journal.Resource) {
	for i := range resources {
		resources[i].Revision = int64(i + 1)
	}
	for batch := range slices.Chunk(resources, 1000) {
		check(t, s.WriteResources(t.Context(), journal.AuditRecord{}, batch...))
	}
}

func storedTenant(name, policy string) journal.Resource {
	return journal.Resource{ResourceKey: journal.ResourceKey{Kind: registry.KindTenant, Tenant: name}, Data: []byte(policy)}
}

func storedToken(tenant, name string, expiry time.Time) (journal.Resource, string) {
	value, digest := registry.NewToken()
	data, _ := json.Marshal(registry.Token{SHA256: digest, ExpiresAt: expiry})
	return journal.Resource{ResourceKey: journal.ResourceKey{Kind: registry.KindToken, Tenant: tenant, Principal: name, Name: name}, Data: data}, value.Reveal()
}

func TestStoreOutage_FailsClosed(t *testing.T) {
	t.Parallel()
	store := watch(harness.NewStore(t))
	store.seed(t, storedTenant("globex", `{"specs":[]}`), storedTenant("newer", `{"future_limit":1}`))
	healthy := harness.Start(t, psych.Options{AdminStore: store.Store})
	cutOff := harness.Start(t, psych.Options{AdminStore: store, Model: psych.UseModel(harness.ScriptFollower{})})
	auth := cutOff.Authenticator(access.Known{"ann": {Scope: adminAnn}, "ops": {Scope: psych.Scope{Tenant: "ops"}, Roles: []access.Role{access.Operator}}})
	store.down.Store(true)
	if _, err := psych.New(psych.Options{AdminStore: store}); err == nil {
		t.Fatal("a runtime started without the stored policies")
	}
	harness.Eventually(t, "requests are rejected", func() bool {
		_, err := auth.Authenticate(t.Context(), "ann")
		return failure.KindOf(err) == failure.KindBusy
	})
	_, err := auth.Authenticate(t.Context(), "ops")
	check(t, err)
	if bridge.Engine(cutOff).PermitsSpec("globex", "agent") || bridge.Engine(cutOff).PermitsSpec("newer", "agent") {
		t.Error("a restricted or unreadable policy is open")
	}
	_, err = healthy.Admin().PutTenant(t.Context(), "acme", []byte("specs: []"), "")
	check(t, err)
	for _, want := range []failure.Kind{failure.KindBusy, failure.KindAccessDenied} {
		if _, err := cutOff.Admit(t.Context(), adminAnn, harness.Agent(t, nil), "hello"); failure.KindOf(err) != want {
			t.Errorf("Admit = %v, want %s", err, want)
		}
		store.down.Store(false)
	}
}

func TestCustomStore_ReportsMissingAdministration(t *testing.T) {
	t.Parallel()
	rt := harness.Start(t, psych.Options{Store: struct{ journal.Store }{harness.NewStore(t)}})
	_, readErr := rt.Admin().Tenant(t.Context(), "acme")
	_, writeErr := rt.Admin().PutTenant(t.Context(), "acme", []byte("{}"), "")
	if !errors.Is(readErr, errors.ErrUnsupported) || !errors.Is(writeErr, errors.ErrUnsupported) {
		t.Errorf("got %v and %v, want ErrUnsupported", readErr, writeErr)
	}
	_, err := rt.Admit(t.Context(), adminAnn, harness.Agent(t, nil), "hello")
	check(t, err)
}

func TestToken_IsRejectedAfterExpiryOrErasure(t *testing.T) {
	t.Parallel()
	store := watch(harness.NewStore(t))
	a, expired := storedToken("acme", "old", time.Now())
	b, erased := storedToken("acme", "ann", time.Time{})
	c, valid := storedToken("acme", "bob", time.Now().Add(time.Hour))
	store.seed(t, a, b, c)
	rt := harness.Start(t, psych.Options{Store: store.Store})
	check(t, rt.Admin().StartErasure(t.Context(), adminAnn))
	for i, token := range []string{expired, erased, valid} {
		if _, err := rt.Authenticator(nil).Authenticate(t.Context(), token); (err == nil) != (token == valid) {
			t.Errorf("token %d: %v", i, err)
		}
	}
}

func TestSecret_ResolvesOnlyWithItsEncryptionKeyAndScope(t *testing.T) {
	t.Parallel()
	store, server := harness.NewStore(t), mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
	start := func(keys ...secret.Text) *psych.Runtime {
		return harness.Start(t, psych.Options{AdminStore: store, MCP: &psych.MCP{}, SecretKeys: keys})
	}
	old, next := secret.NewText("the former key of this test"), secret.NewText("the current key of this test")
	if _, err := start().Admin().PutSecret(t.Context(), adminAnn, "key", secret.NewText("value"), ""); err == nil {
		t.Error("a secret was stored without a key")
	}
	_, err := start(old).Admin().PutSecret(t.Context(), adminAnn, "key", secret.NewText("value"), "")
	check(t, err)
	agent, rotated := harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Credential: "key"}), start(next, old)
	start(next).Tools(t.Context(), adminAnn, agent)
	rotated.Tools(t.Context(), psych.Scope{Tenant: "acme", Principal: "bob"}, agent)
	rotated.Tools(t.Context(), psych.Scope{Tenant: "globex", Principal: "ann"}, agent)
	if got := server.Tokens(); len(got) > 0 {
		t.Errorf("the server received %q", got)
	}
	if _, err := rotated.Tools(t.Context(), adminAnn, agent); !slices.Contains(server.Tokens(), "value") {
		t.Errorf("the former key did not decrypt the secret: %v", err)
	}
}
