package webhook

import (
	"context"
	"database/sql"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/storage/connshare"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/secret"
)

type transport func(*http.Request) (*http.Response, error)

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) { return t(r) }

type fixedSecret string

func (s fixedSecret) Resolve(context.Context, messages.Scope, string) (secret.Credential, error) {
	return secret.Credential{Value: secret.NewText(string(s))}, nil
}

func newDispatcher(respond transport) *Dispatcher {
	return &Dispatcher{
		Webhooks: func(string) map[string]journal.Webhook {
			return map[string]journal.Webhook{"fast": {URL: "https://fast.test"}, "slow": {URL: "https://slow.test"}}
		},
		Client:  func(string) *http.Client { return &http.Client{Transport: respond} },
		Secrets: fixedSecret("whsec_" + strings.Repeat("A", 32)), Logger: zap.NewNop(),
	}
}

func TestAttempt_LimitsRetries(t *testing.T) {
	for _, test := range []struct {
		status, requests int
		retryAfter       string
		hours            float64
	}{{204, 1, "", 0}, {410, 1, "", 0}, {500, 13, "", 75.7}, {307, 13, "", 75.7}, {429, 13, "3600", 81}, {503, 7, "9999999", 168}} {
		testenv.Bubble(t, func(t *testing.T) {
			requests, started := 0, time.Now()
			d := newDispatcher(func(*http.Request) (*http.Response, error) {
				requests++
				return &http.Response{StatusCode: test.status, Body: http.NoBody, Header: http.Header{"Retry-After": {test.retryAfter}, "Location": {"/new"}}}, nil
			})
			event := journal.WebhookEvent{Type: "run.completed", Timestamp: started}
			delivery := journal.Delivery{WebhookQueue: journal.WebhookQueue{Webhook: "fast"}, Event: event}
			for delay, again := d.attempt(t.Context(), &delivery); again; delay, again = d.attempt(t.Context(), &delivery) {
				time.Sleep(delay)
			}
			if hours := time.Since(started).Hours(); requests != test.requests || hours < test.hours || hours > 1.11*test.hours {
				t.Errorf("%+v: got %d requests in %.1f hours", test, requests, hours)
			}
		})
	}
}

func TestSigners_RejectsInvalidSecretsWithoutQuotingThem(t *testing.T) {
	for _, value := range []string{"whsec_AAAA", strings.Repeat("AAAA!", 8), strings.Repeat("AAAA", 22)} {
		if _, err := Signers(t.Context(), fixedSecret(value), "acme", journal.Webhook{}); err == nil || strings.Contains(err.Error(), "AAAA") {
			t.Errorf("%s: got %v", value, err)
		}
	}
}

func TestDispatcher_DropsOnlyADamagedEvent(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "psych.db")
		store, err := sqlite.OpenEncrypted(t.Context(), path, secret.NewText("a content key of some length"))
		testfail.On(t, err)
		defer store.Close()
		scope := messages.Scope{Tenant: "acme"}
		finish := func(id string) {
			testfail.On(t, store.Append(t.Context(), id, 0, []journal.Record{
				{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{Scope: scope}},
				{RunID: id, Seq: 2, At: time.Now(), Entry: journal.RunFinished{State: journal.StateCompleted, Webhooks: "fast"}},
			}))
		}
		finish("damaged")
		db, err := sql.Open("sqlite", path+"?_pragma=busy_timeout(10000)")
		testfail.On(t, err)
		defer db.Close()
		_, err = db.ExecContext(t.Context(), `UPDATE webhook_outbox SET event = substr(event, 1, 60)`)
		testfail.On(t, err)
		time.Sleep(time.Second)
		finish("intact")

		var delivered atomic.Int32
		d := newDispatcher(func(*http.Request) (*http.Response, error) {
			delivered.Add(1)
			return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
		})
		core, logs := observer.New(zap.ErrorLevel)
		d.Logger = zap.New(core)
		d.Outbox = store
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		d.Run(ctx)

		left, err := store.Deliveries(t.Context(), scope, "", 100)
		if err != nil || len(left) != 0 || delivered.Load() != 1 {
			t.Errorf("%d events were delivered, and %d are left: %v", delivered.Load(), len(left), err)
		}
		if logged := logs.All(); len(logged) != 1 || !strings.Contains(logged[0].ContextMap()["error"].(string), "damaged") {
			t.Errorf("the log has %+v", logged)
		}
	})
}

