package console_test

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestConversation_AcceptsMessagesAtAnyTimeAndNamesBranches(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("cho", drive.Look{})
	given := object{"screenshots": *screenshots, "id": s.start("cho", "support", "shop__drop {}")}
	for _, step := range []string{"queueAndSteer", "interrupt", "branch"} {
		scenario(t, page, "conversation.js", step, given, nil)
	}
	checkAccessible(t, page)

	delivery, err := bridge.Engine(s.runtime).Conversations.Send(t.Context(), conversation.Message{Request: admission.Request{
		Scope: cho.Scope, Version: s.specs["team"], Input: `client__locate {"precise":true}`, Instructions: "Be <b>brief</b>.",
		Delegate:    admission.Delegate{Name: "helpdesk"},
		Imported:    []model.Message{{Role: model.RoleUser, Text: "hello"}, {Role: model.RoleAssistant, Text: "Hello."}},
		ClientTools: []journal.ClientTool{{Name: "locate", InputSchema: []byte(`{"type":"object"}`)}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	given["id"] = delivery.RunID
	scenario(t, page, "conversation.js", "returnClientResult", given, nil)
	var differences []string
	scenario(t, page, "conversation.js", "renderInAnySteps", given, &differences)
	for _, difference := range differences {
		t.Errorf("two renders differ from one: %s", difference)
	}

	given["id"] = s.storeSteeredRun(t)
	scenario(t, page, "conversation.js", "showBothAnswers", given, nil)
}

// storeSteeredRun stores a Run that received a message during its first answer.
func (s *fixture) storeSteeredRun(t *testing.T) string {
	id, version := admission.NewRunID(), s.specs["support"]
	var records []journal.Record
	for i, entry := range []journal.Entry{
		journal.RunStarted{Spec: version.Name(), Version: version.Hash(), Definition: version.Canonical(), Scope: cho.Scope, Input: "Report."},
		journal.TurnStarted{Turn: 1}, journal.MessageReceived{Input: "Thanks."}, journal.ModelCallFinished{Turn: 1, Text: "The report."},
		journal.TurnStarted{Turn: 2}, journal.ModelCallFinished{Turn: 2, Text: "You are welcome."},
		journal.RunFinished{State: journal.StateCompleted, Text: "You are welcome."},
	} {
		records = append(records, journal.Record{RunID: id, Seq: int64(i + 1), At: time.Now(), Entry: entry})
	}
	if err := s.runtime.Runs().Store().Append(t.Context(), id, 0, records); err != nil {
		t.Fatal(err)
	}
	return id
}
