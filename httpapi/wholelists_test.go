package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/journal/sqlite"
	"github.com/psych-systems/psych-go/messages"
)

// listedStore is a database whose Runs a test writes itself.
type listedStore struct {
	*twoNodes
	store journal.Store
	open  func() (closableStore, error)
}

func eachListedStore(t *testing.T, test func(*testing.T, listedStore)) {
	run := func(t *testing.T, open func() (closableStore, error)) {
		store, err := open()
		testfail.On(t, err)
		defer store.Close()
		test(t, listedStore{newTwoNodesOn(t, open), store, open})
	}
	t.Run("sqlite", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "runs.db")
		run(t, func() (closableStore, error) { return sqlite.Open(t.Context(), file) })
	})
	t.Run("postgres", func(t *testing.T) {
		url := postgrestest.Start(t).Database()
		run(t, func() (closableStore, error) { return postgres.Open(t.Context(), url) })
	})
}

// add stores a Run of a user such as "acme/ann".
func (s listedStore) add(id, user string, entries ...journal.Entry) error {
	scope, err := messages.ParseScope(user)
	if err != nil {
		return err
	}
	started := journal.RunStarted{Spec: "support", Scope: scope, Version: "v", Definition: []byte("{}")}
	var records []journal.Record
	for i, entry := range append([]journal.Entry{started}, entries...) {
		records = append(records, journal.Record{RunID: id, Seq: int64(i + 1), At: time.Now(), Entry: entry})
	}
	return s.store.Append(s.t.Context(), id, 0, records)
}

// addUsers stores one Run for each of many users.
func (s listedStore) addUsers(prefix string, users int, entries ...journal.Entry) {
	var group errgroup.Group
	group.SetLimit(200)
	for i := range users {
		name := fmt.Sprint(prefix, i)
		group.Go(func() error { return s.add(name, "acme/"+name, entries...) })
	}
	s.check(group.Wait())
}

func TestStats_GroupsAllUsersUnlessLimited(t *testing.T) {
	t.Parallel()
	eachListedStore(t, func(t *testing.T, s listedStore) {
		s.addUsers("user", 150, journal.RunFinished{State: journal.StateCompleted})
		for query, want := range map[string]int64{"": 150, "&limit=0": 150, "&limit=7": 7, "&limit=99999999999": 150} {
			if got := s.must("GET /v1/stats?group_by=principal"+query, "").Get("groups.#").Int(); got != want {
				t.Errorf("%q: got %d groups, want %d", query, got, want)
			}
		}
	})
}

// crowdedStore has a given number of groups.
type crowdedStore struct {
	*sqlite.Store
	groups int
}

func (s crowdedStore) Groups(_ context.Context, filter journal.Filter, _ journal.Grouping) ([]journal.Group, error) {
	return make([]journal.Group, min(s.groups, filter.Limit)), nil
}

func TestStats_RejectsTooManyGroups(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "runs.db")
	n := newTwoNodesOn(t, func() (closableStore, error) {
		store, err := sqlite.Open(t.Context(), file)
		return crowdedStore{store, 50_001}, err
	})
	if got := n.send(0, "all", "GET /v1/stats?group_by=principal", ""); got.status != http.StatusBadRequest {
		t.Errorf("got %d %.200s, want 400", got.status, got.Raw)
	}
	if got := n.must("GET /v1/stats?group_by=principal&limit=1001", "").Get("groups.#").Int(); got != 1001 {
		t.Errorf("got %d groups, want 1001", got)
	}
}

// ownSearchStore wraps a built-in store, and provides the search itself.
type ownSearchStore struct {
	closableStore
	journal.Searcher
}

func (s ownSearchStore) Unwrap() journal.Store { return s.closableStore }

func TestListRuns_OmitsTheLoginsOfOthersOnRequest(t *testing.T) {
	t.Parallel()
	wait := func(reason journal.Reason, bytes int) journal.Suspended {
		return journal.Suspended{Reason: reason, Because: strings.Repeat("x", bytes), ExpiresAt: time.Now().Add(time.Hour)}
	}
	// PostgreSQL stores records of these sizes compressed.
	login := wait(journal.ReasonAuthorization, 600)
	held := wait(journal.ReasonApproval, 600)
	eachListedStore(t, func(t *testing.T, s listedStore) {
		s.check(s.add("refund", "acme/bob", held))
		s.check(s.add("ann", "acme/ann", login))
		s.check(s.add("cho", "acme/cho", login, login))
		s.check(s.add("namesake", "globex/ann", login))
		s.check(s.add("foreign", "globex/bob", held))
		s.check(s.add("between", "acme/bob", login, held, login))
		s.check(s.add("steered", "acme/bob", login, wait(journal.ReasonInput, 100_000), journal.MessageReceived{Input: "hurry"}))
		s.check(s.add("decided", "acme/bob", login, held, journal.Resumed{}, login, wait(journal.ReasonAuthorization, 100_000)))
		s.addUsers("single", 110, login)
		s.addUsers("double", 510, login, login) // more than one query returns
		s.check(s.add("newest", "acme/bob", held, login))

		const route = "GET /v1/runs?status=suspended&logins=own"
		for _, test := range []struct{ token, query, want string }{
			{"cho", "", `["newest","steered","between","cho","refund"]`},
			{"cho", "&limit=2", `["newest","steered"]`},
			{"cho", "&limit=2&before=steered", `["between","cho"]`},
			{"cho", "&spec=support&q=refund", `["refund"]`},
			{"cho", "&principal=ann", `[]`},
			{"all", "", `["newest","steered","between","foreign","ann","refund"]`},
			{"demoted", "", `["ann"]`},
		} {
			got := s.send(1, test.token, route+test.query, "")
			if got.Get("runs.#.run_id").Raw != test.want || got.Get("warnings").Exists() {
				t.Errorf("%+v: got %d %.2000s", test, got.status, got.Raw)
			}
		}

		unfiltered := s.must("GET /v1/runs?status=suspended", "")
		if got := unfiltered.Get("runs.#").Int(); got != journal.DefaultLimit {
			t.Errorf("without the parameter, got %d Runs", got)
		}
		custom := newTwoNodesOn(t, func() (closableStore, error) {
			store, err := s.open()
			return ownSearchStore{store, store.(journal.Searcher)}, err
		})
		if got := custom.must(route, ""); got.Raw != unfiltered.Raw {
			t.Errorf("a custom store returned %.2000s", got.Raw)
		}
	})
}
