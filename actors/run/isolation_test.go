package run

import (
	"testing"

	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

func TestIsolation_AliasSelectsOnlyItsOwnListing(t *testing.T) {
	var turn listings
	turn.start([]spec.Server{{Name: "crm"}, {Name: "shop"}})
	first, second := &messages.Snapshot{}, &messages.Snapshot{}
	turn.finish(0, first, nil)
	turn.finish(1, second, nil)
	for alias, want := range map[string]*messages.Snapshot{"crm": first, "shop": second, "other": nil} {
		if found, known := turn.of(alias); found.snapshot != want || known != (want != nil) {
			t.Errorf("of(%q) = %p, %t, want %p", alias, found.snapshot, known, want)
		}
	}
}
