package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/spec"
)

func TestChat_ShowsSlowUploadsAndWideTablesOnAPhone(t *testing.T) {
	s := newFixture(t)
	s.publish(spec.Spec{Name: "writer", Files: true})
	page := s.signIn("ann", drive.Look{Width: 375})
	given := object{"screenshots": *screenshots}
	for _, step := range []string{"showProgress", "cancelUpload", "explainFailures", "finishUpload", "cancelTooLate", "readWideTable"} {
		scenario(t, page, "uploads.js", step, given, nil)
		checkAccessible(t, page)
	}
}

func TestChat_RestoresAMessageAfterAReloadUnlessItWasSent(t *testing.T) {
	s := newFixture(t)
	s.publish(spec.Spec{Name: "writer", Files: true})
	page := s.signIn("ann", drive.Look{})
	for _, step := range []string{"reloadDuringUpload", "reloadAfterUpload"} {
		scenario(t, page, "uploads.js", step, object{}, nil)
	}
}
