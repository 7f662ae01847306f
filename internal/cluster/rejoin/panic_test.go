package rejoin_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/cluster/membership"
	"github.com/psych-systems/psych-go/cluster/membership/memory"
	"github.com/psych-systems/psych-go/internal/cluster/rejoin"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// panickingLeases panics once in each method that is named in armed.
type panickingLeases struct {
	membership.Leases
	armed sync.Map
}

func (s *panickingLeases) arm(methods ...string) {
	for _, method := range methods {
		s.armed.Store(method, true)
	}
}

func (s *panickingLeases) enter(method string) {
	if _, isArmed := s.armed.LoadAndDelete(method); isArmed {
		panic("planted")
	}
}

func (s *panickingLeases) Join(ctx context.Context, m membership.Member, d time.Duration) (membership.Member, error) {
	s.enter("Join")
	return s.Leases.Join(ctx, m, d)
}

func (s *panickingLeases) Renew(ctx context.Context, id string, d time.Duration) ([]membership.Member, error) {
	s.enter("Renew")
	return s.Leases.Renew(ctx, id, d)
}

func (s *panickingLeases) Members(ctx context.Context) ([]membership.Member, error) {
	s.enter("Members")
	return s.Leases.Members(ctx)
}

func (s *panickingLeases) Leave(ctx context.Context, id string) error {
	s.enter("Leave")
	return s.Leases.Leave(ctx, id)
}

func (s *panickingLeases) Watch(ctx context.Context, changed func()) error {
	s.enter("Watch")
	return s.Leases.Watch(ctx, changed)
}

func TestMember_RejoinsDespitePanics(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		store := &panickingLeases{Leases: memory.New().Open()}
		store.arm("Watch", "Renew", "Changed")
		member := rejoin.New(rejoin.Options{Leases: store, Lease: lease, Changed: func([]membership.Member) { store.enter("Changed") }, Logger: zap.NewNop()})
		defer member.Stop()
		testfail.On(t, member.Join(t.Context(), membership.Member{ID: "a", Node: "a"}))
		epoch := member.Self().Epoch
		time.Sleep(lease)

		store.arm("Members", "Join", "Leave")
		testfail.On(t, store.Leases.Leave(t.Context(), "a"))
		time.Sleep(2 * lease)
		if !member.Valid() || member.Self().Epoch == epoch {
			t.Errorf("the member did not rejoin: %v", member.Err())
		}
		for method := range store.armed.Range {
			t.Errorf("%s was not called", method)
		}
	})
}
