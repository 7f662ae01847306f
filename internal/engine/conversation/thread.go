package conversation

import (
	"context"

	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/internal/storage/runstore"
)

// StartThread records the first message of a thread in which the caller has found no Run. It is cheaper than
// [Service.Send], because the message has only one possible place. If that place is taken, it records nothing and returns
// the zero Delivery. It does not note the key, so the caller must recognize a repeated message itself.
func (s *Service) StartThread(ctx context.Context, m Message) (Delivery, error) {
	ctx, done := s.Memory.Ensure(ctx, m.Scope.Tenant)
	defer done()
	m.Conversation = ThreadID(m.Scope, m.Version.Name(), m.Thread)
	d := &delivery{Service: s, Message: m}
	_, delivered, err := d.createFirst(ctx)
	if isConflict(err) {
		return Delivery{}, nil
	}
	return delivered, err
}

// createFirst admits the first Run of a thread, and returns its ID even after a conflict. The Run gets the conversation's
// ID, or a successor of that ID if a deleted Run had it.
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
