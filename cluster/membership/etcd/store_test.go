package etcd_test

import (
	"context"
	"fmt"
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/etcd"
	"github.com/psych-systems/psych-go/cluster/membership/membershiptest"
	"github.com/psych-systems/psych-go/internal/testutil/etcdtest"
)

// start starts a server, and checks for leaked goroutines when the test ends.
func start(t *testing.T) *etcdtest.Server {
	t.Helper()
	t.Cleanup(func() { goleak.VerifyNone(t) })
	return etcdtest.Start(t)
}

func TestStore_Contract(t *testing.T) {
	server := start(t)
	clusters := 0
	membershiptest.Run(t, func(t *testing.T) func() membership.Leases {
		clusters++
		o := etcd.Options{Endpoints: []string{server.URL()}, Prefix: fmt.Sprintf("/test%d/", clusters)}
		return func() membership.Leases {
			store, err := etcd.Open(context.Background(), o)
			if err != nil {
				t.Fatal(err)
			}
			return store
		}
	})
}
