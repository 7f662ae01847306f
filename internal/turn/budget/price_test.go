package budget

import (
	"testing"

	"github.com/psych-systems/psych-go/model"
)

func TestCost_PricesOneHourWritesSeparately(t *testing.T) {
	usage := model.Usage{CacheWrite: new(int64(3e6)), CacheWrite1h: new(int64(1e6))}
	price := model.Price{Input: 4, CacheWrite: new(5.0)}
	if got := costOf(price, usage); got != 15 {
		t.Errorf("without a one-hour price the cost is %v, want 15", got)
	}
	price.CacheWrite1h = new(8.0)
	if got := costOf(price, usage); got != 18 {
		t.Errorf("the cost is %v, want 18", got)
	}
	if got, want := worstCase(model.Request{}, price).Cost, 8.0*framingTokens/1e6; got != want {
		t.Errorf("the reservation is %v, want %v", got, want)
	}
}
