package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

// The fixture serves HTTP/1.1, for which a browser opens at most six connections.
func TestHiddenTab_ClosesItsStreamAndCatchesUp(t *testing.T) {
	s := newFixture(t)
	defer close(s.resumeModel)
	page := s.signIn("cho", drive.Look{})
	scenario(t, page, "tabs.js", "openSevenTabs", nil, nil)
	s.checkCalled("drop", "{}")
	scenario(t, page, "tabs.js", "hideDuringResponse", nil, nil)
}
