package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

func TestSeries_IsGivenOnTheCardAndEndedInChat(t *testing.T) {
	b := newBank(t)
	testfail.On(t, b.runtime.Reload(nil, approval.Rules{Series: approval.Series{Tools: []string{"bank__pay"}}}, loopback))
	b.play("series.js", "giveSeries")
	checkAccessible(t, b.page)
	b.play("series.js", "endSeries")
	b.checkCalled("pay", `{"order":1,"amount":1}`, `{"order":2,"amount":1}`)
}
