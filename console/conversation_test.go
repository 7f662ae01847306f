package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/core/delegate"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/engine/conversation"
	"github.com/psych-systems/psych-go/journal"
	drive "github.com/psych-systems/psych-go/mcptest/browser"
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

	delivery, err := conversation.Of(s.runtime).Send(delegate.With(t.Context(), "helpdesk"), conversation.Message{Request: admission.Request{
		Scope: cho.Scope, Version: s.specs["team"], Input: `client__locate {"precise":true}`, Instructions: "Be <b>brief</b>.",
		Imported:    []model.Message{{Role: model.RoleUser, Text: "hello"}, {Role: model.RoleAssistant, Text: "Hello."}},
		ClientTools: []journal.ClientTool{{Name: "locate", InputSchema: []byte(`{"type":"object"}`)}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	given["id"] = delivery.RunID
	scenario(t, page, "conversation.js", "returnClientResult", given, nil)
}
