package eval

import (
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/internal/turn/evalcase"
)

func newIdlePlayer(entries int) *player {
	recorded := &evalcase.Case{Calls: slices.Repeat([]evalcase.Call{{Tool: "order"}}, entries)}
	return &player{c: &Case{Case: recorded}, used: make([]bool, entries)}
}

func TestBest_RanksOneEntryForEachCallInTheRecordedOrder(t *testing.T) {
	const calls = 400
	p := newIdlePlayer(calls)
	ranked := 0
	for call := range calls {
		found := p.best("order", false, func(i int) []float64 {
			ranked++
			return []float64{boolToFloat(i != call), boolToFloat(p.used[i])}
		})
		if found != call {
			t.Fatalf("call %d got entry %d", call, found)
		}
		p.used[found] = true
	}
	if ranked != calls {
		t.Errorf("%d calls ranked %d entries", calls, ranked)
	}
}

func TestBest_PrefersTheFirstUnusedEntryAndThenTheLastUsed(t *testing.T) {
	for _, rank := range []float64{0, 1} {
		p := newIdlePlayer(3)
		p.used[1] = true
		var got []int
		for range 4 {
			found := p.best("order", false, func(int) []float64 { return []float64{rank} })
			p.used[found] = true
			got = append(got, found)
		}
		if !slices.Equal(got, []int{0, 2, 2, 2}) {
			t.Errorf("with the rank %v, the calls got the entries %v", rank, got)
		}
	}
}
