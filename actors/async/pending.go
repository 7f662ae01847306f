package async

import (
	"context"
	"time"
)

// pending is a job or timer whose message the actor has not yet passed to [Group.Take]. A group keeps these in
// a linked list, which allocates much less than a map of timers and a parent context would.
type pending struct {
	done Done
	// cancel is set for a job, and timer is set for a timer.
	cancel context.CancelFunc
	timer  *time.Timer

	next *pending
	// link is the address of the pointer that refers to this element in the list. It is nil once the element
	// is removed.
	link **pending
}

func (g *Group) add() *pending {
	p := &pending{next: g.pending, link: &g.pending}
	p.done = Done{group: g, source: p}
	if p.next != nil {
		p.next.link = &p.next
	}
	g.pending = p
	return p
}

// remove unlinks p from its group's list, and reports whether p was in the list.
func (p *pending) remove() bool {
	if p.link == nil {
		return false
	}
	if *p.link = p.next; p.next != nil {
		p.next.link = p.link
	}
	p.next, p.link = nil, nil
	return true
}

func (p *pending) send() { p.done.group.send(&p.done) }

// stop cancels p and discards its message.
func (p *pending) stop() {
	p.remove()
	if p.timer != nil {
		p.timer.Stop()
	} else {
		p.cancel()
	}
}
