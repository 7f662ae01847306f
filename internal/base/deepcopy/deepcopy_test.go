package deepcopy_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/base/deepcopy"
)

type node struct {
	Bytes  []byte
	Lists  map[string][]int
	Next   *node
	Nested []node
	At     time.Time
}

func sample() node {
	return node{
		Bytes:  []byte("a"),
		Lists:  map[string][]int{"full": {1}, "empty": {}, "nil": nil},
		Next:   &node{Bytes: []byte("b")},
		Nested: []node{{Bytes: []byte("c")}},
		At:     time.Unix(1, 0),
	}
}

func TestOf_SharesNothing(t *testing.T) {
	original := sample()
	copied := deepcopy.Of(original)
	if !reflect.DeepEqual(copied, original) {
		t.Fatalf("got %+v, want %+v", copied, original)
	}
	copied.Bytes[0] = 'x'
	copied.Lists["full"][0] = 2
	delete(copied.Lists, "nil")
	copied.Next.Bytes[0] = 'x'
	copied.Nested[0].Bytes[0] = 'x'
	if !reflect.DeepEqual(original, sample()) {
		t.Errorf("the original has become %+v", original)
	}
}
