package supervise

import (
	"testing"

	"github.com/psych-systems/psych-go/actors/supervision"
)

func TestParseName(t *testing.T) {
	for name, want := range map[string][2]string{
		"$1/connection/ab12":                {"connection", "ab12"},
		"$1/connection/ab12/catalog$7":      {"catalog", "ab12"},
		"$1/connection/ab12/tokenrefresh$8": {"tokenrefresh", "ab12"},
		"$2/run/run_x":                      {"run", "run_x"},
		"$1":                                {"", ""},
		"$1/$2":                             {"", ""},
	} {
		if kind, id := parseName(name); kind != want[0] || id != want[1] {
			t.Errorf("%s is the %q %q", name, kind, id)
		}
	}
}

func TestEvent_String(t *testing.T) {
	for want, event := range map[string]supervision.Event{
		"connection ab12: restart after failure 2": {Actor: "connection", ID: "ab12", Decision: supervision.Restart, Failures: 2},
		"pool: restart top after failure 1":        {Actor: "pool", Decision: supervision.RestartTop, Failures: 1},
		"run run_x: restarted":                     {Actor: "run", ID: "run_x", Decision: supervision.Restarted},
	} {
		if event.String() != want {
			t.Errorf("got %q, want %q", event, want)
		}
	}
}
