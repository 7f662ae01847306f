package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/spec"
)

func playOutbox(t *testing.T, steps ...string) {
	t.Helper()
	page := newFixture(t).signIn("ann", drive.Look{})
	for _, step := range steps {
		scenario(t, page, "outbox.js", step, object{"screenshots": *screenshots}, nil)
	}
}

func TestOutbox_SendsQuickMessagesInOrder(t *testing.T) {
	playOutbox(t, "typeQuickly")
}

func TestOutbox_DeliversOnceAfterALostResponse(t *testing.T) {
	playOutbox(t, "loseResponses", "loseResponseToEdit")
}

func TestOutbox_SurvivesAReload(t *testing.T) {
	playOutbox(t, "reloadWithLostRequest", "reloadWithLostResponse")
}

func TestOutbox_ReturnsARejectedMessageWithThoseBehindIt(t *testing.T) {
	playOutbox(t, "rejectFirstMessage")
}

func TestOutbox_DoesNotTakeARejectedRepeatForAnUnsentMessage(t *testing.T) {
	for _, step := range []string{"rejectRepeat", "rejectRepeatElsewhere", "delayRepeat", "cancelLimitedRepeat", "expireDuringRepeatedUpload"} {
		t.Run(step, func(t *testing.T) {
			s := newFixture(t)
			s.publish(spec.Spec{Name: "writer", Files: true})
			scenario(t, s.signIn("ann", drive.Look{}), "outbox.js", step, nil, nil)
		})
	}
}

func TestOutbox_DeliversAReturnedMessageOnceBesideOtherText(t *testing.T) {
	playOutbox(t, "resendWithLaterText")
}

func TestOutbox_AsksBeforeItSendsAnOldMessage(t *testing.T) {
	playOutbox(t, "waitTooLong")
}

func TestOutbox_IsEmptiedByStop(t *testing.T) {
	playOutbox(t, "stopWithMessageInOutbox")
}

func TestOutbox_BelongsToItsUser(t *testing.T) {
	testenv.Essential(t)
	playOutbox(t, "changeUserWithMessageInOutbox")
}

func TestOutbox_DeclinesNoUnseenRequestToConnect(t *testing.T) {
	scenario(t, newAssistant(t).signIn("ann", drive.Look{}), "outbox.js", "writeBeforeConnectAppears", nil, nil)
}

func TestOutbox_ReachesTheWorkingVersion(t *testing.T) {
	b := newBank(t)
	b.play("outbox.js", "writeOnOtherVersion")
	b.checkCalled("note")
}
