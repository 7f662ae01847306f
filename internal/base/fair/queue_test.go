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
	for q.NumKeys() > 0 {
		item := q.Next()
		if q.Remove(item[1] != '-'); item[1] != '-' {
			served = append(served, item)
		}
	}
	if want := []string{"a1", "b1", "a2", "b2", "a3"}; !slices.Equal(served, want) || len(q.items) > 0 {
		t.Errorf("served %v, want %v; %v remain", served, want, q.items)
	}
}

func TestQueue_SkipsAndDeletes(t *testing.T) {
	var q Queue[string]
	for _, item := range []string{"a1", "a2", "a3", "b1", "c1"} {
		q.Push(item[:1], item)
	}
	q.Skip()
	q.DeleteFunc("a", func(item string) bool { return item == "a2" })
	q.DeleteFunc("b", func(string) bool { return true })
	q.DeleteFunc("absent", func(string) bool { return true })
	var served []string
	for q.NumKeys() > 0 {
		served = append(served, q.Next())
		q.Remove(true)
	}
	if want := []string{"c1", "a1", "a3"}; !slices.Equal(served, want) || len(q.items) > 0 {
		t.Errorf("served %v, want %v; %v remain", served, want, q.items)
	}
}
