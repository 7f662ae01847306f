package processes

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/release"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestCheckLeases_NamesOnlyReleasesBeforeThePrevious(t *testing.T) {
	for owner, named := range map[string]string{
		"owner_abc":                             "(0.5.0 or earlier)",
		"owner_abc_v0.9.0_s":                    "(0.9.0)",
		"owner_abc_v0.15.0+dev_s":               "(0.15.0+dev)",
		"owner_abc_v" + release.Previous + "_s": "",
		"owner_abc" + release.Tag:               "",
		"owner_abc_v99.0.0":                     "",
		"a program's own name":                  "",
	} {
		err := CheckLeases([]storeext.Lease{{Owner: "owner_self" + release.Tag}, {Owner: owner}})
		if named == "" {
			if err != nil {
				t.Errorf("%s: %v", owner, err)
			}
			continue
		}
		if text := fmt.Sprint(err); !strings.Contains(text, named) || !strings.Contains(text, release.Previous) {
			t.Errorf("%s: got %v, want an error that names %s and %s", owner, err, named, release.Previous)
		}
	}
}

func TestRetryUntilExpired_FailsOnlyBesideALiveProcess(t *testing.T) {
	const lease = 10 * time.Second
	for _, isAlive := range []bool{false, true} {
		testenv.Bubble(t, func(t *testing.T) {
			start := time.Now()
			errOpened := errors.New("the attempt got past the check")
			err := RetryUntilExpired(t.Context(), func() error {
				renewed := start
				if isAlive {
					renewed = time.Now().Truncate(time.Second)
				}
				if time.Since(renewed) >= lease {
					return errOpened
				}
				old := storeext.Lease{Owner: "owner_abc_v0.15.0_s", Until: renewed.Add(lease).UnixMilli()}
				return fmt.Errorf("cannot open the store: %w", CheckLeases([]storeext.Lease{old}))
			})
			waited := time.Since(start)
			if isAlive && (failure.KindOf(err) != failure.KindBusy || waited != time.Second) {
				t.Errorf("beside a live process: got %v after %v", err, waited)
			}
			if !isAlive && (!errors.Is(err, errOpened) || waited != lease) {
				t.Errorf("after a kill: got %v after %v", err, waited)
			}
		})
	}
}
