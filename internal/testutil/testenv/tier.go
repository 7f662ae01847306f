// Package testenv gives tests access to the repository and assigns them to a tier.
//
// Each tier also runs the tests of the tiers before it:
//
//   - The quick tier ("make test", which passes -short) needs only Go.
//   - The gate ("make check", which passes -short and sets PSYCH_TIER=gate) adds the tests that call [Gate] or [Essential].
//   - The full tier ("make test-all", or a plain "go test") adds the tests that call [Heavy].
//
// A test that only chooses how many cases to try uses [testing.Short], which is true in the first two tiers.
//
// Two comments at the top of a file tell the Makefile what to compile:
//
//   - "//testenv:gate", followed by a reason, leaves the file's whole package out of a plain "make test".
//   - "//testenv:race" selects the tests of a file in test/e2e for the race detector, which would make all of them too slow.
package testenv

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

type tier int

const (
	quickTier tier = iota
	gateTier
	fullTier
)

func currentTier() tier {
	switch {
	case !testing.Short():
		return fullTier
	case os.Getenv("PSYCH_TIER") == "gate":
		return gateTier
	default:
		return quickTier
	}
}

// IsQuick reports whether this is the quick tier. A test uses it to leave out only some of its cases, such as those
// that need the sandbox.
func IsQuick() bool { return currentTier() == quickTier }

// Gate skips the test in the quick tier. It is for a test that takes seconds, or needs PostgreSQL or the sandbox.
// The reason completes the sentence "This test", as in "needs PostgreSQL".
func Gate(tb testing.TB, reason string) {
	tb.Helper()
	if IsQuick() {
		tb.Skip(reason + "; run make check")
	}
}

// Heavy skips the test except in the full tier, or in the gate if the test is [Essential]. It is for a test that takes
// long, needs a third party's program, or tries generated cases that a seed cannot repeat. The reason is as for [Gate].
func Heavy(tb testing.TB, reason string) {
	tb.Helper()
	if _, isEssential := essential.Load(topLevelName(tb)); isEssential {
		Gate(tb, reason)
	} else if currentTier() != fullTier {
		tb.Skip(reason + "; run make test-all")
	}
}

// essential has the names of the tests that have called [Essential].
var essential sync.Map

// Essential keeps a top-level test and its subtests in the gate, although they or their helpers call [Heavy]. It is for a
// check of access that needs a browser, for example. Call it first.
func Essential(t *testing.T) {
	t.Helper()
	if t.Name() != topLevelName(t) {
		t.Fatal("only a top-level test can call testenv.Essential")
	}
	essential.Store(t.Name(), true)
}

func topLevelName(tb testing.TB) string {
	name, _, _ := strings.Cut(tb.Name(), "/")
	return name
}

// LargePeer skips the test except in "make test-peers". It is for a test against a large outside program, such as an old
// release. The reason is as for [Gate].
func LargePeer(tb testing.TB, reason string) {
	tb.Helper()
	if os.Getenv("PSYCH_LARGE_PEERS") == "" {
		tb.Skip(reason + "; run make test-peers")
	}
}

// Bulky skips the test under the race detector. It is for a test that passes large data through one Run or request at a
// time. The detector would make it far slower, and has little concurrency to check there.
func Bulky(tb testing.TB) {
	tb.Helper()
	if raceEnabled {
		tb.Skip("is too slow for the race detector")
	}
}

// Computing marks a test that mostly computes, for several seconds. It is both [Bulky] and [Heavy].
func Computing(tb testing.TB) {
	tb.Helper()
	Bulky(tb)
	Heavy(tb, "computes for a long time")
}

// gatePrograms are the programs that a test can need without becoming [Heavy]. tools/need-gate installs them.
var gatePrograms = []string{"awk", "bash", "bwrap", "curl", "jq", "nsenter", "openssl", "python3", "sqlite3", "unshare"}

// Program returns the path of an external program. The test then belongs to the [Gate] if the program is a small one,
// such as bwrap, and is otherwise [Heavy].
func Program(tb testing.TB, name string) string {
	tb.Helper()
	if slices.Contains(gatePrograms, name) {
		Gate(tb, "needs "+name)
	} else {
		Heavy(tb, "needs "+name)
	}
	path, err := exec.LookPath(name)
	if err != nil {
		Unavailable(tb, "this test needs "+name+", which is not installed")
	}
	return path
}

// Unavailable skips a test whose prerequisite is missing. With CI=true it fails the test
// instead, so that CI cannot lose coverage silently. The quick tier must pass with only Go
// installed, so it always skips; the gate runs the same test again.
func Unavailable(tb testing.TB, reason string) {
	tb.Helper()
	if os.Getenv("CI") == "true" && !IsQuick() {
		tb.Fatal("NOT TESTED: " + reason)
	}
	tb.Skip("NOT TESTED: " + reason)
}
