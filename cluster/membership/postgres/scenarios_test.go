package postgres_test

import (
	"context"
	"os"
	"testing"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/membershiptest"
	"github.com/psych-systems/psych-go/cluster/membership/postgres"
)

func TestMain(m *testing.M) { os.Exit(membershiptest.Main(m, openStore)) }

func openStore(ctx context.Context, address string) (membership.Leases, error) {
	return postgres.Open(ctx, address)
}

func TestStore_FailureScenarios(t *testing.T) {
	server := start(t)
	membershiptest.Stories(t, membershiptest.Store{
		Cluster: func(*testing.T) string { return server.Database() }, Open: openStore, Crash: server.Crash, Resume: server.Resume,
	})
}
