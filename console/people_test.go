package console_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestUser_ChatsFromStartToFinish(t *testing.T) {
	s := newFixture(t)
	page := s.browser.Open(t, drive.Look{})
	given := object{"url": s.url, "screenshots": *screenshots}
	for _, step := range []string{"startChat", "stopAndRegenerate", "attachFiles", "answerAndLogIn"} {
		scenario(t, page, "people.js", step, given, nil)
		checkAccessible(t, page)
	}
	if answer := <-s.answers; !strings.Contains(answer, `"name":"Bo"`) {
		t.Errorf("the shop received the answer %s", answer)
	}
	scenario(t, page, "people.js", "renameAndDelete", given, nil)
}

func TestUser_KeepsWhatTheyWrote(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("ann", drive.Look{})
	scenario(t, page, "people.js", "keepUnsentText", nil, nil)
	scenario(t, page, "people.js", "steer", nil, nil)
	close(s.resumeModel)
	scenario(t, page, "people.js", "regenerateSteered", nil, nil)
}

// The model must learn of a write even if the user edits the conversation's first message.
func TestUser_EditOfFirstMessageKeepsItsWrites(t *testing.T) {
	s := newFixture(t)
	var id string
	scenario(t, s.signIn("cho", drive.Look{}), "people.js", "editFirstMessage", nil, &id)
	records, err := s.store.Read(t.Context(), id, 0)
	testfail.On(t, err)
	started, err := json.Marshal(records[0])
	testfail.On(t, err)
	if !strings.Contains(string(started), `"branch_writes"`) || !strings.Contains(string(started), "shop__drop") {
		t.Errorf("the edit started with %s", started)
	}
}

func TestBuilder_CreatesTriesAndRestoresAnAgent(t *testing.T) {
	s := newFixture(t)
	for i := range 3 {
		failed := &journal.Error{Kind: "ModelUnavailable", Message: fmt.Sprintf("HTTP 503 for the request req_%d", i)}
		s.record(fmt.Sprint("run_failed", i), journal.RunFinished{State: journal.StateFailed, Error: failed})
	}
	s.record("run_other", journal.RunFinished{State: journal.StateFailed, Error: &journal.Error{Kind: "ModelUnavailable", Message: "HTTP 401 for the request req_9"}})
	s.start("ann", "archive", "hello") // its optional server is down
	page := s.signIn("ada", drive.Look{})
	unused := mcptest.NewServer(t)
	given := object{"shop": s.shop.URL(), "unused": unused.URL(), "screenshots": *screenshots}
	scenario(t, page, "people.js", "writeAgent", given, nil)
	checkAccessible(t, page)
	if _, published := s.runtime.PublishedSpec("acme", "desk", nil); published || len(unused.Requests(mcptest.Any)) > 0 {
		t.Errorf("validating published the agent (%t), or contacted its server", published)
	}
	for _, step := range []string{"publishAndRestore", "reuseName", "findProblems", "openReleasedLinks"} {
		scenario(t, page, "people.js", step, given, nil)
	}
}

func TestApprover_JudgesACallFromItsLink(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	id := s.start("eve", "support", `shop__paint {} then shop__drop {"order":1042}`)
	page := s.signIn("cho", drive.Look{Width: 375})
	scenario(t, page, "people.js", "readCard", object{"id": id, "screenshots": *screenshots}, nil)
	checkAccessible(t, page)
	scenario(t, page, "people.js", "approveCard", nil, nil)
	if sent := s.called("drop"); !slices.Equal(sent, []string{`{"order":1042}`}) {
		t.Errorf("the shop received %q", sent)
	}
}

func TestLongNames_KeepTheLayout(t *testing.T) {
	s := newFixture(t)
	name := strings.Repeat("refunds_", 8)
	version, err := spec.New(spec.Spec{Name: name, Model: spec.Model{Model: "gpt-5"}, MCPServers: []spec.Server{{Name: "shop", URL: s.shop.URL()}}})
	testfail.On(t, err)
	_, err = s.runtime.Admin().PutSpec(t.Context(), "acme", version, "")
	testfail.On(t, err)
	var problems []string
	scenario(t, s.signIn("long", drive.Look{}), "people.js", "viewLongNames", object{"agent": name, "screenshots": *screenshots}, &problems)
	for _, problem := range problems {
		t.Error(problem)
	}
}
