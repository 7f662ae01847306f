package timezone_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/timezone"
)

func TestParseTime_AcceptsCommonSpellings(t *testing.T) {
	want := time.Date(2031, 3, 2, 7, 0, 0, 0, time.UTC)
	for _, text := range []string{
		"2031-03-02T08:00:00+01:00", "2031-03-02 08:00:00+01:00", "2031-03-02T08:00:00+0100", "2031-03-02 08:00:00 +0100",
		"2031-03-02 08:00:00+01", "2031-03-02T08:00+01:00", "2031-03-02t07:00:00z", "2031-03-02 07:00:00 UTC",
		"2031-03-02 01:30:00.000-0530", " 2031-03-02T07:00:00Z\n",
	} {
		for _, parse := range []func(string) (time.Time, bool){timezone.ParseTime, timezone.ParseBound} {
			if got, ok := parse(text); !ok || !got.Equal(want) {
				t.Errorf("%q: got %v, %t", text, got, ok)
			}
		}
	}
}

func TestParseTime_RejectsAmbiguousTimes(t *testing.T) {
	for _, text := range []string{
		"", "2031-03-02T08:00:00", "2031-03-02 08:00:00", "2031-03-02 08:00", "2031-03-02 08", "2031-03-02 08:00:00 CET",
		"02/03/2031 08:00:00Z", "2031-02-30 08:00:00Z", "2031-03-02 08:00:00+1", "2031-03-02 08:00 PM",
	} {
		for _, parse := range []func(string) (time.Time, bool){timezone.ParseTime, timezone.ParseBound} {
			if got, ok := parse(text); ok {
				t.Errorf("%q: got %v", text, got)
			}
		}
	}
}

func TestParseBound_AcceptsDateAndDecodedPlus(t *testing.T) {
	want := time.Date(2031, 3, 2, 0, 0, 0, 0, time.UTC)
	for _, text := range []string{"2031-03-02", "2031-03-02T01:00:00 01:00", "2031-03-02 01:00:00 0100", "2031-03-02 01:00:00  0100"} {
		if got, ok := timezone.ParseBound(text); !ok || !got.Equal(want) {
			t.Errorf("%q: got %v, %t", text, got, ok)
		}
		if got, ok := timezone.ParseTime(text); ok {
			t.Errorf("ParseTime(%q) returned %v", text, got)
		}
	}
}
