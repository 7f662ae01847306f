package harness

import (
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const (
	// ChaosSeed names the environment variable that sets the seed of a randomized test.
	ChaosSeed = testenv.SeedVariable
	// ChaosTenants is the number of tenants in a chaos test.
	ChaosTenants = 50
	// ChaosDeadline limits each Run.
	ChaosDeadline = 10 * time.Second
	// ChaosGrace allows for restart backoff before a Run records its end.
	ChaosGrace = 15 * time.Second
)

// Seed returns the seed in the variable [ChaosSeed], or a random one. It logs the seed.
func Seed(t testing.TB) uint64 {
	t.Helper()
	return testenv.Seed(t)
}

// Eventually waits up to [testenv.HangTimeout] for a condition and reports an error if it stays false.
func Eventually(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testenv.HangTimeout); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Errorf("timed out waiting until %s", what)
			return
		}
	}
}

// WaitFor is [Eventually] without a description.
func WaitFor(t testing.TB, holds func() bool) {
	t.Helper()
	Eventually(t, "the condition holds", holds)
}

// WaitUntil is like [Eventually], but stops the test if the condition stays false.
func WaitUntil(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testenv.HangTimeout); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting: %s", what)
		}
	}
}
