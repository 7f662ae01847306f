package tenants_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

// keys resolves a distinct signing secret for each scope and name.
type keys struct{}

func key(scope, name string) string {
	return "whsec_" + base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%16s%16s", scope, name))
}

func (keys) Resolve(_ context.Context, scope messages.Scope, name string) (secret.Credential, error) {
	return secret.Credential{Value: secret.NewText(key(scope.String(), name)), Identity: name}, nil
}

// receiver verifies each request with both secrets of a rotation.
type receiver struct {
	url      string
	mu       sync.Mutex
	requests int
	events   map[string]journal.WebhookEvent
}

func newReceiver(t *testing.T, handle func(n int, w http.ResponseWriter, r *http.Request)) *receiver {
	rc := &receiver{events: map[string]journal.WebhookEvent{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		var event journal.WebhookEvent
		if json.Unmarshal(body, &event) != nil || strings.Contains(string(body), "confidential") {
			t.Errorf("unexpected body %s", body)
		}
		for _, name := range []string{"new", "old"} {
			if err := budgetMust(standardwebhooks.NewWebhook(key(event.Data.Scope.Tenant, name))).Verify(body, r.Header); err != nil {
				t.Errorf("secret %s: %v", name, err)
			}
		}
		rc.mu.Lock()
		rc.events[r.Header.Get("Webhook-Id")] = event
		rc.requests++
		n := rc.requests
		rc.mu.Unlock()
		if handle != nil {
			handle(n, w, r)
		}
	}))
	t.Cleanup(server.Close)
	rc.url = server.URL + "/hook?token=confidential"
	return rc
}

func (rc *receiver) webhook(events ...string) journal.Webhook {
	return journal.Webhook{URL: rc.url, Credential: "new", FormerCredentials: []string{"old"}, Events: events}
}

func (rc *receiver) count() int {
	rc.mu.Lock()
	defer rc.mu.Unlock()
	return rc.requests
}

// expect checks the types of the distinct events, in alphabetical order, and returns the events.
func (rc *receiver) expect(t *testing.T, types ...string) []journal.WebhookEvent {
	t.Helper()
	harness.Eventually(t, "the events arrive", func() bool { return rc.count() >= len(types) })
	rc.mu.Lock()
	defer rc.mu.Unlock()
	events := slices.SortedFunc(maps.Values(rc.events), func(a, b journal.WebhookEvent) int { return strings.Compare(a.Type, b.Type) })
	if !slices.EqualFunc(events, types, func(event journal.WebhookEvent, name string) bool { return event.Type == name }) {
		t.Fatalf("got %+v, want %v", events, types)
	}
	return events
}

func notifying(webhooks ...journal.Webhook) psych.Tenant {
	tenant := psych.Tenant{Webhooks: map[string]journal.Webhook{}}
	for i, webhook := range webhooks {
		tenant.Webhooks[fmt.Sprint("w", i)] = webhook
	}
	return tenant
}

func withWebhooks(store journal.Store, webhooks ...journal.Webhook) psych.Options {
	return psych.Options{Store: store, MCP: &psych.MCP{Secrets: keys{}}, Tenants: map[string]psych.Tenant{"acme": notifying(webhooks...)}}
}

func serve(t *testing.T, runtime *psych.Runtime) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { runtime.Serve(ctx) })
	stop = func() { cancel(); serving.Wait() }
	t.Cleanup(stop)
	return stop
}

func budgetPending(t *testing.T, store journal.Store, scope messages.Scope) []journal.Delivery {
	return budgetMust(store.(journal.Outbox).Deliveries(t.Context(), scope, "", 100))
}

func awaitDelivery(t *testing.T, store journal.Store) {
	harness.Eventually(t, "the outbox is empty", func() bool { return len(budgetPending(t, store, acme)) == 0 })
}

// testSharedDelivery has two runtimes deliver the events of a third, which has exited.
func testSharedDelivery(t *testing.T, open opener) {
	rc, store := newReceiver(t, nil), open()
	writer := newRuntime(t, respond, withWebhooks(store, rc.webhook()))
	for range 8 {
		budgetWait(t, start(t, writer, acme, plain), "")
	}
	budgetWait(t, start(t, writer, budgetGlobex, plain), "")
	check(t, writer.Close(t.Context()))
	for _, runtime := range []*psych.Runtime{
		newRuntime(t, respond, withWebhooks(open(), rc.webhook())), newRuntime(t, respond, withWebhooks(open(), rc.webhook())),
	} {
		serve(t, runtime)
	}
	awaitDelivery(t, store)
	rc.expect(t, slices.Repeat([]string{"run.completed"}, 8)...)
	if left := budgetPending(t, store, budgetGlobex); rc.count() != 8 || len(left) > 0 {
		t.Errorf("got %d requests, and %v for a tenant without webhooks", rc.count(), left)
	}
}

