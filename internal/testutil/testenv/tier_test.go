package testenv_test

import (
	"flag"
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// skipRecorder notes a skip instead of ending the test.
type skipRecorder struct {
	testing.TB
	skipped bool
}

func (r *skipRecorder) Skip(...any) { r.skipped = true }

// checkTiers calls mark in a subtest of each tier, and compares the tiers in which it does not skip.
func checkTiers(t *testing.T, mark func(testing.TB, string), want string) {
	t.Helper()
	wasShort := testing.Short()
	defer func() { testfail.On(t, flag.Set("test.short", fmt.Sprint(wasShort))) }()
	var running []string
	for _, tier := range []string{"quick", "gate", "full"} {
		t.Run(tier, func(t *testing.T) {
			t.Setenv("PSYCH_TIER", tier)
			testfail.On(t, flag.Set("test.short", fmt.Sprint(tier != "full")))
			recorder := &skipRecorder{TB: t}
			mark(recorder, "is an example")
			if !recorder.skipped {
				running = append(running, tier)
			}
		})
	}
	if got := fmt.Sprint(running); got != want {
		t.Errorf("the test runs in %s, want %s", got, want)
	}
}

func TestGate_SkipsOnlyInTheQuickTier(t *testing.T) {
	checkTiers(t, testenv.Gate, "[gate full]")
}

func TestEssential_KeepsAHeavyTestInTheGate(t *testing.T) {
	testenv.Essential(t)
	checkTiers(t, testenv.Heavy, "[gate full]")
}

// This test follows an essential one, whose mark must not apply to it.
func TestHeavy_RunsOnlyInTheFullTier(t *testing.T) {
	checkTiers(t, testenv.Heavy, "[full]")
}
