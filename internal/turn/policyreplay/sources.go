package policyreplay

import (
	"context"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// sourceCacheBytes is the memory budget for the indexes of trusted(x).
const sourceCacheBytes = 512 << 20

// sources returns what serves trusted(x) for recorded calls, under a tenant's new rules.
func (t *tester) sources(rules gate.Rules) trust.Reader {
	return trust.Reader{Store: t.Store, Rules: rules, Cache: t.indexes, Sessions: &t.sessions}
}

// hasSources reports whether a Run can be a gateway call whose result a call in the tested period trusts.
func (t *tester) hasSources(run journal.RunInfo) bool {
	return run.Kind == journal.KindGateway && run.ChangedAt.After(t.Since.Add(-inventory.SessionCall.Lifetime)) &&
		trust.Needed(t.Gate(run.Scope.Tenant), t.Policy != nil)
}

// join adds a gateway call to its session, if it has one.
func (t *tester) join(ctx context.Context, id string) error {
	run, err := runstore.Start(ctx, t.Store, id)
	if run == nil {
		return err
	}
	return t.sources(t.Gate(run.Scope.Tenant)).Join(ctx, trust.Position{RunID: id, Run: run})
}
