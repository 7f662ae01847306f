package rejoin_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/internal/cluster/rejoin"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// unlisted hides the members from the check before a join, as if they joined at the same moment.
type unlisted struct{ membership.Leases }

func (unlisted) Members(context.Context) ([]membership.Member, error) { return nil, nil }

func joinWithKey(t *testing.T, leases membership.Leases, name, key string) (*rejoin.Member, error) {
	member := rejoin.New(rejoin.Options{Leases: leases, Lease: 9 * time.Second, Changed: func([]membership.Member) {}, Logger: zap.NewNop()})
	t.Cleanup(member.Stop)
	return member, member.Join(t.Context(), membership.Member{ID: rejoin.MemberID(name, key), Node: name})
}

func TestJoin_ComparesIdentityKeys(t *testing.T) {
	for name, test := range map[string]struct {
		first, second              string
		concurrent, killed, reject bool
	}{
		"same key":                {first: "a1", second: "a1"},
		"other key":               {first: "a1", second: "b2", reject: true},
		"other key, concurrently": {first: "a1", second: "b2", concurrent: true, reject: true},
		"other key, after a kill": {first: "a1", second: "b2", killed: true},
		"member without a key":    {second: "b2"},
		"node without a key":      {first: "a1"},
	} {
		t.Run(name, func(t *testing.T) {
			testenv.Bubble(t, func(t *testing.T) {
				store := memory.New()
				first, err := joinWithKey(t, store.Open(), "n1", test.first)
				if err != nil {
					t.Fatal(err)
				}
				if test.killed {
					first.Stop()
				}
				var leases membership.Leases = store.Open()
				if test.concurrent {
					leases = unlisted{leases}
				}
				_, err = joinWithKey(t, leases, "n2", test.second)
				if (err != nil) != test.reject {
					t.Fatalf("Join = %v", err)
				}
				if !test.reject {
					return
				}
				members, _ := store.Open().Members(t.Context())
				if !strings.Contains(err.Error(), `node "n1"`) || len(members) != 1 || !first.Valid() {
					t.Errorf("after %q, the members are %v", err, members)
				}
			})
		})
	}
}
