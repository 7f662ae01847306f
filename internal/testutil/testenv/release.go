package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// LastRelease is the commit of the newest release.
const LastRelease = "fc915eb6"

// ReleasedBinary marks the test as [Heavy] and returns the path of a release's cmd/runtime.
// It builds the commit from git history, unless .cache/compat has the binary or the variable
// PSYCH_RELEASED_BINARY_<commit> names it. In a clone without that commit, it skips the test.
// A release before [LastRelease] is a [LargePeer].
func ReleasedBinary(tb testing.TB, commit string) string {
	tb.Helper()
	Heavy(tb, "builds release "+commit)
	if commit != LastRelease {
		LargePeer(tb, "builds release "+commit)
	}
	variable := "PSYCH_RELEASED_BINARY_" + commit
	if binary := os.Getenv(variable); binary != "" {
		return binary
	}
	binary := Path(".cache", "compat", "runtime-"+commit)
	err := Once(binary+".lock", binary, func() error {
		if !hasCommit(tb, commit) {
			tb.Skipf("NOT TESTED: commit %s is not in this clone: run git fetch --unshallow or set %s", commit, variable)
		}
		return buildRelease(tb, commit, binary)
	})
	testfail.On(tb, err)
	return binary
}

// ReleasedSource returns a temporary directory with the files of a commit. In a clone without that commit, it skips the test.
func ReleasedSource(tb testing.TB, commit string) string {
	tb.Helper()
	if !hasCommit(tb, commit) {
		tb.Skipf("NOT TESTED: commit %s is not in this clone: run git fetch --unshallow", commit)
	}
	source := tb.TempDir()
	archive := filepath.Join(source, "source.tar")
	testfail.On(tb, execute(tb, root, "git", "archive", "-o", archive, commit))
	testfail.On(tb, execute(tb, source, "tar", "-xf", archive))
	return source
}

func hasCommit(tb testing.TB, commit string) bool {
	return execute(tb, root, "git", "cat-file", "-e", commit+"^{commit}") == nil
}

func buildRelease(tb testing.TB, commit, binary string) error {
	source := ReleasedSource(tb, commit)
	partial := binary + ".partial"
	if err := execute(tb, source, "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", partial, "./cmd/runtime"); err != nil {
		return err
	}
	return os.Rename(partial, binary)
}

func execute(tb testing.TB, dir, program string, args ...string) error {
	command := exec.CommandContext(tb.Context(), program, args...) //nolint:gosec // the arguments come from tests
	command.Dir = dir
	command.Env = buildEnvironment()
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", command, err, output)
	}
	return nil
}
