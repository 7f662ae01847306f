package membershiptest

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// Several scenarios wait for a lease to expire, so the memory store runs them in virtual time. [Run] cannot do that,
// because it starts subtests, which a bubble does not allow.
func TestMemoryStore_Contract(t *testing.T) {
	t.Cleanup(func() { goleak.VerifyNone(t) })
	for name, scenario := range contract {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				cluster := memory.New()
				scenario(t, closeAtCleanup(t, func() membership.Leases { return cluster.Open() }))
			})
		})
	}
}
