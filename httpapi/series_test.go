package httpapi_test

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
)

func TestSeries_IsGivenListedAndEnded(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	loopback := egress.Policy{AllowCIDRs: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}, AllowHTTP: true}
	if err := s.runtime.Reload(nil, approval.Rules{Series: approval.Series{Tools: []string{"shop__drop"}}}, loopback); err != nil {
		t.Fatal(err)
	}
	want := func(got apiResponse, path, value string) {
		t.Helper()
		if got.Get(path).Raw != value {
			t.Fatalf("%s is not %s in %s", path, value, got.Raw)
		}
	}
	followUp := func(path string) string {
		return s.do("ann", "POST", path+"/follow-up", object{"input": "drop", "wait": true}).header.Get("Location")
	}

	first := s.hold("ann")
	want(s.do("ann", "GET", first, nil), "waits.0.series", `{"calls":20,"seconds":1800}`)
	for _, body := range []object{{"series": object{"calls": 21}}, {"series": object{"count": 2}}, {"series": object{}, "arguments": object{"a": 1}}} {
		if got := s.do("cho", "POST", first+"/approve", body); got.status != http.StatusBadRequest {
			t.Errorf("%v got %d %s", body, got.status, got.Raw)
		}
	}
	for range 2 { // the repeat changes nothing
		want(s.do("cho", "POST", first+"/approve", object{"call_id": "call", "seen": 1000, "series": object{"calls": 3}, "wait": true}), "status", `"completed"`)
	}

	second := followUp(first)
	want(s.do("ann", "GET", second+"/records", nil), `records.#(type=="tool_call_started").[rule,covered_by.by]`, `["@series","cho"]`)
	want(s.do("ann", "GET", first, nil), "series", "")
	want(s.do("ann", "GET", second, nil), "series.#.[name,calls,used,by]", `[["shop__drop",3,1,"cho"]]`)

	want(s.do("bob", "DELETE", second+"/series", nil), "error.code", `"run_not_found"`)
	want(s.do("ann", "DELETE", second+"/series", nil), "error", "")
	want(s.do("ann", "GET", second, nil), "series", "")
	want(s.do("ann", "GET", followUp(second), nil), "status", `"suspended"`)
}
