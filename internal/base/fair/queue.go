package fair

import "slices"

// Queue holds each tenant's items in order, and serves the tenants in turn. For example, a1, a2, a3 and b1 leave as a1,
// b1, a2 and a3. The zero value is empty. It is not safe for concurrent use.
type Queue[T any] struct {
	items map[string][]T
	// turns lists the tenants that have items, in the order in which they are served.
	turns []string
}

// Push adds an item after the tenant's others.
func (q *Queue[T]) Push(tenant string, item T) {
	if q.items == nil {
		q.items = map[string][]T{}
	}
	if len(q.items[tenant]) == 0 {
		q.turns = append(q.turns, tenant)
	}
	q.items[tenant] = append(q.items[tenant], item)
}

// Of returns a tenant's items, which the caller may replace in place.
func (q *Queue[T]) Of(tenant string) []T { return q.items[tenant] }

// Tenants returns the number of tenants that have items.
func (q *Queue[T]) Tenants() int { return len(q.turns) }

// Next returns the item whose turn it is. The queue must not be empty.
func (q *Queue[T]) Next() T { return q.items[q.turns[0]][0] }

// Remove removes the item of [Queue.Next]. Its tenant keeps the turn unless the item was served.
func (q *Queue[T]) Remove(served bool) {
	tenant := q.turns[0]
	q.items[tenant] = q.items[tenant][1:]
	switch {
	case len(q.items[tenant]) == 0:
		delete(q.items, tenant)
		q.turns = q.turns[1:]
	case served:
		q.turns = append(q.turns[1:], tenant)
	}
}

// Skip passes the turn to the next tenant, and keeps the item of [Queue.Next]. The queue must not be empty.
func (q *Queue[T]) Skip() { q.turns = append(q.turns[1:], q.turns[0]) }

// DeleteFunc removes a tenant's items for which matches returns true.
func (q *Queue[T]) DeleteFunc(tenant string, matches func(T) bool) {
	if left := slices.DeleteFunc(q.items[tenant], matches); len(left) > 0 {
		q.items[tenant] = left
		return
	}
	delete(q.items, tenant)
	q.turns = slices.DeleteFunc(q.turns, func(other string) bool { return other == tenant })
}