func TestWebhooks_ReportSuspensionAndEveryFinalState(t *testing.T) {
	t.Parallel()
	all, failures, calls, store := newReceiver(t, nil), newReceiver(t, nil), newReceiver(t, nil), harness.NewStore(t)
	gateway := calls.webhook("run.completed")
	gateway.GatewayCalls = true
	options := withWebhooks(store, all.webhook(), failures.webhook("run.failed"), gateway)
	options.ConsoleURL = "https://agents.example.com/console/"
	runtime := newRuntime(t, respond, options)
	serve(t, runtime)

	run := start(t, runtime, acme, plain+"tools: [pay]")
	result, got := budgetWait(t, run, ""), all.expect(t, "run.suspended")[0].Data
	if got.RunID != run.ID() || got.Seq != result.Seq || got.Spec != "a" || len(got.Waits) != 1 || got.Waits[0].CallID != "c" ||
		got.Waits[0].Kind != "approval" {
		t.Fatalf("suspension: %+v", got)
	}
	if page := options.ConsoleURL + "#/waiting/" + run.ID(); got.ConsoleURL != page || got.Waits[0].ConsoleURL != page+"?call=c" {
		t.Errorf("the links are %q and %q", got.ConsoleURL, got.Waits[0].ConsoleURL)
	}
	check(t, psych.NewRuns(store).Cancel(t.Context(), run.ID(), "ann")) // without a policy, like the CLI
	budgetWait(t, start(t, runtime, acme, plain+"limits: {max_tokens: 1}"), exceeded)
	budgetWait(t, start(t, runtime, acme, plain+"tools: [look]", psych.ByClient("ide", psych.Client{Tool: "look", Arguments: "{}"})), "")
	options.Patience = time.Millisecond
	start(t, newRuntime(t, respond, options), acme, plain+"tools: [pay]")

	all.expect(t, "run.abandoned", "run.aborted", "run.failed", "run.suspended", "run.suspended")
	awaitDelivery(t, store)
	if failed, call := failures.expect(t, "run.failed")[0].Data, calls.expect(t, "run.completed")[0].Data; failed.ErrorKind != exceeded || !call.Gateway {
		t.Errorf("got %+v and %+v", failed, call)
	}
}

func TestWebhooks_KeepTheirIDAcrossRetriesAndRestarts(t *testing.T) {
	t.Parallel()
	store, rc := harness.NewStore(t), newReceiver(t, func(n int, w http.ResponseWriter, r *http.Request) {
		switch n {
		case 1:
			w.WriteHeader(http.StatusInternalServerError)
		case 2:
			<-r.Context().Done()
		}
	})
	first := newRuntime(t, respond, withWebhooks(store, rc.webhook()))
	stop := serve(t, first)
	budgetWait(t, start(t, first, acme, plain), "")
	harness.Eventually(t, "the retry arrives", func() bool { return rc.count() >= 2 })
	stop()
	serve(t, newRuntime(t, respond, withWebhooks(store, rc.webhook())))
	awaitDelivery(t, store)
	if rc.expect(t, "run.completed"); rc.count() < 3 {
		t.Error("the interrupted attempt was not repeated")
	}
}

func TestWebhooks_ObeyTheTenantsPolicy(t *testing.T) {
	t.Parallel()
	store, rc := harness.NewStore(t), newReceiver(t, nil)
	core, logs := observer.New(zap.WarnLevel)
	options, denied := withWebhooks(store), notifying(rc.webhook())
	denied.DenyHosts = []string{"127.0.0.1"}
	options.Tenants, options.Logger = map[string]psych.Tenant{"acme": denied, "*": notifying(rc.webhook())}, zap.New(core)
	runtime := newRuntime(t, respond, options)
	serve(t, runtime)
	budgetWait(t, start(t, runtime, acme, plain), "")
	budgetWait(t, start(t, runtime, budgetGlobex, plain+fmt.Sprintf("mcp_servers: [{name: s, url: %q, credential: old}]", harness.NewLedger(t).URL())), failure.KindAccessDenied)
	harness.Eventually(t, "the delivery fails", func() bool { return logs.FilterMessage("webhook delivery failed").Len() > 0 })
	rc.expect(t, "run.failed")
	for _, entry := range logs.All() {
		if text := fmt.Sprint(entry.ContextMap()); strings.Contains(text, "confidential") || strings.Contains(text, "whsec_") {
			t.Errorf("the log contains a secret: %s", text)
		}
	}
}
