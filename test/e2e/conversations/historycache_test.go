package conversations

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/memory"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/test/internal/harness"
)

func longHistory() (history []model.Message) {
	for i := range historycache.MinMessages {
		history = append(history, model.Message{Role: model.RoleAssistant, Text: fmt.Sprint("old ", i)})
	}
	return history
}

func TestHistoryCache_DropsEntry(t *testing.T) {
	for name, drop := range map[string]func(f *fixture, last string) error{
		"deletion": func(f *fixture, last string) error { return f.Runs().Delete(f.t.Context(), last, "ann") },
		"erasure":  func(f *fixture, _ string) error { return f.Admin().Erase(f.t.Context(), harness.Acme) },
		"expiry":   func(*fixture, string) error { time.Sleep(6 * time.Minute); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			durable(t, nil, func(f *fixture) {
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
	ctx, store := historycache.With(t.Context(), historycache.Cache{Budget: memory.New(1 << 30)}), harness.NewStore(t)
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
