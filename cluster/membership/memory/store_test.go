package memory_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/membershiptest"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
)

func TestStore_Contract(t *testing.T) {
	t.Cleanup(func() { goleak.VerifyNone(t) })
	membershiptest.Run(t, func(*testing.T) func() membership.Leases {
		cluster := memory.New()
		return func() membership.Leases { return cluster.Open() }
	})
}
