package conversation

import (
	"context"

	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
)

// StartThread stores the first message of a thread, for a caller that has just searched for the thread and found no
// Run. The Run's ID is then known in advance, so this needs fewer round trips than [Service.Send]. If another request
// has created that Run first, StartThread stores nothing and returns the zero Delivery. It writes no note for the
// idempotency key, so the caller must recognize a repeated message itself.
func (s *Service) StartThread(ctx context.Context, m Message) (Delivery, error) {
	ctx, done := s.MemoryBudget.Ensure(ctx, m.Scope.Tenant)
	defer done()
	m.Conversation = ThreadID(m.Scope, m.Version.Name(), m.Thread)
	d := &delivery{Service: s, Message: m}
	_, delivered, err := d.createFirst(ctx)
	if isConflict(err) {
		return Delivery{}, nil
	}
	return delivered, err
}

// createFirst stores the message as the first Run of a thread, and returns that Run's ID. Normally that is the
// conversation's ID. If a Run with that ID was deleted, the ID must not be reused, so the new Run gets one that
// [runstore.Successor] derives from it. If another request has created the Run first, createFirst returns the conflict
// together with the ID, so that the caller can read that Run.
func (d *delivery) createFirst(ctx context.Context) (id string, _ Delivery, _ error) {
	at := admission.Position{ID: d.Conversation}
	deleted, err := runstore.WasDeleted(ctx, d.Store, d.Scope.Tenant, at.ID)
	if deleted {
		at.Conversation = d.Conversation
		at.ID, _, err = runstore.Successor(ctx, d.Store, d.Scope.Tenant, at.ID)
	}
	if err != nil {
		return "", Delivery{}, err
	}
	delivered, err := d.create(ctx, at, "")
	return at.ID, delivered, err
}
