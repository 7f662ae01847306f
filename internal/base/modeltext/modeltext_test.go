package modeltext

import (
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/psych-systems/psych-go/failure"
)

func TestOf(t *testing.T) {
	full := Failure(failure.KindBusy, "the pool is full", "; raise pool.size", io.EOF)
	slow := With(errors.New("it exceeded timeouts.x"), "it timed out")
	if full.Error() != "the pool is full; raise pool.size" || !errors.Is(full, io.EOF) {
		t.Errorf("the operator gets %q", full)
	}
	for want, err := range map[string]error{
		"the pool is full":                       full,
		"cannot call (the pool is full); verify": fmt.Errorf("cannot call (%w); verify", full),
		"it timed out, and the pool is full":     fmt.Errorf("%w, and %w", slow, full),
		"last: it timed out":                     failure.New(failure.KindBusy, "last: "+slow.Error(), Quoting(slow, nil)),
		"try later":                              With(full, "try later"),
		"the server says; raise pool.size":       failure.New(failure.KindBusy, "the server says; raise pool.size", full),
	} {
		if got := Of(err); got != want {
			t.Errorf("%q becomes %q, want %q", err, got, want)
		}
	}
}
