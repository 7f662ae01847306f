package demo

import (
	"strings"
	"testing"
)

func TestRemovedArgs(t *testing.T) {
	for _, test := range []struct{ original, current, want string }{
		{"runtime demo", "runtime demo", ""},
		{"shop agents demo --json", "agents demo --json", "agents"},
		{"shop -v agents demo", "shop demo", "-v agents"},
		{"shop demo --own-flag", "shop demo", ""},
		{"shop", "shop demo", ""},
	} {
		if got := strings.Join(removedArgs(strings.Fields(test.original), strings.Fields(test.current)), " "); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
