package targets

import (
	"errors"
	"testing"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// Each node reads its own configuration, so the sender may list a URL while the connection's node does not.
func TestTargetInRun_AnOperatorsSpecNeedsNoListingOnAnotherNode(t *testing.T) {
	f := newFixture(t)
	var err error
	f.Registry, err = registry.Load(t.Context(), storeext.Features{}, nil, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	f.Authors = registry.Authors{Registry: f.Registry}
	otherNode := policy.NewPlanes(&policy.Policy{}, nil)
	for name, c := range map[string]struct {
		started journal.RunStarted
		want    error
	}{
		"a Spec from Go":      {},
		"an operator's draft": {started: journal.RunStarted{Draft: true, Metadata: map[string]string{runstore.DraftOwnerLabel: acme.Tenant}}},
		"an admin's draft":    {started: journal.RunStarted{Draft: true}, want: messages.ErrStaleKey},
	} {
		c.started.Scope = acme
		target, err := f.TargetInRun(t.Context(), &c.started, f.located(spec.Server{Name: "crm", Identity: true}), "")
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		key, err := messages.PoolKeyOf(target.GetKey())
		if err != nil {
			t.Fatal(err)
		}
		if err := otherNode.AdmitTarget(key, target); !errors.Is(err, c.want) {
			t.Errorf("%s: the other node returned %v, want %v", name, err, c.want)
		}
	}
}
