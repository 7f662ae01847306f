package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

func TestCitations_StayDistinctAndShowTheirSources(t *testing.T) {
	scenario(t, newFixture(t).signIn("cho", drive.Look{}), "citations.js", "readCitations", object{"screenshots": *screenshots}, nil)
}
