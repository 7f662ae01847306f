package budget

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// groupLedger is a ledger that can check and store many reservations in one round trip, as the PostgreSQL store does.
type groupLedger interface {
	ReserveWithin(ctx context.Context, budget model.Budget, reservations []journal.Reservation) (stored []bool, err error)
}

// member is a reservation that waits to be sent to the store together with others of its tenant. stored receives one
// value, which is true if the store has confirmed the reservation.
type member struct {
	journal.Reservation
	stored chan bool
}

// reserveInGroup tries to store r together with other reservations of its tenant, and reports whether it did. It is the
// fast path of [Enforcer.reserve]. While one of the tenant's transactions is in flight, new reservations collect in
// q.group. The first Run to get the store lock sends all of them in one round trip.
//
// If the result is false, for whatever reason, the caller must reserve r separately, which shows whether the Run has to
// wait or fail.
func (e *Enforcer) reserveInGroup(ctx context.Context, q *queue, r journal.Reservation) bool {
	ledger, ok := e.Ledger.(groupLedger)
	if !ok {
		return false
	}
	// The application's own store may embed a built-in one and override ReserveUsage. It would still inherit
	// ReserveWithin, and calling that would bypass the override.
	if store, isStore := e.Ledger.(journal.Store); isStore && storeext.EmbedsBuiltIn(store) {
		return false
	}
	own := &member{r, make(chan bool, 1)}
	q.join(own)
	defer q.leave(own)
	select {
	case stored := <-own.stored:
		return stored && ctx.Err() == nil
	case <-ctx.Done():
		return false
	case q.store <- struct{}{}:
		defer func() { <-q.store }()
	}
	if len(own.stored) == 0 { // otherwise the previous group included it
		e.sendGroup(context.WithoutCancel(ctx), ledger, q.take()) // cancelling one Run must not fail the others
	}
	return <-own.stored && ctx.Err() == nil
}

// sendGroup asks the store to save the reservations of a group in one round trip. It then sends each member true if the
// store has confirmed that member's reservation, and false otherwise. If the store returns an error, every member gets
// false, although the store may have saved the reservations. The caller must hold the queue's store lock.
func (e *Enforcer) sendGroup(ctx context.Context, ledger groupLedger, group []*member) {
	var stored []bool
	defer func() {
		for i, member := range group {
			member.stored <- i < len(stored) && stored[i]
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	now := e.Now()
	reservations := make([]journal.Reservation, len(group))
	for i, member := range group {
		reservations[i] = member.Reservation
		reservations[i].Owner = e.Owner
		reservations[i].At = now
	}
	if result, err := ledger.ReserveWithin(ctx, e.Budget(group[0].Tenant), reservations); err == nil {
		stored = result
	}
}

func (q *queue) join(member *member) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.group = append(q.group, member)
}

func (q *queue) leave(leaving *member) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.group = slices.DeleteFunc(q.group, func(other *member) bool { return other == leaving })
}

func (q *queue) take() (group []*member) {
	q.mu.Lock()
	defer q.mu.Unlock()
	group = q.group
	q.group = nil
	return group
}
