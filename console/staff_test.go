package console_test

import (
	"fmt"
	"testing"
	"time"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

func TestStaff_SeeWhatTheModelWrote(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	version, err := spec.New(spec.Spec{Name: "writer", Model: spec.Model{Model: "gpt-5"}, Files: true})
	testfail.On(t, err)
	_, err = s.runtime.Admin().PutSpec(t.Context(), "acme", version, "")
	testfail.On(t, err)
	page := s.signIn("ann", drive.Look{})
	given := object{"png": onePixelPNG, "screenshots": *screenshots}
	for _, step := range []string{"readMarkdown", "followFileLinks", "editAttachments"} {
		scenario(t, page, "staff.js", step, given, nil)
		checkAccessible(t, page)
	}
}

func TestStaff_StopRecoverAndUseTwoTabs(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("ann", drive.Look{})
	given := object{"screenshots": *screenshots}
	s.failAfterCall.Store(true)
	scenario(t, page, "staff.js", "retryFailure", given, nil)
	if calls := s.called("find"); len(calls) != 1 {
		t.Errorf("got calls %q, want one", calls)
	}
	for _, step := range []string{"stopAnswer", "followEvents", "catchUpWithOtherTab", "surviveOutage"} {
		scenario(t, page, "staff.js", step, given, nil)
	}
}

func TestStaff_FindConversationsAndUseAPhone(t *testing.T) {
	s := newFixture(t)
	testenv.AvoidMidnight()
	version := s.specs["support"]
	for days := 119; days >= 0; days-- {
		id := fmt.Sprint("run_", days)
		at := time.Now().AddDate(0, 0, -days)
		testfail.On(t, s.store.Append(t.Context(), id, 0, []journal.Record{
			{RunID: id, Seq: 1, At: at, Entry: journal.RunStarted{
				Spec:       version.Name(),
				Version:    version.Hash(),
				Definition: version.Canonical(),
				Scope:      ann.Scope,
				Owner:      "other",
				Input:      fmt.Sprintf("Where is order %d?", days),
			}},
			{RunID: id, Seq: 2, At: at, Entry: journal.RunFinished{State: journal.StateCompleted, Text: "On its way."}},
		}))
	}
	page := s.signIn("ann", drive.Look{})
	for _, step := range []string{"findConversation", "keepUnsentApart", "usePhone"} {
		scenario(t, page, "staff.js", step, object{"screenshots": *screenshots}, nil)
		checkAccessible(t, page)
	}
}