func TestDispatcher_SlowReceiverDoesNotDelayOthers(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		store, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "psych.db"))
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		scope := messages.Scope{Tenant: "acme"}
		const events = workersPerQueue + 2
		for i := range events {
			id := strconv.Itoa(i)
			if err := store.Append(t.Context(), id, 0, []journal.Record{
				{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{Scope: scope}},
				{RunID: id, Seq: 2, At: time.Now(), Entry: journal.RunFinished{State: journal.StateCompleted, Webhooks: "slow fast unknown"}},
			}); err != nil {
				t.Fatal(err)
			}
		}
		var fast, slow atomic.Int32
		run := func() int {
			d := newDispatcher(func(r *http.Request) (*http.Response, error) {
				if r.URL.Host == "slow.test" {
					slow.Add(1)
					<-r.Context().Done()
					return nil, r.Context().Err()
				}
				fast.Add(1)
				return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
			})
			d.Outbox = store
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			d.Run(ctx)
			left, err := store.Deliveries(t.Context(), scope, "", 100)
			if err != nil {
				t.Fatal(err)
			}
			return len(left)
		}
		if left := run(); fast.Load() != events || slow.Load() != workersPerQueue || left != 2*events {
			t.Errorf("%d fast and %d slow requests left %d deliveries", fast.Load(), slow.Load(), left)
		}
		time.Sleep(unknownGrace)
		if left := run(); left != events {
			t.Errorf("%d deliveries are left, want only those of the slow receiver", left)
		}
	})
}

// slowOutbox takes a millisecond to find that a queue is empty.
type slowOutbox struct{ journal.Outbox }

func (slowOutbox) ClaimDelivery(context.Context, journal.WebhookQueue, time.Time, time.Time) (journal.Delivery, bool, error) {
	time.Sleep(time.Millisecond)
	return journal.Delivery{}, false, nil
}

func TestDispatcher_TenantsTakeTurnsAtTheOutbox(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		d := newDispatcher(nil)
		d.Outbox, d.slots = slowOutbox{}, fair.New(fair.Limits{Total: storeSlots})
		defer d.running.Wait()
		for i := range 100 {
			d.addWorker(t.Context(), t.Context(), journal.WebhookQueue{Tenant: "acme", Webhook: strconv.Itoa(i)})
		}
		synctest.Wait()
		started := time.Now()
		if err := d.work(t.Context(), t.Context(), journal.WebhookQueue{Tenant: "globex"}); err != nil || time.Since(started) != 2*time.Millisecond {
			t.Errorf("got %v after %v, want the next free slot", err, time.Since(started))
		}
	})
}

func TestDispatcher_LockedTenantHoldsNoSlot(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		d, started := &Dispatcher{slots: fair.New(fair.Limits{Total: storeSlots})}, time.Now()
		results := make(chan error)
		for range workersPerQueue {
			go func() {
				results <- d.write(fair.WithTenant(t.Context(), "locked"), func(ctx context.Context) error {
					return connshare.RetryLocked(ctx, func() error {
						if time.Sleep(100 * time.Millisecond); time.Since(started) < 30*time.Second {
							return connshare.ErrLocked
						}
						return nil
					})
				})
			}()
		}
		synctest.Wait()
		err := d.write(fair.WithTenant(t.Context(), "quiet"), func(context.Context) error { return nil })
		if took := time.Since(started); err != nil || took > 100*time.Millisecond {
			t.Errorf("the quiet tenant waited %v: %v", took, err)
		}
		for range workersPerQueue {
			if err := <-results; err != nil {
				t.Errorf("the locked tenant got %v", err)
			}
		}
	})
}
