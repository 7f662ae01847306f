package clients_test

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func longHistory() (history []model.Message) {
	for i := range historycache.MinMessages {
		history = append(history, model.Message{Role: model.RoleAssistant, Text: fmt.Sprint("old ", i)})
	}
	return history
}

func TestHistoryCache_DropsEntry(t *testing.T) {
	for name, drop := range map[string]func(f *conversationFixture, last string) error{
		"deletion": func(f *conversationFixture, last string) error { return f.Runs().Delete(f.t.Context(), last, "ann") },
		"erasure":  func(f *conversationFixture, _ string) error { return f.Admin().Erase(f.t.Context(), harness.Acme) },
		"expiry":   func(*conversationFixture, string) error { time.Sleep(6 * time.Minute); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			durable(t, nil, func(f *conversationFixture) {
				first := f.send("", "a", psych.Import(longHistory()...))
				f.expect(f.send(first, "b"), journal.StateCompleted, "a,b")
				last := f.send(first, "c")
				f.expect(last, journal.StateCompleted, "a,b,c")
				synctest.Wait()
				const historyBytes = historycache.MinMessages * 384
				before := f.Memory().Cached
				if err := drop(f, last); err != nil || before-f.Memory().Cached < historyBytes {
					f.t.Errorf("%d of %d bytes are still cached (%v)", f.Memory().Cached, before, err)
				}
			})
		})
	}
}

func TestHistoryCache_StoresAndReadsTheSame(t *testing.T) {
	ctx, store := historycache.With(t.Context(), historycache.Cache{Budget: membudget.New(1 << 30)}), harness.NewStore(t)
	version, history := harness.Agent(t, nil), longHistory()
	branch := slices.Concat(history[:5], history)
	for i, history := range [][]model.Message{history, append(slices.Clip(history), model.Message{Role: model.RoleUser, Text: "more"}), branch} {
		id := fmt.Sprint("run_", i)
		record := journal.Record{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{
			Version: version.Hash(), Definition: version.Canonical(), Scope: harness.Acme, Follows: "run_earlier", Conversation: "run_first",
			History: history, Metadata: map[string]string{"last_message": "x"},
		}}
		var encoder journal.Encoder
		want, _ := encoder.Encode(record)
		if got, err := encoder.EncodeContext(ctx, record); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is stored as %s with the cache and %s without (%v)", id, got.Body, want.Body, err)
		}
		if err := store.Append(ctx, id, 0, []journal.Record{record}); err != nil {
			t.Fatal(err)
		}
		cached, _ := runlog.One(ctx, store, id, 1, journal.DetailAbridged)
		plain, err := runlog.One(t.Context(), store, id, 1, journal.DetailAbridged)
		if err != nil || !reflect.DeepEqual(cached, plain) || &cached.Entry.(journal.RunStarted).History[0] != &history[0] {
			t.Errorf("%s was not read from the cache, or differs from the store (%v)", id, err)
		}
	}
	if older, err := runlog.One(ctx, store, "run_0", 1, journal.DetailAbridged); err != nil || !reflect.DeepEqual(older.Entry.(journal.RunStarted).History, history) {
		t.Errorf("an earlier Run has the history of a later one (%v)", err)
	}
}

// Another process has continued the conversation, so this one has cached only the start of its history.
func TestHistoryCache_ReadsOnlyWhatItLacks(t *testing.T) {
	onPostgres, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
	if err != nil {
		t.Fatal(err)
	}
	defer onPostgres.Close()
	version, cached := harness.Agent(t, nil), longHistory()
	for i := range cached {
		cached[i].Text += strings.Repeat(".", 2000)
	}
	added := []model.Message{{Role: model.RoleUser, Text: "more"}, {Role: model.RoleAssistant, Text: "yes"}}
	for _, store := range []journal.Store{harness.NewStore(t), onPostgres} {
		budget := membudget.New(1 << 30)
		here := historycache.With(t.Context(), historycache.Cache{Budget: budget})
		// load stores a Run and returns its history as this process reads it, and the bytes that it was charged.
		load := func(writer context.Context, id string, history []model.Message) ([]model.Message, int64) {
			err := store.Append(writer, id, 0, []journal.Record{{RunID: id, Seq: 1, At: time.Now(), Entry: journal.RunStarted{
				Version: version.Hash(), Definition: version.Canonical(), Scope: harness.Acme, Follows: "run_earlier", Conversation: "run_first", History: history,
			}}})
			account := budget.Open(harness.Acme.Tenant, "")
			defer account.Close()
			records, _, readErr := store.(journal.Pager).ReadPage(membudget.With(here, account), id, 0, journal.DetailAbridged)
			if err != nil || readErr != nil {
				t.Fatal(err, readErr)
			}
			read := records[0].Entry.(journal.RunStarted).History
			if !reflect.DeepEqual(read, history) {
				t.Errorf("%T: %s has a different history of %d messages, want %d", store, id, len(read), len(history))
			}
			return read, account.Used()
		}
		load(here, "run_cached", cached)
		_, whole := load(t.Context(), "run_branch", slices.Concat(cached[:len(cached)-1], added))
		load(t.Context(), "run_shorter", cached[:5])
		if _, part := load(t.Context(), "run_longer", slices.Concat(cached, added)); part > whole/20 {
			t.Errorf("%T: reading two new messages took %d bytes, and the whole history %d", store, part, whole)
		}
	}
}

