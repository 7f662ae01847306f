package console_test

import (
	"fmt"
	"testing"
)

func TestGuard_IgnoresAClickOnWhatHasMoved(t *testing.T) {
	// Each scenario ends by approving the order 2, to show that the button has become usable.
	for _, name := range []string{
		"insertCardAbove", "cancelCardAbove", "removeLastCard", "shiftWithoutEvent", "useKeyboardAndTouch", "closeList", "replaceCardInChat",
	} {
		t.Run(name, func(t *testing.T) {
			d := newDesk(t)
			scenario(t, d.page, "guard.js", name, nil, nil)
			d.checkCalled("refund", refundOf(2))
		})
	}
}

func TestGuard_KeepsASecondClickFromTheNextRun(t *testing.T) {
	d := newDesk(t)
	scenario(t, d.page, "guard.js", "clickTwice", nil, nil)
	d.checkCalled("refund", refundOf(1))
}

func TestGuard_CoversEveryKindOfDecision(t *testing.T) {
	d := newDesk(t)
	scenario(t, d.page, "guard.js", "clickEveryKind", nil, nil)
	d.checkCalled("refund")
}

func TestGuard_DoesNotPauseForScrollingOrDistantText(t *testing.T) {
	d := newDesk(t)
	scenario(t, d.page, "guard.js", "scrollAndStream", nil, nil)
	d.checkCalled("refund", refundOf(6))
}

func TestGuard_DoesNotPauseForTheChoiceOfASeries(t *testing.T) {
	b := newBankWithSeries(t)
	b.play("guard.js", "chooseSeries")
	b.checkCalled("pay", `{"order":0}`, `{"order":1}`)
}

func TestGuard_DoesNotPauseForASelectionOfCalls(t *testing.T) {
	d := newDesk(t)
	scenario(t, d.page, "guard.js", "selectCalls", nil, nil)
	if refunds := len(d.called("refund")); refunds != 12 {
		t.Errorf("the desk has received %d refunds, want 12", refunds)
	}
}

func refundOf(order int) string {
	return fmt.Sprintf(`{"order":%d,"amount":15,"currency":"EUR","reason":"broken"}`, order)
}
