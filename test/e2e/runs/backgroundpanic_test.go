package runs_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/spec"
	"github.com/psych-systems/psych-go/tokenstore"
	tokenmemory "github.com/psych-systems/psych-go/tokenstore/memory"
)

// panickingStore is a custom store and secret resolver. Each method that is named in armed panics once.
type panickingStore struct {
	*sqlite.Store
	armed sync.Map
}

func (s *panickingStore) enter(method string) {
	if _, isArmed := s.armed.LoadAndDelete(method); isArmed {
		panic("planted")
	}
}

func (s *panickingStore) Resolve(ctx context.Context, scope psych.Scope, name string) (secret.Credential, error) {
	s.enter("Resolve")
	return harness.Secrets{"acme": {"key": "whsec_" + strings.Repeat("A", 32)}}.Resolve(ctx, scope, name)
}

func (s *panickingStore) Renew(ctx context.Context, owner string, lease time.Duration) ([]string, error) {
	s.enter("Renew")
	return s.Store.Renew(ctx, owner, lease)
}

func (s *panickingStore) AdminHead(ctx context.Context, write string) (int64, string, bool, error) {
	s.enter("AdminHead")
	return s.Store.AdminHead(ctx, write)
}

func (s *panickingStore) DueTenants(ctx context.Context, now time.Time) ([]string, error) {
	s.enter("DueTenants")
	return s.Store.DueTenants(ctx, now)
}

func (s *panickingStore) DueSchedules(ctx context.Context, tenant string, now time.Time, limit int) ([]string, error) {
	s.enter("DueSchedules")
	return s.Store.DueSchedules(ctx, tenant, now, limit)
}

func (s *panickingStore) DueWebhooks(ctx context.Context, now time.Time) (map[journal.WebhookQueue]time.Time, error) {
	s.enter("DueWebhooks")
	return s.Store.DueWebhooks(ctx, now)
}

func (s *panickingStore) ClaimDelivery(ctx context.Context, queue journal.WebhookQueue, now, until time.Time) (journal.Delivery, bool, error) {
	s.enter("ClaimDelivery")
	return s.Store.ClaimDelivery(ctx, queue, now, until)
}

func (s *panickingStore) CountStored(ctx context.Context, quota, tenant string, limit int64) (int64, error) {
	s.enter("CountStored")
	return s.Store.CountStored(ctx, quota, tenant, limit)
}

func (s *panickingStore) DeleteRuns(ctx context.Context, deletion journal.Deletion) (int, error) {
	s.enter("DeleteRuns")
	return s.Store.DeleteRuns(ctx, deletion)
}

func (s *panickingStore) ServerID(context.Context) (int64, error) {
	s.enter("ServerID")
	return 1, nil
}

func (s *panickingStore) Notify(context.Context, string) error {
	s.enter("Notify")
	return nil
}

func (s *panickingStore) Listen(ctx context.Context, _ func(string)) error {
	s.enter("Listen")
	<-ctx.Done()
	return nil
}

func TestBackgroundWork_ContinuesAfterAPanic(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		var delivered atomic.Int64
		receiver := nettest.NewServer(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { delivered.Add(1) }))
		defer receiver.Close()
		core, logs := observer.New(zap.ErrorLevel)
		store := &panickingStore{Store: harness.NewStore(t).(*sqlite.Store)}
		store.armed.Store("Listen", true)
		runtime := harness.Start(t, psych.Options{
			Model:   psych.UseModel(harness.Play(harness.Say("done"))),
			MCP:     &psych.MCP{Secrets: store},
			Store:   store,
			Logger:  zap.New(core),
			Quotas:  map[string]journal.Quotas{"acme": {Runs: new(int64(10))}},
			Tenants: map[string]psych.Tenant{"acme": {Webhooks: map[string]journal.Webhook{"hook": {URL: receiver.URL, Credential: "key"}}}},
		})
		agent := harness.Agent(t, nil)
		runtime.AddScheduleSource(psych.ScheduleSource{Specs: func() map[string]spec.Version { return map[string]spec.Version{"agent": agent} }})
		ann := psych.Scope{Tenant: "acme", Principal: "ann"}
		_, err := runtime.Schedules(ann).Create(t.Context(), journal.ScheduleSettings{Spec: "agent", Input: "go", At: time.Now().Add(5 * time.Second)})
		testfail.On(t, err)
		methods := []string{"Renew", "AdminHead", "ServerID", "Notify", "DueTenants", "DueSchedules", "CountStored", "DueWebhooks", "ClaimDelivery", "Resolve"}
		for _, method := range methods {
			store.armed.Store(method, true)
		}
		_, err = runtime.As(ann).Admit(t.Context(), agent, "go")
		testfail.On(t, err)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go runtime.Serve(ctx)
		time.Sleep(time.Minute)
		if delivered.Load() != 2 {
			t.Errorf("the admitted and the scheduled Run caused %d webhook events", delivered.Load())
		}

		store.armed.Store("DeleteRuns", true)
		testfail.On(t, runtime.Admin().StartErasure(ctx, ann))
		time.Sleep(time.Minute)
		if left, err := store.Runs(ctx, journal.Query{}); err != nil || len(left) > 0 {
			t.Errorf("the erasure left %v, %v", left, err)
		}

		entries := fmt.Sprint(logs.FilterMessageSnippet("panicked").All())
		for _, method := range append(methods, "Listen", "DeleteRuns") {
			if !strings.Contains(entries, "(*panickingStore)."+method) {
				t.Errorf("the log has no panic of %s", method)
			}
		}
		if strings.Contains(entries, "planted") {
			t.Error("the log has the value of a panic")
		}
	})
}

// panickingTokens panics the first time that it stores a client's registration.
type panickingTokens struct {
	tokenstore.Store
	hasPanicked atomic.Bool
}

func (s *panickingTokens) Swap(ctx context.Context, key tokenstore.Key, have uint64, value []byte, guards ...tokenstore.Guard) (uint64, error) {
	if strings.HasPrefix(key.Name, "client") && !s.hasPanicked.Swap(true) {
		panic("planted")
	}
	return s.Store.Swap(ctx, key, have, value, guards...)
}

func TestRegistration_IsRepeatedAfterAPanicOfTheTokenStore(t *testing.T) {
	t.Parallel()
	_, server := harness.Protected(t, mcptest.Authority{}, mcptest.Protection{})
	tokens := &panickingTokens{Store: tokenmemory.New()}
	runtime := harness.Start(t, psych.Options{MCP: &psych.MCP{TokenStore: tokens, Redirect: &harness.Consent{}}})
	harness.Eventually(t, "the user is logged in", func() bool {
		_, err := harness.Probe(t, runtime, server, harness.UserGrant)
		return err == nil
	})
	if !tokens.hasPanicked.Load() {
		t.Error("no client was registered")
	}
}
