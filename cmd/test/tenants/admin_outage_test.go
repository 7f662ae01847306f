package tenants_test

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
)

func TestStoreOutage_AdmitsRequestsIfNothingIsStored(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := watch(harness.NewStore(t))
		rt := harness.Start(t, psych.Options{Store: store})
		store.down.Store(true)
		time.Sleep(2100 * time.Millisecond) // longer than the replica stays fresh
		_, err := rt.Authenticator(access.Known{"ann": {Scope: adminAnn}}).Authenticate(t.Context(), "ann")
		check(t, err)
		_, err = rt.Admit(t.Context(), adminAnn, harness.Agent(t, nil), "hello")
		check(t, err)
	})
}

func TestStoreOutage_DurableRunWaitsForStoredSecret(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store, server := watch(harness.NewStore(t)), mcptest.NewServer(t, mcptest.Tools(harness.WhoAmI()))
		rt := harness.Start(t, psych.Options{Store: store, Model: harness.ByInput(), MCP: &psych.MCP{}, SecretKeys: secretKeys})
		store.down.Store(true)
		healthy := harness.Start(t, psych.Options{AdminStore: store.Store, SecretKeys: secretKeys})
		run, err := rt.Start(t.Context(), adminAnn, harness.Agent(t, nil, spec.Server{Name: "crm", URL: server.URL(), Credential: "key"}), "crm__whoami")
		check(t, err)
		harness.Eventually(t, "the Run waits", func() bool {
			records, _ := store.Read(t.Context(), run.ID(), 0)
			return slices.ContainsFunc(records, func(r journal.Record) bool { return r.Entry.Type() == journal.TypeRetryScheduled })
		})
		_, err = healthy.Admin().PutSecret(t.Context(), adminAnn, "key", secret.NewText("value"), "")
		check(t, err)
		store.down.Store(false)
		if _, err := run.Wait(harness.Timeout(t, time.Minute)); err != nil || !slices.Contains(server.Tokens(), "value") {
			t.Errorf("Wait = %v; the server received %q", err, server.Tokens())
		}
	})
}

func TestStoreOutage_OnlyDiagnosticsStartWithoutStore(t *testing.T) {
	t.Parallel()
	p := newPlatform(t, "sqlite:psych.db")
	p.write("psych.db", "This file is not a database.")
	d, err := deployment.Load(filepath.Join(p.dir, "runtime.yaml"))
	check(t, err)
	core, logs := observer.New(zap.WarnLevel)
	rt, err := d.Start(t.Context(), deployment.StartOptions{Records: memory.New(0), Logger: zap.New(core)})
	check(t, err)
	rt.Shutdown()
	if logs.FilterMessageSnippet("stored policies").Len() != 1 {
		t.Errorf("logged %v, want a warning about stored policies", logs.All())
	}
	if rt, err := d.Start(t.Context(), deployment.StartOptions{Records: memory.New(0), Logger: zap.NewNop(), Model: harness.ByInput()}); err == nil {
		rt.Shutdown()
		t.Error("a runtime that executes Runs started without the stored policies")
	}
}
