package fair

import (
	"slices"
	"testing"
)

func TestQueue_ServesTenantsInTurn(t *testing.T) {
	var q Queue[string]
	for _, item := range []string{"a1", "a-", "a2", "a3", "b1", "b2", "c-"} {
		q.Push(item[:1], item)
	}
	var served []string
	for q.Tenants() > 0 {
		item := q.Next()
		if q.Remove(item[1] != '-'); item[1] != '-' {
			served = append(served, item)
		}
	}
	if want := []string{"a1", "b1", "a2", "b2", "a3"}; !slices.Equal(served, want) || len(q.items) > 0 {
		t.Errorf("served %v, want %v; %v remain", served, want, q.items)
	}
}
