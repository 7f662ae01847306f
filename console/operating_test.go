package console_test

import (
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/memories"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func parseSpec(t *testing.T, definition string) spec.Version {
	t.Helper()
	version, err := spec.Parse("spec", []byte(definition))
	testfail.On(t, err)
	return version
}

// storedToken returns a new token for a user who is not among the fixture's.
func (s *fixture) storedToken(tenant, principal string, roles ...access.Role) string {
	s.t.Helper()
	_, token, err := s.runtime.Admin().CreateToken(s.t.Context(), tenant, admin.Token{Principal: principal, Roles: roles})
	testfail.On(s.t, err)
	return token.Reveal()
}

func TestOverview_ShowsAnAdminTheTenantsTotalsAndSaysWhoseListsItShows(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	_, err := s.runtime.Wait(t.Context(), s.start("ann", "support", "hello"))
	testfail.On(t, err)
	page := s.signIn(s.storedToken("acme", "tia", access.Admin), drive.Look{})
	scenario(t, page, "operating.js", "viewOverviewAsAdmin", nil, nil)
	checkAccessible(t, page)
}

func TestSignIn_ClearsThePickedTenantAndIgnoresInvisibleCharacters(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	scenario(t, s.signIn("root", drive.Look{}), "operating.js", "changeUser", nil, nil)
}

func TestTokens_AskAboutAnUnknownTenantAndListIt(t *testing.T) {
	s := newFixture(t)
	scenario(t, s.signIn("oda", drive.Look{}), "operating.js", "mistypeTenant", nil, nil)
}

func TestSchedules_ListAllTenantsAndRunOnce(t *testing.T) {
	s := newFixture(t)
	given := object{"bob": s.storedToken("globex", "bob"), "delegate": s.storedToken("acme", "backend", access.Delegate)}
	page := s.signIn("oda", drive.Look{})
	for _, step := range []string{"listAllSchedules", "listWithCustomStore", "runNowTwice", "keepEditOfDeletedSchedule", "actForAnyName"} {
		scenario(t, page, "operating.js", step, given, nil)
	}
}

func TestBudget_NamesTheCauseAndWarnsTheAuthor(t *testing.T) {
	s := newFixture(t)
	testfail.On(t, s.runtime.SetPrices(map[string]model.Prices{"default": {"other": {Input: 1, Output: 1}}}))
	limit := func(budget model.Budget) {
		testfail.On(t, s.runtime.Reload(map[string]psych.Tenant{"acme": {Budget: budget}}, approval.Rules{}, loopback))
	}
	limit(model.Budget{Monthly: model.Allowance{MaxCost: new(5.0)}})
	page := s.signIn("ada", drive.Look{})
	scenario(t, page, "operating.js", "readChatError", object{"want": "model has no price"}, nil)
	scenario(t, page, "operating.js", "publishUnpriced", nil, nil)

	testfail.On(t, s.runtime.SetPrices(map[string]model.Prices{"default": {"*": {Input: 1, Output: 1}}}))
	limit(model.Budget{Monthly: model.Allowance{MaxCost: new(0.0)}})
	scenario(t, page, "operating.js", "readChatError", object{"want": "Your organization's monthly spending limit has been reached. It resets on "}, nil)
	limit(model.Budget{PerUser: model.UserBudget{Daily: model.Allowance{MaxTokens: new(int64(0))}}})
	scenario(t, page, "operating.js", "readChatError", object{"want": "Your daily usage limit has been reached. It resets on "}, nil)
}

func TestEditors_SaveAfterAConflict(t *testing.T) {
	s := newFixture(t)
	_, err := s.runtime.Admin().PutTenant(t.Context(), "globex", []byte("specs: [support]"), "")
	testfail.On(t, err)
	page := s.signIn("oda", drive.Look{})
	scenario(t, page, "operating.js", "savePolicyAfterConflict", nil, nil)
	if saved, err := s.runtime.Admin().Tenant(t.Context(), "globex"); err != nil || string(saved.Policy) != `{"specs":["sales"]}` {
		t.Errorf("the policy is %s, %v; want the edited one", saved.Policy, err)
	}

	file := memories.NewFile(journal.MemoryKey{Scope: oda.Scope, Name: "support", Path: "MEMORY.md"}, []byte("Likes tea."), nil, "", time.Now())
	testfail.On(t, s.store.(journal.MemoryStore).ChangeMemory(t.Context(), journal.MemoryChange{MemoryFile: file}))
	scenario(t, page, "operating.js", "saveMemoryAfterConflict", nil, nil)
}

func TestAgents_CompareTheStoredFormAndExplainANewName(t *testing.T) {
	s := newFixture(t)
	_, err := s.runtime.Admin().PutSpec(t.Context(), "acme", parseSpec(t, "name: desk\nmodel: m1"), "")
	testfail.On(t, err)
	scenario(t, s.signIn("ada", drive.Look{}), "operating.js", "editShorthandAndName", nil, nil)
}
