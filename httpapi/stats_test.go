package httpapi_test

import (
	"net/http"
	"testing"
)

func TestStats_CountsOnlyVisibleRuns(t *testing.T) {
	s := newFixture(t)
	s.failedRun()
	s.awaitStatus("ann", s.start("ann", "hello"), "completed")
	for _, test := range []struct {
		who, query   string
		runs, failed int64
	}{
		{"ann", "", 2, 1},
		{"ann", "?status=completed&since=1h&step=5m", 1, 0},
		{"bob", "?principal=ann", 0, 0},
		{"root", "?tenant=acme", 2, 1},
		{"root", "?tenant=globex", 0, 0},
	} {
		response := s.do(test.who, "GET", "/v1/stats"+test.query, nil)
		var runs, failed int64
		for _, bucket := range response.Get("buckets").Array() {
			runs += bucket.Get("runs").Int()
			failed += bucket.Get("failed").Int()
		}
		if response.status != http.StatusOK || runs != test.runs || failed != test.failed {
			t.Errorf("%+v: got status %d, %d Runs, %d failed", test, response.status, runs, failed)
		}
	}
	for _, query := range []string{"step=0s", "step=-1h", "step=soon", "step=1s", "since=2200-01-01", "color=red"} {
		if response := s.do("ann", "GET", "/v1/stats?"+query, nil); response.status != http.StatusBadRequest {
			t.Errorf("%s: got %d %s, want 400", query, response.status, response.Raw)
		}
	}
}
