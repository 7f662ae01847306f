package httpapi_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestApprove_CoversOnlyTheMessagesThatItHasSeen(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name   string
		steers bool
		// seen is the field of the Run that the approval sends, or "".
		seen     string
		isPutOff bool
	}{
		{"no message", false, "", false},
		{"no seen", true, "", true},
		{"only the wait is seen", true, "waits.0.first_seq", true},
		{"the message is seen", true, "seq", false},
	} {
		for _, waits := range []bool{false, true} {
			t.Run(fmt.Sprint(test.name, " ", waits), func(t *testing.T) {
				t.Parallel()
				s := newFixture(t)
				s.dropOrders()
				id := s.deliver("/v1/runs", object{"spec": "support", "input": "drop 7", "wait": true})
				if test.steers {
					s.deliver("/v1/conversations/"+id+"/messages", object{"input": "Do not", "mode": "steer"})
				}
				body := object{"call_id": "c7", "wait": waits}
				if test.seen != "" {
					body["seen"] = s.do("cho", "GET", "/v1/runs/"+id, nil).Get(test.seen).Int()
				}
				for range 2 { // a repeat gets the same notice
					got := s.do("cho", "POST", "/v1/runs/"+id+"/approve", body)
					if got.status != 200 || strings.Contains(got.Get("put_off").Str, "may request the call again") != test.isPutOff {
						t.Fatalf("got %d %s", got.status, got.Raw)
					}
				}
				if run := s.awaitStatus("cho", id, "completed"); (run.Get("refused.0.rule").Str == "@message") != test.isPutOff {
					t.Errorf("the Run is %s", run.Raw)
				}
			})
		}
	}
}
