package run

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/journal"
)

func TestSlowServers_ShortensWaitAfterTimeoutUntilServerResponds(t *testing.T) {
	var servers slowServers
	expect := func(requestID, alias string, want time.Duration) {
		t.Helper()
		if got := servers.wait(requestID, alias, []journal.OfferedServer{{Name: "recorded", Reason: errListingTimeout.Error()}}, optionalServerWait); got != want {
			t.Errorf("request %s waits %v, want %v", requestID, got, want)
		}
	}
	expect("0", "recorded", slowServerWait)
	expect("1", "a", optionalServerWait)
	servers.onTimeout("1")
	servers.onResponse("1", false)
	expect("2", "a", slowServerWait)
	servers.onTimeout("2")
	servers.onResponse("2", true)
	expect("3", "a", optionalServerWait)
}
