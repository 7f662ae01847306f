package clients_test

import (
	"encoding/base64"
	"maps"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func (f *conversationFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *conversationFixture) cancel(id string) {
	f.t.Helper()
	f.check(f.Runs().Cancel(f.t.Context(), id, "ann"))
}

func (f *conversationFixture) export() string {
	f.t.Helper()
	var out strings.Builder
	f.check(f.Admin().Export(f.t.Context(), harness.Acme, &out))
	return out.String()
}

func (f *conversationFixture) expectRunCount(want int) {
	f.t.Helper()
	if runs, err := f.Runs().List(f.t.Context(), journal.Query{}); err != nil || len(runs) != want {
		f.t.Fatalf("runs = %+v, %v; want %d", runs, err, want)
	}
}

func TestWebhooks_ReportEachQueuedRunOnce(t *testing.T) {
	durable(t, func(o *psych.Options, _ *spec.Spec) {
		o.Tenants = map[string]psych.Tenant{"acme": {Webhooks: map[string]journal.Webhook{"hook": {URL: "http://127.0.0.1:1/", Credential: "key"}}}}
	}, func(f *conversationFixture) {
		first := f.send("", "slow")
		f.send(first, "also", psych.Steer())
		withdrawn, last := f.send(first, "b"), f.send(first, "c")
		f.cancel(withdrawn)
		time.Sleep(10 * time.Second) // the queued Run records another wait
		close(f.model.release)
		f.expect(last, journal.StateCompleted, "slow,also,c")
		// The runtime does not serve, so the deliveries stay in the outbox.
		pending, err := f.options.Store.(journal.Outbox).Deliveries(f.t.Context(), harness.Acme, "", 10)
		got := map[string]string{}
		for _, delivery := range pending {
			got[delivery.Event.Data.RunID] += delivery.Event.Type
		}
		if want := map[string]string{first: "run.completed", withdrawn: "run.aborted", last: "run.completed"}; !maps.Equal(got, want) {
			f.t.Errorf("events = %v, %v; want %v", got, err, want)
		}
	})
}

func TestExportAndErasure_CoverUnreadMessages(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		ctx, first := f.t.Context(), f.send("", "call pay")
		var want []string
		for name, options := range map[string][]psych.StartOption{"steering": {psych.Steer()}, "queued": nil} {
			input, data := strings.Repeat(name, 2000), []byte("%PDF-1.4 "+name)
			f.send(first, input, append(options, psych.Key(name), psych.Attach(model.Part{Type: model.PartFile, MediaType: "application/pdf", Data: data}))...)
			want = append(want, input, base64.StdEncoding.EncodeToString(data))
		}
		export := f.export()
		for _, text := range want {
			if !strings.Contains(export, text) {
				f.t.Errorf("the export lacks %.40s", text)
			}
		}
		f.check(f.Admin().StartErasure(ctx, harness.Acme))
		if _, err := f.Send(ctx, harness.Acme, first, f.version, "late", psych.Steer()); failure.KindOf(err) != failure.KindBusy {
			f.t.Errorf("steering during the erasure: %v", err)
		}
		f.check(f.Admin().FinishErasure(ctx, harness.Acme))
		f.expectRunCount(0)
		if seen := f.model.request().Messages; len(seen) != 1 {
			f.t.Errorf("the erasure started a queued Run with %d messages", len(seen))
		}
	})
}

// With many conversations, a wrong order of cancellations leaves a queued Run the time to start.
func TestErasure_StartsNoQueuedRun(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		var firsts []string
		for range 10 {
			firsts = append(firsts, f.send("", "call pay"), f.send("", "slow"))
		}
		for _, first := range firsts {
			f.send(first, "queued")
		}
		f.check(f.Admin().Erase(f.t.Context(), harness.Acme))
		f.expectRunCount(0)
		if seen := f.model.request().Messages; len(seen) != 1 {
			f.t.Errorf("the erasure started a queued Run with %d messages", len(seen))
		}
	})
}

func TestExport_HasHistoryInheritedThroughWithdrawnRun(t *testing.T) {
	durable(t, nil, func(f *conversationFixture) {
		first := f.send("", "slow")
		f.cancel(f.send(first, "b"))
		close(f.model.release)
		f.expect(first, journal.StateCompleted, "slow")
		last := f.send(first, "c")
		f.expect(last, journal.StateCompleted, "slow,c")
		f.check(f.Runs().Delete(f.t.Context(), first, "ann"))
		if got := gjson.Get(f.export(), `..#(type=="history").data.[run_id,messages.#]`).Raw; got != `["`+last+`",2]` {
			f.t.Errorf("exported history: %s", got)
		}
	})
}

func TestExportAndErasure_CoverCompressedHistory(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	address, err := url.Parse(server.Database())
	if err != nil {
		t.Fatal(err)
	}
	store, err := postgres.Open(t.Context(), address.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	countCompressed := func() int {
		return server.Count(strings.TrimPrefix(address.Path, "/"), `SELECT count(*) FROM psych_journal.documents WHERE get_byte(body, 0) = 120`)
	}

	f := newConversationFixture(t, store, nil)
	long := strings.Repeat("The order has shipped. ", 100) + "Thanks."
	first := f.admit("", long)
	f.expect(first, journal.StateCompleted, long)
	f.expect(f.admit(first, "b"), journal.StateCompleted, long+",b")
	f.check(f.Runs().Delete(t.Context(), first, "ann")) // only the follow-up's history has the messages now
	if n := countCompressed(); n != 2 {
		t.Fatalf("%d of 2 messages are compressed", n)
	}
	texts := gjson.Get(f.export(), `..#(type=="history").data.messages.#.text`).Array()
	if len(texts) != 2 || texts[0].Str != long || texts[1].Str != long {
		t.Errorf("exported history: %v", texts)
	}
	f.check(f.Admin().Erase(t.Context(), harness.Acme))
	if n := countCompressed(); n != 0 {
		t.Errorf("the erasure left %d messages", n)
	}
}

func TestRetention_KeepsWithdrawnRunWhileMessageIsQueued(t *testing.T) {
	durable(t, func(o *psych.Options, _ *spec.Spec) { o.Retention.Runs = journal.Period(time.Minute) }, func(f *conversationFixture) {
		sweepLater := func() {
			time.Sleep(61 * time.Second)
			_, err := f.Sweep(f.t.Context())
			f.check(err)
		}
		first := f.send("", "call pay")
		withdrawn, last := f.send(first, "b"), f.send(first, "c")
		f.cancel(withdrawn)
		sweepLater()
		f.expectRunCount(3)
		f.cancel(first)
		f.expect(last, journal.StateCompleted, "call pay,The call was not made.,c")
		sweepLater()
		f.expectRunCount(0)
	})
}

func TestDelete_KeepsQueueConnected(t *testing.T) {
	bothStores(t, func(f *conversationFixture) {
		ctx, first := f.t.Context(), f.send("", "slow")
		withdrawn, last := f.send(first, "b"), f.send(first, "c")
		f.cancel(withdrawn)
		if err := f.Runs().Delete(ctx, withdrawn, "ann"); err == nil || !strings.Contains(err.Error(), last) {
			f.t.Errorf("deleting a Run in the queue: %v", err)
		}
		close(f.model.release)
		f.expect(last, journal.StateCompleted, "slow,c")
		f.check(f.Runs().Delete(ctx, withdrawn, "ann"))
		f.expect(f.send(first, "d"), journal.StateCompleted, "slow,c,d")
	})
}
