package connection

import (
	"slices"
	"testing"
	"time"
)

func TestUnknownToolListings_BackOffUntilListChangesOrErrorsStop(t *testing.T) {
	var listings unknownToolListings
	start := time.Date(2031, 1, 1, 0, 0, 0, 0, time.UTC)
	allowed := func(etag string, from, to int) (seconds []int) {
		for second := from; second < to; second++ {
			if listings.allow(etag, start.Add(time.Duration(second)*time.Second)) {
				seconds = append(seconds, second)
			}
		}
		return seconds
	}
	if got := allowed("a", 0, 1200); !slices.Equal(got, []int{0, 2, 6, 14, 30, 62, 126, 254, 510, 810, 1110}) {
		t.Errorf("for an unchanged list: %v", got)
	}
	if got := allowed("b", 1200, 1204); !slices.Equal(got, []int{1200, 1202}) {
		t.Errorf("after a change: %v", got)
	}
	if got := allowed("b", 2000, 2004); !slices.Equal(got, []int{2000, 2002}) {
		t.Errorf("after a pause: %v", got)
	}
}