func TestHistoryCache_ObeysOtherNode(t *testing.T) {
	// alternate returns the Runs of a conversation of which each node has cached an earlier state.
	alternate := func(t testing.TB) (a, b *conversationFixture, ids []string) {
		store := harness.NewStore(t)
		a, b = newConversationFixture(t, store, nil), newConversationFixture(t, store, nil)
		ids = []string{a.send("", "1", psych.Import(longHistory()...))}
		for i, node := range []*conversationFixture{b, a, b, a, b} {
			ids = append(ids, node.send(ids[0], fmt.Sprint(i+2)))
		}
		b.expect(ids[5], journal.StateCompleted, "1,2,3,4,5,6")
		return a, b, ids
	}
	t.Run("deletion", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) {
			a, b, ids := alternate(t)
			for _, id := range slices.Backward(ids[3:]) {
				b.check(b.Runs().Delete(t.Context(), id, "ann"))
			}
			a.expect(a.send(ids[0], "7"), journal.StateCompleted, "1,2,3,7")
		})
	})
	t.Run("erasure", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) {
			a, b, ids := alternate(t)
			b.check(b.Admin().Erase(t.Context(), harness.Acme))
			if id, err := a.Send(t.Context(), harness.Acme, ids[0], a.version, "7"); err == nil {
				t.Errorf("run %s continued an erased conversation", id)
			}
		})
	})
	t.Run("compaction", func(t *testing.T) {
		harness.Virtual(t, func(t testing.TB) {
			a, b, ids := alternate(t)
			history := b.state(ids[5]).Conversation
			records := []journal.Record{{RunID: "run_compacted", Seq: 1, At: time.Now(), Entry: journal.RunStarted{
				Spec: b.version.Name(), Version: b.version.Hash(), Definition: b.version.Canonical(), Scope: harness.Acme, Input: "7", Follows: ids[5],
				Conversation: ids[0], History: history, Compaction: journal.Compaction{Summarized: len(history), Summary: "the gist"},
			}}, {RunID: "run_compacted", Seq: 2, At: time.Now(), Entry: journal.RunFinished{State: journal.StateAborted}}}
			b.check(b.options.Store.Append(t.Context(), "run_compacted", 0, records))
			run, err := a.Start(t.Context(), harness.Acme, a.version, "8", psych.Following("run_compacted"))
			a.check(err)
			if result, err := run.Wait(t.Context()); !strings.Contains(result.Text, "the gist") || strings.Contains(result.Text, "5,6") {
				t.Errorf("the model saw %q (%v), want the summary in place of the history", result.Text, err)
			}
		})
	})
}

// redacting is a program's port that changes the messages of its requests in place.
type redacting struct{ model.Port }

func (r redacting) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	request.Messages[0].Text += "!"
	return r.Port.Generate(ctx, request, onText)
}

func TestHistory_IsNotChangedByPort(t *testing.T) {
	durable(t, func(o *psych.Options, _ *spec.Spec) { o.Model = psych.UseModel(redacting{&echo{}}) }, func(f *conversationFixture) {
		if result, err := f.Wait(f.t.Context(), f.send(f.send("", "a"), "call unknown")); !strings.HasPrefix(result.Text, "a!,call unknown,") {
			f.t.Errorf("the second turn saw %q (%v), want the first message changed once", result.Text, err)
		}
	})
}
