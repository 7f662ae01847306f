package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

func TestSearch_LooksUpAPastedRunID(t *testing.T) {
	s := newFixture(t)
	scenario(t, s.signIn("cho", drive.Look{}), "search.js", "pasteRunIDs", nil, nil)
}
