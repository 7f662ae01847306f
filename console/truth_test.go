package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/spec"
)

func TestStop_OvertakesAnUpload(t *testing.T) {
	b := newBank(t)
	b.play("truth.js", "overtakeUpload")
	b.checkCalled("note")
}

func TestChat_OffersStopBesideAMessageThatHasNotArrived(t *testing.T) {
	b := newBank(t)
	b.play("truth.js", "queueWhileWorking")
	checkAccessible(t, b.page)
	b.play("truth.js", "stopBesideMessage")
	b.checkCalled("note")
}

func TestCard_SaysWhyItHasVanished(t *testing.T) {
	b := newBank(t)
	b.play("truth.js", "loseEditedCards")
	b.checkCalled("pay", `{"order":1,"amount":1}`, `{"order":2,"amount":1}`)
}

func TestSeries_SaysWhatItWillNotDo(t *testing.T) {
	b := newBankWithSeries(t)
	b.play("truth.js", "giveSeriesAfterDenial")
	b.checkCalled("pay", `{"order":2,"amount":1}`)
}

func TestChat_KeepsAQuestionAndExplainsADeletion(t *testing.T) {
	s := newFixture(t)
	s.publish(spec.Spec{Name: "asker", AskUser: true})
	page := s.signIn("ann", drive.Look{})
	scenario(t, page, "truth.js", "answerInBoxAndDelete", nil, nil)
	checkAccessible(t, page)
}

func TestSchedules_SayThatTheyCannotRunOrHaveChanged(t *testing.T) {
	s := newFixture(t)
	s.publish(spec.Spec{Name: "digest"})
	page := s.signIn("ada", drive.Look{})
	for _, step := range []string{"editChangedSchedule", "deleteAgentOfSchedule", "revokeTokenOfSchedule"} {
		scenario(t, page, "truth.js", step, nil, nil)
		checkAccessible(t, page)
	}
}

func TestServers_ReportAMissingSecret(t *testing.T) {
	s := newFixture(t)
	s.publish(spec.Spec{Name: "keyed", MCPServers: []spec.Server{{Name: "vault", URL: s.shop.URL(), Credential: "vault_key"}}})
	scenario(t, s.signIn("ada", drive.Look{}), "truth.js", "missSecret", nil, nil)
}

func TestServers_ReplaceATestWithANewerFailure(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("cho", drive.Look{})
	scenario(t, page, "truth.js", "testThenFailForAnother", nil, nil)
}

func TestAgent_ShowsOnlyItsOwnTenant(t *testing.T) {
	scenario(t, newFixture(t).signIn("oda", drive.Look{}), "truth.js", "openNamesake", nil, nil)
}

func TestTables_FitWithLongValues(t *testing.T) {
	scenario(t, newFixture(t).signIn("oda", drive.Look{}), "truth.js", "fillTables", object{"screenshots": *screenshots}, nil)
}
