// Package testfail fails a test on an unexpected error. It has no dependencies, so public test helpers can import it.
package testfail

// T is a test or a property check.
type T interface {
	Helper()
	Error(args ...any)
	Fatal(args ...any)
}

// On ends a test at the caller's line unless err is nil. A label, such as "Close:", precedes the error.
func On(t T, err error, label ...any) {
	if err != nil {
		t.Helper()
		t.Fatal(append(label, err)...)
	}
}

// Note is like [On], but lets the test continue, so a cleanup or any goroutine may call it.
func Note(t T, err error, label ...any) {
	if err != nil {
		t.Helper()
		t.Error(append(label, err)...)
	}
}
