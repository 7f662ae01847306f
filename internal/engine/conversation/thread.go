package conversation

import (
	"context"

	"github.com/psych-systems/psych-go/internal/engine/admission"
)

// StartThread records the first message of a thread in which the caller has found no Run. It is cheaper than
// [Service.Send], because the message has only one possible place. If that place is taken, it records nothing and returns
// the zero Delivery. It does not note the key, so the caller must recognize a repeated message itself.
func (s *Service) StartThread(ctx context.Context, m Message) (Delivery, error) {
	ctx, done := s.Memory.Ensure(ctx, m.Scope.Tenant)
	defer done()
	d := &delivery{Service: s, Message: m, store: s.Admitter.Store}
	delivered, err := d.create(ctx, admission.Position{ID: ThreadID(m.Scope, m.Version.Name(), m.Thread)}, "")
	if isConflict(err) {
		return Delivery{}, nil
	}
	return delivered, err
}
