package httpapi_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

func TestListRuns_ListsThoseWithAnOpenWaitOldestFirst(t *testing.T) {
	t.Parallel()
	expiry := time.Now().Add(time.Hour)
	login := journal.Suspended{Reason: journal.ReasonAuthorization, ExpiresAt: expiry}
	held := func(id string) journal.Entry {
		return journal.Suspended{Reason: journal.ReasonApproval, CallID: id, Name: "shop__drop", ExpiresAt: expiry}
	}
	approved := func(id string) journal.Entry {
		return journal.Resumed{Reason: journal.ReasonApproval, CallID: id, Approved: true, By: "cho"}
	}
	// twoCalls returns the entries of a Run that has been suspended for the calls a and b, followed by more.
	twoCalls := func(more ...journal.Entry) []journal.Entry {
		response := journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: "shop__drop"}, {CallID: "b", Name: "shop__drop"}}}
		return append([]journal.Entry{journal.TurnStarted{Turn: 1}, response, held("a"), held("b")}, more...)
	}
	eachListedStore(t, func(t *testing.T, s listedStore) {
		// The store holds the lease of this owner, so that no node continues its Runs.
		continued := journal.RunContinued{Owner: "other"}
		_, err := s.store.Renew(t.Context(), continued.Owner, time.Hour)
		s.check(err)
		s.check(s.add("first", "acme/bob", twoCalls()...))
		s.check(s.add("working", "acme/ann", twoCalls(approved("a"), continued)...))
		s.check(s.add("decided", "acme/bob", twoCalls(approved("a"), approved("b"), continued)...))
		s.check(s.add("foreign", "globex/bob", twoCalls()...))
		s.check(s.add("own", "acme/cho", login))
		s.addUsers("double", 510, login, login) // more than one query returns
		s.check(s.add("last", "acme/bob", twoCalls()...))

		const route = "GET /v1/runs?waiting=true"
		own := s.send(1, "cho", route, "").Get(`runs.#(run_id=="own").started_at`).Str
		for _, test := range []struct{ token, query, want string }{
			{"cho", "", `["first","working","own","last"]`},
			{"cho", "&limit=2", `["first","working"]`},
			{"cho", "&since=" + own, `["own","last"]`},
			{"demoted", "", `["working"]`},
		} {
			if got := s.send(1, test.token, route+test.query, ""); got.Get("runs.#.run_id").Raw != test.want {
				t.Errorf("%+v: got %d %.2000s", test, got.status, got.Raw)
			}
		}
		for _, query := range []string{"&status=suspended", "&before=last", "&waiting=true"} {
			if got := s.send(1, "cho", route+query, ""); got.status != http.StatusBadRequest {
				t.Errorf("%s: got %d, want 400", query, got.status)
			}
		}

		custom := newTwoNodesOn(t, func() (closableStore, error) {
			store, err := s.open()
			return ownSearchStore{store, store.(journal.Searcher)}, err
		})
		if got := custom.send(0, "cho", route+"&limit=3", ""); got.Get("runs.#.run_id").Raw != `["first","working","own"]` {
			t.Errorf("a custom store returned %.2000s", got.Raw)
		}

		// Older Runs that execute their last approved calls must not hide one that still waits.
		s.addUsers("busy", 200, twoCalls(approved("a"), approved("b"), continued)...)
		s.check(s.add("behind", "acme/ann", twoCalls(approved("a"), continued)...))
		if got := s.send(1, "cho", route, ""); got.Get("runs.#.run_id").Raw != `["first","working","own","last","behind"]` {
			t.Errorf("behind 200 busy Runs, got %s", got.Get("runs.#.run_id"))
		}
	})
}
