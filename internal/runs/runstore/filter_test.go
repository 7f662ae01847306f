package runstore

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
)

var now = time.Date(2026, 3, 10, 12, 0, 0, 0, time.UTC)

func TestParseFilter_AcceptsDurationsDatesAndTimestamps(t *testing.T) {
	for text, want := range map[string]string{
		"90m": "2026-03-10T10:30:00Z", "7d": "2026-03-03T12:00:00Z", "2026-01-31": "2026-01-31T00:00:00Z",
		"2026-01-31T09:00:00.5+02:00": "2026-01-31T07:00:00.5Z", "2026-01-31T09:00:00 02:00": "2026-01-31T07:00:00Z",
		"0001-01-01": "1970-01-01T00:00:00Z",
	} {
		filter, err := ParseFilter(url.Values{"until": {text}}, now)
		if got := filter.Until.Format(time.RFC3339Nano); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestParseFilter_ListsTheCallersParametersToo(t *testing.T) {
	query := url.Values{"waiting": {"true"}, "wating": {"true"}}
	_, err := ParseFilter(query, now, "waiting")
	if err == nil || !strings.Contains(err.Error(), `"wating" is unknown; use waiting, spec, `) {
		t.Errorf("got %v", err)
	}
}

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"since=9999-12-31", "limit=-1", "metadata.a=b&q=%00", "since=65535d"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		query, _ := url.ParseQuery(raw)
		filter, err := ParseFilter(query, now)
		if err != nil && failure.KindOf(err) != failure.KindInvalidArguments {
			t.Fatalf("unexpected error kind: %v", err)
		}
		if filter.Limit < 0 || !filter.Since.IsZero() && !time.Unix(0, filter.Since.UnixNano()).Equal(filter.Since) {
			t.Errorf("the filter is out of range: %+v", filter)
		}
	})
}
