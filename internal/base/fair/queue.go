package fair

import "slices"

// Queue holds the items of each key in order, and serves the keys in turn. A key is whatever deserves a fair share, such
// as a tenant or a tool. For example, a1, a2, a3 and b1 leave as a1, b1, a2 and a3. The zero value is empty. It is not
// safe for concurrent use.
type Queue[T any] struct {
	items map[string][]T
	// turns lists the keys that have items, in the order in which they are served.
	turns []string
}

// Push adds an item after the key's others.
func (q *Queue[T]) Push(key string, item T) {
	if q.items == nil {
		q.items = map[string][]T{}
	}
	if len(q.items[key]) == 0 {
		q.turns = append(q.turns, key)
	}
	q.items[key] = append(q.items[key], item)
}

// Of returns a key's items, which the caller may replace in place.
func (q *Queue[T]) Of(key string) []T { return q.items[key] }

// NumKeys returns the number of keys that have items.
func (q *Queue[T]) NumKeys() int { return len(q.turns) }

// Next returns the item whose turn it is. The queue must not be empty.
func (q *Queue[T]) Next() T { return q.items[q.turns[0]][0] }

// Remove removes the item of [Queue.Next]. Its key keeps the turn unless the item was served.
func (q *Queue[T]) Remove(served bool) {
	key := q.turns[0]
	q.items[key] = q.items[key][1:]
	switch {
	case len(q.items[key]) == 0:
		delete(q.items, key)
		q.turns = q.turns[1:]
	case served:
		q.turns = append(q.turns[1:], key)
	}
}

// Skip passes the turn to the next key, and keeps the item of [Queue.Next]. The queue must not be empty.
func (q *Queue[T]) Skip() { q.turns = append(q.turns[1:], q.turns[0]) }

// DeleteFunc removes a key's items for which matches returns true.
func (q *Queue[T]) DeleteFunc(key string, matches func(T) bool) {
	if left := slices.DeleteFunc(q.items[key], matches); len(left) > 0 {
		q.items[key] = left
		return
	}
	delete(q.items, key)
	q.turns = slices.DeleteFunc(q.turns, func(other string) bool { return other == key })
}
