package link

import "sync"

// maxPending is the capacity of each of the two maps (young and old) in pendingRequests. It exceeds the number
// of requests in flight. A request that gets no response is forgotten only after at least maxPending later
// requests.
const maxPending = 1 << 17

// pendingRequests records which peer each request was sent to. Proto.Actor numbers futures sequentially, so
// without this table a peer could guess an ID and respond to a request that was sent to another peer. The zero
// value is ready to use, and it is safe for concurrent use.
type pendingRequests struct {
	mu         sync.Mutex
	young, old map[string]string // future ID to peer address
}

func (q *pendingRequests) add(id, address string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.young == nil || len(q.young) >= maxPending {
		q.old = q.young
		q.young = map[string]string{}
	}
	q.young[id] = address
}

// peerOf returns the address that a request was sent to, or "" if it is not pending.
func (q *pendingRequests) peerOf(id string) string {
	q.mu.Lock()
	defer q.mu.Unlock()
	if address, ok := q.young[id]; ok {
		return address
	}
	return q.old[id]
}

func (q *pendingRequests) remove(id string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.young, id)
	delete(q.old, id)
}
