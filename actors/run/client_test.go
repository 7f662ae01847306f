package run

import (
	"errors"
	"testing"

	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
)

// The Runs of a gateway share one slice, and the journal's encoder caches the list of tools by that slice's address.
func TestWithReasonsForModel_CopiesOnlyToChangeAReason(t *testing.T) {
	shared := []journal.OfferedServer{{Name: "shop"}}
	if got := withReasonsForModel(shared, []offer.Server{{}}); &got[0] != &shared[0] {
		t.Error("the servers were copied although all are available")
	}
	got := withReasonsForModel(shared, []offer.Server{{Unreachable: errors.New("refused")}})
	if got[0].Reason == "" || shared[0].Reason != "" {
		t.Errorf("the copy has the reason %q, and the shared slice %q; want one only in the copy", got[0].Reason, shared[0].Reason)
	}
}
