package harness

import (
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// PinsOf returns pins for what the server at a canonical URL lists now.
func PinsOf(t testing.TB, runtime *psych.Runtime, url string) psych.Pins {
	t.Helper()
	found, err := runtime.Probe(t.Context(), Acme, psych.ProbeTarget{URL: url})
	testfail.On(t, err)
	data, err := pins.NewSet(pins.Listed(url, found.Instructions, found.Tools)).Encode()
	testfail.On(t, err)
	parsed, err := psych.ParsePins("pins.yaml", data)
	testfail.On(t, err)
	return parsed
}
