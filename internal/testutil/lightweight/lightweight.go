// Package lightweight makes actor systems and SQLite databases cheaper, for tests that create hundreds of them. A test
// package imports it for that side effect. Tests of durability must not import it.
//
// Some tests start their own binary again, and kill that process. Such a child keeps the product's settings, provided that
// it inherits the test's environment. So does a binary that runs benchmarks.
package lightweight

import (
	"os"
	"slices"
	"strings"

	cmap "github.com/orcaman/concurrent-map"

	"github.com/psych-systems/psych-go/internal/storage/synchook"
)

// childVariable is set in the processes that a test starts.
const childVariable = "PSYCH_TEST_CHILD"

// Both settings are plain variables. They change before any test runs, so no goroutine reads them yet.
func init() {
	isChild := os.Getenv(childVariable) != ""
	if err := os.Setenv(childVariable, "1"); err != nil {
		panic(err)
	}
	if isChild || slices.ContainsFunc(os.Args, selectsBenchmarks) {
		return
	}
	// Proto.Actor's registry has 1,024 maps in each actor system, and by default each of them has 32 shards.
	cmap.SHARD_COUNT = 1
	synchook.Pragma = "synchronous(OFF)"
}

// selectsBenchmarks examines one argument of the command line, whose flags are not parsed yet.
func selectsBenchmarks(argument string) bool {
	name, _, _ := strings.Cut(argument, "=")
	return name == "-test.bench"
}
