package oauthgrant

import "testing"

// A response to a request with the previous token may arrive after one with the current token. The current
// token must still count as accepted, or the user would be asked to authorize again.
func TestAccept_IgnoresOlderToken(t *testing.T) {
	keeper, before := newFixture(t).owner("one")
	keeper.Accept(before.Version)
	next, err := keeper.Renew(t.Context(), before.Version, Refusal{})
	if err != nil {
		t.Fatal(err)
	}
	if keeper.Accepted(next.Version) {
		t.Error("the new token was accepted before it was sent")
	}
	keeper.Accept(next.Version)
	keeper.Accept(before.Version)
	if !keeper.Accepted(next.Version) {
		t.Error("the new token was not accepted")
	}
}
