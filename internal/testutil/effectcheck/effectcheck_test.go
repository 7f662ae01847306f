package effectcheck

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

type (
	common struct{}
	rare   struct{}
)

// recorder keeps the error of a test that is meant to fail.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Errorf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestRequire_FailsUntilEveryDeclaredEffectIsProduced(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, source := range map[string]string{
		"effect.go":       "func (common) isEffect() {}; func (other) String() {}; func isEffect() {}",
		"feature.go":      "func (r *rare) isEffect() {}",
		"machine_test.go": "func (fake) isEffect() {}",
	} {
		testfail.On(t, os.WriteFile(name, []byte("package machine; "+source), 0o600))
	}
	tally := New(t)
	lastSeed := 0
	runCase := func(seed int) {
		lastSeed = seed
		tally.Add(common{})
		if seed == 5 {
			tally.Add(&rare{})
		}
	}

	short := &recorder{TB: t}
	tally.Require(short, 4, runCase)
	if !strings.Contains(short.failure, ": rare;") {
		t.Errorf("after four cases, the failure is %q", short.failure)
	}
	tally.Require(t, 100, runCase)
	if lastSeed != 5 {
		t.Errorf("ran %d cases, want 5", lastSeed)
	}
}
