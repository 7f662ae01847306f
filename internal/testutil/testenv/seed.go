package testenv

import (
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
)

// SeedVariable names the environment variable that sets the seed of a randomized test. The Makefile sets it from SEED.
const SeedVariable = "PSYCH_CHAOS_SEED"

// Seed returns the seed in [SeedVariable], or a random one if that is empty. It logs the seed.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	seed := rand.Uint64()
	if given := os.Getenv(SeedVariable); given != "" {
		var err error
		if seed, err = strconv.ParseUint(given, 10, 64); err != nil {
			tb.Fatalf("invalid %s: %v", SeedVariable, err)
		}
	}
	tb.Logf("%s=%d", SeedVariable, seed)
	return seed
}

// Random returns a generator that starts from the test's [Seed]. It is safe for concurrent use.
func Random(tb testing.TB) *rand.Rand {
	tb.Helper()
	return SharedRandom(Seed(tb))
}

// SharedRandom returns a generator that is safe for concurrent use. The seed determines the numbers, but not which
// goroutine gets each of them.
func SharedRandom(seed uint64) *rand.Rand {
	return rand.New(&lockedSource{source: rand.NewPCG(seed, 0)})
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
