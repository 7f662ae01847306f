package etcd_test

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"sync/atomic"
	"testing"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/etcd"
	"github.com/psych-systems/psych-go/cluster/membership/membershiptest"
)

func TestMain(m *testing.M) { os.Exit(membershiptest.Main(m, openStore)) }

// openStore uses the URL's path as the key prefix.
func openStore(ctx context.Context, address string) (membership.Leases, error) {
	at, err := url.Parse(address)
	if err != nil {
		return nil, err
	}
	prefix := at.Path
	at.Path = ""
	return etcd.Open(ctx, etcd.Options{Endpoints: []string{at.String()}, Prefix: prefix})
}

func TestStore_FailureScenarios(t *testing.T) {
	server := start(t)
	var clusters atomic.Int64
	membershiptest.Stories(t, membershiptest.Store{
		Cluster: func(*testing.T) string { return fmt.Sprintf("%s/story%d/", server.URL(), clusters.Add(1)) },
		Open:    openStore, Crash: server.Crash, Resume: server.Resume,
	})
}
