package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

func TestStop_EndsEveryVersion(t *testing.T) {
	newBank(t).play("stopping.js", "stopFromOtherVersion")
}

func TestStop_IsRepeatedUntilItArrives(t *testing.T) {
	b := newBank(t)
	b.play("stopping.js", "loseStop")
	b.checkCalled("note")
}

func TestChat_ShowsTheWritesOfAStoppedProgram(t *testing.T) {
	b := newBank(t)
	b.play("stopping.js", "stopProgram")
	checkAccessible(t, b.page)
}

func TestChat_ShowsTheWritesOfAStoppedSubAgent(t *testing.T) {
	newBank(t).play("stopping.js", "stopSubAgent")
}

func TestRegenerate_ListsWritesAndMarksRepeats(t *testing.T) {
	b := newBank(t)
	b.play("stopping.js", "openRegenerate")
	checkAccessible(t, b.page)
	b.checkCalled("note", `{"n":1}`, `{"n":2}`)
	b.play("stopping.js", "regenerateAndEdit")
}

func TestChat_KeepsInputOrAsksFirst(t *testing.T) {
	page := newAssistant(t).signIn("ann", drive.Look{})
	for _, step := range []string{"reloadWhileFileIsRead", "leaveDuringEdit", "connectWithFile"} {
		scenario(t, page, "stopping.js", step, object{}, nil)
	}
}

func TestRetry_IgnoresADoubleClickAndReportsALostRequest(t *testing.T) {
	newBank(t).play("stopping.js", "cancelWithDoubleClick")
}
