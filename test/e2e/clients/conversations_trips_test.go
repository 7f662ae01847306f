package clients_test

import (
	"context"
	"crypto/rand"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
)

// ofMessage matches the statements that a message causes, but not the frequent background polls.
var ofMessage = regexp.MustCompile(`psych_journal\.(records|documents|notes|unindexed_runs)\b`)

// expectFewRoundTrips counts the requests to PostgreSQL that store a further message. f executes the Runs, and a node
// without a model receives the messages through a relay, so that only their statements are counted.
func (f *conversationFixture) expectFewRoundTrips(address string) {
	relay := nettest.NewPostgresRelay(f.t, address)
	store, err := postgres.Open(f.t.Context(), relay.URL)
	f.check(err)
	f.t.Cleanup(func() { _ = store.Close() })
	receiver := harness.Start(f.t, psych.Options{Store: store, Tools: f.options.Tools})
	first := f.admit("", "a")
	f.expect(first, journal.StateCompleted, "a")
	seen := "a"
	send := func(key string) (sent []string) {
		from := time.Now()
		id, err := receiver.Send(f.t.Context(), harness.Acme, first, f.version, "b", psych.Key(key))
		f.check(err)
		for _, trip := range relay.Trips(from, time.Now()) {
			if text := strings.Join(trip.Statements, "; "); ofMessage.MatchString(text) && !strings.HasPrefix(text, "PREPARE ") {
				sent = append(sent, text)
			}
		}
		_, err = f.Resume(f.t.Context(), id)
		f.check(err)
		seen += ",b"
		f.expect(id, journal.StateCompleted, seen)
		return sent
	}
	// A message needs the search, the last Run's records and documents, the marker of a deleted successor, and the
	// append. A key adds its note.
	for want, newKey := range map[int]func() string{4: func() string { return "" }, 5: rand.Text} {
		sent := send(newKey())
		// A writer's first commit and the periodic count for a quota add requests to some messages.
		for retries := 0; len(sent) > want && retries < 10; retries++ {
			sent = send(newKey())
		}
		if len(sent) != want {
			f.t.Errorf("a message took %d requests, want %d:\n%s", len(sent), want, strings.Join(sent, "\n"))
		}
	}
}

// laggingSearch reports a conversation's first Run as its newest, as if the others had been added during the request.
type laggingSearch struct {
	journal.Store
	journal.Searcher
	lags *atomic.Bool
}

func (s laggingSearch) Unwrap() journal.Store { return s.Store }

func (s laggingSearch) Search(ctx context.Context, filter journal.Filter) ([]journal.RunInfo, error) {
	if s.lags.Load() && filter.Conversation != "" {
		filter.RunID = filter.Conversation
	}
	return s.Searcher.Search(ctx, filter)
}

func TestSend_FollowsRunsAddedAfterItsSearch(t *testing.T) {
	harness.Virtual(t, func(t testing.TB) {
		store, lags := harness.NewStore(t), &atomic.Bool{}
		f := newConversationFixture(t, laggingSearch{store, store.(journal.Searcher), lags}, nil)
		first := f.send("", "a")
		deleted := f.send(first, "deleted")
		f.check(f.Runs().Delete(t.Context(), deleted, "ann"))
		lags.Store(true)
		second, slow := f.send(first, "b", psych.Key("k")), f.send(first, "slow")
		if again, steered := f.send(first, "b", psych.Key("k")), f.send(first, "also", psych.Steer()); again != second || steered != slow {
			t.Errorf("the repeated message went to %s and the steering one to %s, want %s and %s", again, steered, second, slow)
		}
		last := f.send(first, "c")
		close(f.model.release)
		f.expect(last, journal.StateCompleted, "a,b,slow,also,c")
		if slices.Contains([]string{second, slow, last}, deleted) {
			t.Errorf("the ID %s was used again", deleted)
		}
	})
}
