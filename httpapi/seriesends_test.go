package httpapi_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/storage/runindex"
	"github.com/psych-systems/psych-go/journal"
)

func TestReadRun_SaysWhyEachSeriesHasEnded(t *testing.T) {
	t.Parallel()
	const tool, approvalSeq = "shop__drop", 6
	expiry := time.Now().Add(time.Hour)
	held := func(id string) journal.Suspended {
		return journal.Suspended{Reason: journal.ReasonApproval, CallID: id, Name: tool, CanonicalDefinition: "d", ExpiresAt: expiry}
	}
	seriesAt := func(id string, seq int64, expiresAt time.Time) *journal.Series {
		return &journal.Series{ID: journal.SeriesID(id, seq), Name: tool, Calls: 1, ExpiresAt: expiresAt, By: "cho", Version: "v", Definition: "d"}
	}
	decision := func(id string, approved bool, series *journal.Series) journal.Entry {
		return journal.Resumed{Reason: journal.ReasonApproval, CallID: id, Approved: approved, By: "cho", Series: series}
	}
	continued := journal.RunContinued{Owner: "other"}
	started := journal.ToolCallStarted{CallID: "a", Name: tool, Arguments: []byte("{}")}
	covered := journal.ToolCallStarted{CallID: "b", Name: tool, Arguments: []byte("{}"), CoveredBy: seriesAt("count", approvalSeq, expiry).Cover()}
	labelled := journal.ToolCallFinished{CallID: "a", Name: tool, Outcome: journal.OutcomeOK, Labels: []journal.Label{{Name: "untrusted"}}}
	changed := held("b")
	changed.CanonicalDefinition = "other"

	// Each Run has the ID of the reason for which its entries end the series that was given with the call a.
	endings := map[string][]journal.Entry{
		"time":            nil,
		"user":            nil,
		"denial":          {decision("b", false, nil)},
		"replaced":        {decision("b", true, seriesAt("replaced", approvalSeq+1, expiry))},
		"count":           {journal.Resumed{Reason: journal.ReasonApproval, CallID: "b", Approved: true, Covered: true}, continued, covered},
		"definition":      {continued, changed},
		"label":           {continued, started, labelled, journal.ToolCallFinished{CallID: "b", Name: tool, Outcome: journal.OutcomeRefused}},
		"unknown_outcome": {continued, started, journal.ToolCallFinished{CallID: "a", Name: tool, Outcome: journal.OutcomeUnknown}},
		"message":         {continued, journal.ToolCallFinished{CallID: "a", Name: tool, Outcome: journal.OutcomeRefused, Rule: "@message"}},
		"run_ended":       {journal.CancelRequested{By: "ann"}},
		"in-force":        nil,
	}
	eachListedStore(t, func(t *testing.T, s listedStore) {
		// The store holds the lease of this owner, so that no node continues its Runs.
		_, err := s.store.Renew(t.Context(), continued.Owner, time.Hour)
		s.check(err)
		response := journal.ModelCallFinished{Turn: 1, ToolCalls: []journal.RequestedCall{{CallID: "a", Name: tool}, {CallID: "b", Name: tool}}}
		waiting := []journal.Entry{journal.TurnStarted{Turn: 1}, response, held("a"), held("b")}
		s.check(s.add("without", "acme/ann", waiting...))
		for reason, ending := range endings {
			series := seriesAt(reason, approvalSeq, expiry)
			if reason == "time" {
				series.ExpiresAt = time.Now()
			}
			entries := slices.Concat(waiting, []journal.Entry{decision("a", true, series)}, ending)
			if !slices.ContainsFunc(ending, isContinuation) {
				entries = append(entries, continued)
			}
			s.check(s.add(reason, "acme/ann", entries...))
			if reason == "user" {
				s.send(0, "cho", "DELETE /v1/runs/user/series", "")
			}
			want := `["` + reason + `"]`
			if reason == "in-force" {
				want = ""
			}
			if got := s.send(1, "cho", "GET /v1/runs/"+reason, ""); got.status != http.StatusOK || got.Get("series_ends.#.reason").Raw != want {
				t.Errorf("%s: got %d %s", reason, got.status, got.Raw)
			}
		}
		if got := s.send(1, "cho", "GET /v1/runs?tool="+runindex.HasSeries, ""); int(got.Get("runs.#").Int()) != len(endings) {
			t.Errorf("the index of series has the Runs %s", got.Get("runs.#.run_id"))
		}
		for _, query := range []string{"series=false", "series=true&waiting=true", "series=true&tool=shop__drop"} {
			if got := s.send(1, "cho", "GET /v1/runs?"+query, ""); got.status != http.StatusBadRequest {
				t.Errorf("%s: got %d, want 400", query, got.status)
			}
		}
	})
}

func isContinuation(entry journal.Entry) bool { return entry.Type() == journal.TypeRunContinued }
