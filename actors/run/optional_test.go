package run

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

func TestBriefListings_ShortenTheWaitOnlyWhileAnEarlierRequestIsOpen(t *testing.T) {
	const usual = 3 * time.Second
	listings := briefListings{}
	now := time.Now()
	expect := func(requestID, alias string, want time.Duration) {
		t.Helper()
		if got := listings.add(requestID, briefListing{alias: alias, wait: usual, deadline: now.Add(time.Minute)}, now); got != want {
			t.Errorf("the request %q waits %v, want %v", requestID, got, want)
		}
	}
	expect("first", "a", usual)
	expect("of another server", "b", usual)
	expect("while the first is open", "a", toolcall.SlowServerWait)
	delete(listings, "first")
	expect("after a response", "a", usual)
	now = now.Add(2 * time.Minute)
	expect("after a lost response", "a", usual)
}
