package limiter

// fairQueue is a semaphore that serves waiting tenants round-robin.
type fairQueue struct {
	free int
	// waiting holds each tenant's tickets in arrival order. turns lists the waiting tenants in the order in
	// which they will be served.
	waiting map[string][]*ticket
	turns   []string
}

// ticket is one call of Enter.
type ticket struct {
	tenant, server string
	stage          stage
	// admitted is closed when the work may start.
	admitted chan struct{}
}

type stage int

const (
	waitingForServer  stage = iota
	waitingForProcess       // has a server slot
	admitted                // has both slots
	released
)

// acquire takes a slot, or queues v and returns false.
func (l *fairQueue) acquire(v *ticket) bool {
	if l.free > 0 {
		l.free--
		return true
	}
	if l.waiting == nil {
		l.waiting = map[string][]*ticket{}
	}
	if len(l.waiting[v.tenant]) == 0 {
		l.turns = append(l.turns, v.tenant)
	}
	l.waiting[v.tenant] = append(l.waiting[v.tenant], v)
	return false
}

// release frees a slot and returns the ticket that receives it, or nil.
func (l *fairQueue) release() *ticket {
	for len(l.turns) > 0 {
		tenant := l.turns[0]
		l.turns = l.turns[1:]
		next := l.pop(tenant)
		if len(l.waiting[tenant]) > 0 {
			l.turns = append(l.turns, tenant)
		} else {
			delete(l.waiting, tenant)
		}
		if next != nil {
			return next
		}
	}
	l.free++
	return nil
}

// pop removes and returns a tenant's oldest ticket that still waits, or nil.
func (l *fairQueue) pop(tenant string) *ticket {
	for len(l.waiting[tenant]) > 0 {
		next := l.waiting[tenant][0]
		l.waiting[tenant] = l.waiting[tenant][1:]
		if next.stage != released {
			return next
		}
	}
	return nil
}
