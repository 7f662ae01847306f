package processlimit

import (
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/fair"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/messages"
)

// retryGrace is how late a Run's retry may be before the Run no longer counts as waiting.
const retryGrace = 15 * time.Second

// Request describes the stdio servers of a Run's turn.
type Request struct {
	Tenant  string
	RunID   string
	Started time.Time
	// IsNew means that the Run has not started a turn. IsChild means that it is a sub-agent's Run.
	IsNew, IsChild bool
	// RetryWithin is the longest delay after which the Run repeats a rejected request.
	RetryWithin time.Duration
	Servers     []Server
}

// Server is one stdio server of a [Request].
type Server struct {
	Alias    string
	Key      messages.PoolKey
	Session  string
	Optional bool
}

func (s Server) id() toolcall.ProcessID { return toolcall.ProcessOf(s.Key, s.Session) }

// Booking is the result of [Limiter.Book]. Its zero value holds no slots and rejects no server.
type Booking struct {
	// Errors holds, by alias, why the Run must not contact a server in this attempt.
	Errors map[string]error
	// Need is the message to send to the pool if the Run has to wait, and otherwise nil.
	Need *toolcall.ProcessNeeded

	limiter *Limiter
	demand  *demand
	// booked lists the slots that [Booking.Release] has yet to release.
	booked []toolcall.ProcessID
}

// Book takes slots for all of a turn's servers, or for none. limit is the tenant's max_processes.
//
// If too few slots are free, every server gets a [failure.Busy]. An optional server that can never fit beside the others
// gets a [failure.McpServerUnreachable], and needs no slot. If the required servers can never fit, those of a new Run get a
// [failure.SpecInvalid]. Any other Run waits then, because it has work to lose and the limit may be raised again.
func (l *Limiter) Book(request Request, limit int) Booking {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.growTotal(limit)
	d := &demand{tenant: request.Tenant, limit: limit, runID: request.RunID, started: request.Started}
	b := Booking{Errors: map[string]error{}, limiter: l, demand: d}
	for _, server := range request.Servers {
		if !server.Optional {
			d.add(server.id())
		}
	}
	if exceeded := l.exceededBy(len(d.wanted), limit); exceeded != "" && request.IsNew {
		what := fmt.Sprintf("the Spec needs %d stdio processes at the same time", len(d.wanted))
		b.reject(request, modeltext.Failure(failure.KindSpecInvalid, what, ", but "+exceeded+"; raise that limit", nil))
		return b
	}
	l.addOptional(&b, request.Servers)
	d.holdsSlots = request.IsChild || slices.ContainsFunc(d.wanted, l.hasPrivateSlot)

	if request.IsNew {
		if w := l.drainedFor(d); w != nil {
			l.wait(&b, request, shortage{nodeFull: w.lack.nodeFull})
			return b
		}
	}
	if missing := l.missing(d); missing > 0 {
		if lack := l.admit(d, missing); lack.count > 0 {
			l.wait(&b, request, lack)
			return b
		}
		l.restartWaits(d)
	}
	l.grant(&b)
	return b
}

// add adds a process to a demand. Two aliases may name the same one.
func (d *demand) add(id toolcall.ProcessID) {
	if !slices.Contains(d.wanted, id) {
		d.wanted = append(d.wanted, id)
	}
}

func (l *Limiter) hasPrivateSlot(id toolcall.ProcessID) bool {
	return id.IsPrivate() && l.slots[id] != nil
}

// exceededBy describes the limit that count processes of one tenant exceed even on an empty node. It returns "" if they fit.
func (l *Limiter) exceededBy(count, limit int) string {
	if count > limit {
		return fmt.Sprintf("max_processes is %d", limit)
	}
	if count > l.total {
		return fmt.Sprintf("serve.processes is %d", l.total)
	}
	if lacking := lackingOnNode(&fair.Counter{}, "", count, l.total); lacking > 0 {
		return fmt.Sprintf("serve.processes is %d, of which one tenant gets %d", l.total, count-lacking)
	}
	return ""
}

