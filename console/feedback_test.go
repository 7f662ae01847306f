package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal"
)

func TestFeedback_LeadsFromAThumbToACase(t *testing.T) {
	s := newFixture(t)
	s.record("run_earlier", journal.RunFinished{State: journal.StateFailed}) // of another Version
	given := object{"screenshots": *screenshots, "id": s.start("root", "support", "shop__find {}")}
	page := s.signIn("root", drive.Look{})
	for _, step := range []string{"rate", "compareAndDownload", "listUsersAndConversations"} {
		scenario(t, page, "feedback.js", step, given, nil)
	}
}
