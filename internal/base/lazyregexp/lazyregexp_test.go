package lazyregexp

import "testing"

func panics(f func()) (panicked bool) {
	defer func() { panicked = recover() != nil }()
	f()
	return false
}

func TestNew_CompilesImmediatelyInATest(t *testing.T) {
	if !panics(func() { New(`(`) }) {
		t.Error("an invalid pattern went unnoticed")
	}
}

func TestNew_CompilesAtFirstUseElsewhere(t *testing.T) {
	defer func(previous bool) { inTest = previous }(inTest)
	inTest = false
	invalid := New(`(`)
	if got := invalid.String(); got != `(` {
		t.Errorf("the pattern is %q", got)
	}
	if !panics(func() { invalid.MatchString("") }) {
		t.Error("an invalid pattern was used")
	}
	if got := New(`\d+`).FindString("port 80"); got != "80" {
		t.Errorf("found %q, want 80", got)
	}
}
