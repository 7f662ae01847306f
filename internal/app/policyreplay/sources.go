package policyreplay

import (
	"context"
	"errors"

	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/trust"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// sourceCacheBytes is the memory budget for the indexes of trusted(x).
const sourceCacheBytes = 512 << 20

// sources returns what serves trusted(x) for a recorded call, under the new rules.
func (r *replay) sources(ctx context.Context, c *call) gate.Sources {
	return trust.Reader{Store: r.Store, Rules: r.rules, Cache: r.indexes, Sessions: &r.sessions}.Sources(ctx, c.position)
}

// hasSources reports whether a Run can be a gateway call whose result a call in the tested period trusts.
func (t *tester) hasSources(run journal.RunInfo) bool {
	return run.Kind == journal.KindGateway && run.ChangedAt.After(t.Since.Add(-inventory.SessionCall.Lifetime)) &&
		trust.Needed(t.Gate(run.Scope.Tenant), t.Policy != nil)
}

// join adds a gateway call to its session, if it has one.
func (t *tester) join(ctx context.Context, id string) error {
	run, err := runstore.Start(ctx, t.Store, id)
	if run == nil || run.ClientSession == "" {
		return err
	}
	return t.sessions.Propose(ctx, run, 0, id)
}

// sessions is the [trust.Sessions] of a test. It is built from the Runs, because the recorded rules may not have kept lists.
type sessions struct {
	calls map[sessionKey][]string
	count int
}

type sessionKey struct {
	scope        messages.Scope
	spec, digest string
}

// Call implements [trust.Sessions].
func (s *sessions) Call(_ context.Context, run *journal.RunStarted, n int) (string, error) {
	if ids := s.calls[sessionKey{run.Scope, run.Spec, run.ClientSession}]; n < len(ids) {
		return ids[n], nil
	}
	return "", nil
}

// Propose implements [trust.Sessions]. Runs are tested one at a time, so it appends.
func (s *sessions) Propose(_ context.Context, run *journal.RunStarted, _ int, id string) error {
	if s.count++; s.count > maxClientNotes {
		return errors.New("gateway sessions have too many calls; test one tenant at a time, or a shorter period")
	}
	key := sessionKey{run.Scope, run.Spec, run.ClientSession}
	s.calls[key] = append(s.calls[key], id)
	return nil
}