// addOptional adds the optional servers to a booking's demand, in the Spec's order, and rejects those that can never fit. A
// private process that is already running keeps its slot in any case, so such servers come first.
func (l *Limiter) addOptional(b *Booking, servers []Server) {
	d := b.demand
	for _, server := range servers {
		if l.hasPrivateSlot(server.id()) {
			d.add(server.id())
		}
	}
	for _, server := range servers {
		if slices.Contains(d.wanted, server.id()) {
			continue
		}
		exceeded := l.exceededBy(len(d.wanted)+1, d.limit)
		if exceeded == "" {
			d.add(server.id())
			continue
		}
		what := fmt.Sprintf("cannot start %s: the Spec would need %d stdio processes at the same time", server.Key.URL(), len(d.wanted)+1)
		b.Errors[server.Alias] = modeltext.Failure(failure.KindMcpServerUnreachable, what, ", but "+exceeded, nil)
	}
}

// reject sets an error for each server that has none yet.
func (b *Booking) reject(request Request, err error) {
	for _, server := range request.Servers {
		if b.Errors[server.Alias] == nil {
			b.Errors[server.Alias] = err
		}
	}
}

// wait rejects a booking for now, and records that its Run waits.
func (l *Limiter) wait(b *Booking, request Request, lack shortage) {
	d := b.demand
	b.Need = &toolcall.ProcessNeeded{
		Tenant:     d.tenant,
		NodeFull:   lack.nodeFull,
		Count:      lack.count,
		Keep:       l.keptFrom(d),
		Running:    len(d.wanted) - l.missing(d),
		HasPrivate: slices.ContainsFunc(d.wanted, l.hasPrivateSlot),
		Until:      time.Now().Add(request.RetryWithin + retryGrace),
	}
	for _, server := range request.Servers {
		if !server.id().IsPrivate() && b.Errors[server.Alias] == nil {
			b.Need.Awaited = append(b.Need.Awaited, server.Key)
		}
	}
	firstMissing := slices.IndexFunc(d.wanted, func(id toolcall.ProcessID) bool { return l.slots[id] == nil })
	b.reject(request, lack.errorFor(d.wanted[max(firstMissing, 0)], d.limit))
	l.setPinned(d, true)
	if len(d.wanted) > 1 {
		l.addWaiter(d, lack, b.Need.Until)
	}
}

func (l *Limiter) grant(b *Booking) {
	d := b.demand
	l.removeWaiters(d.tenant, func(w *waiter) bool { return w.runID == d.runID })
	l.bookings++
	for _, id := range d.wanted {
		l.update(id, func(s *slot) {
			s.bookings++
			s.lastBooking = l.bookings
			s.pinned = false
		})
	}
	b.booked = d.wanted
}

func (l *Limiter) setPinned(d *demand, pinned bool) {
	for _, id := range d.wanted {
		if l.hasPrivateSlot(id) {
			l.update(id, func(s *slot) { s.pinned = pinned })
		}
	}
}

// Release is called once the servers have listed their tools. From then on, each slot lasts only as long as its process.
func (b *Booking) Release() {
	if len(b.booked) == 0 {
		return
	}
	b.limiter.mu.Lock()
	defer b.limiter.mu.Unlock()
	for _, id := range b.booked {
		b.limiter.update(id, func(s *slot) { s.bookings-- })
	}
	b.booked = nil
}

// Close releases a Run's latest booking when the Run stops executing. finished is false if it will continue later.
func (b *Booking) Close(finished bool) {
	l := b.limiter
	if l == nil {
		return
	}
	b.Release()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setPinned(b.demand, !finished)
	if finished {
		l.removeWaiters(b.demand.tenant, func(w *waiter) bool { return w.runID == b.demand.runID })
	}
}
