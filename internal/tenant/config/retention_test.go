package config

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

func TestRetention_Periods(t *testing.T) {
	const rejected = 0
	for text, want := range map[string]journal.Period{
		"30d": 30 * journal.Day, "30 days": 30 * journal.Day, "P30D": 30 * journal.Day, "2w": 14 * journal.Day, "36h": journal.Period(36 * time.Hour),
		"6min": journal.Period(6 * time.Minute), "1h30m": journal.Period(90 * time.Minute), "Forever": journal.Forever, "off": journal.Forever,
		"0": rejected, "0s": rejected, "30": rejected, "-1d": rejected, "6m": rejected, "6 M": rejected, "P6M": rejected, "6mo": rejected,
		"5ms": rejected, "never": rejected, "999999d": rejected, "null": rejected, `""`: rejected, "true": rejected,
	} {
		c, err := Parse("runtime.yaml", []byte("retention: {runs: "+text+"}"))
		if c.Retention.Runs != want || want == rejected && (err == nil || !strings.Contains(err.Error(), "runs")) {
			t.Errorf("%s: got %d, %v; want %d", text, c.Retention.Runs, err, want)
		}
		var decoded journal.Period
		encoded, _ := want.MarshalText()
		if err := decoded.UnmarshalText(encoded); decoded != want {
			t.Errorf("%s does not round-trip: %v", encoded, err)
		}
	}
}

func TestTenant_RejectsUnknownDeleteRuns(t *testing.T) {
	for _, value := range []string{"admins", "false", "null"} {
		if _, err := Parse("runtime.yaml", []byte("tenants: {acme: {delete_runs: "+value+"}}")); err == nil || !strings.Contains(err.Error(), "delete_runs") {
			t.Errorf("%s: %v", value, err)
		}
	}
}
