package gateway

import "sync"

// slots counts the requests in progress by key. The zero value is ready.
type slots[K comparable] struct {
	mu    sync.Mutex
	count map[K]int
}

// acquire takes a slot and reports true, unless the key already has limit slots.
func (s *slots[K]) acquire(key K, limit int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count[key] >= limit {
		return false
	}
	if s.count == nil {
		s.count = map[K]int{}
	}
	s.count[key]++
	return true
}

// release frees a slot that acquire has taken.
func (s *slots[K]) release(key K) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count[key]--; s.count[key] == 0 {
		delete(s.count, key)
	}
}
