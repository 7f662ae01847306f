package processes

import (
	"context"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestLive_WaitsOnlyForLeasesThatAreNotRenewed(t *testing.T) {
	for name, test := range map[string]struct {
		renews           bool
		expires, returns time.Duration
		alive, notices   int
	}{
		"no process":       {},
		"a live process":   {renews: true, expires: time.Hour, returns: time.Second, alive: 1},
		"a killed process": {expires: 10 * time.Second, returns: 10 * time.Second, notices: 1},
		"a long lease":     {expires: time.Hour, returns: maxWait, alive: 1, notices: 1},
	} {
		testenv.Bubble(t, func(t *testing.T) {
			start := time.Now()
			read := func(context.Context) ([]storeext.Lease, error) {
				switch {
				case time.Since(start) >= test.expires:
					return nil, nil
				case test.renews:
					return []storeext.Lease{{Owner: "p", Until: time.Now().Unix()}}, nil
				default:
					return []storeext.Lease{{Owner: "p", Until: 1}}, nil
				}
			}
			notices := 0
			owners, err := Live(t.Context(), read, func() { notices++ })
			if err != nil || len(owners) != test.alive || time.Since(start) != test.returns || notices != test.notices {
				t.Errorf("%s: got %v, %v after %v and %d notices", name, owners, err, time.Since(start), notices)
			}
		})
	}
}
