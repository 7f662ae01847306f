package postgres_test

import (
	"context"
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/membershiptest"
	"github.com/psych-systems/psych-go/cluster/membership/postgres"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
)

// start starts a server, and checks for leaked goroutines when the test ends.
func start(t *testing.T) *postgrestest.Server {
	t.Helper()
	t.Cleanup(func() { goleak.VerifyNone(t) })
	return postgrestest.Start(t)
}

func TestStore_Contract(t *testing.T) {
	server := start(t)
	membershiptest.Run(t, func(t *testing.T) func() membership.Leases {
		url := server.Database()
		return func() membership.Leases {
			store, err := postgres.Open(context.Background(), url)
			if err != nil {
				t.Fatal(err)
			}
			return store
		}
	})
}
