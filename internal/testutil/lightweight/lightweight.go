// Package lightweight makes actor systems and SQLite databases cheaper, for tests that create hundreds of them. A test
// package imports it for that side effect. Tests of durability must not import it.
//
// Some tests start their own binary again, and kill that process. Such a child keeps the product's settings, as does any
// other binary that "go test" has not started, and one that runs benchmarks.
package lightweight

import (
	"os"
	"slices"
	"strings"

	cmap "github.com/orcaman/concurrent-map"

	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

// Both settings are plain variables. They change before any test runs, so no goroutine reads them yet.
func init() {
	startedByGoTest := hasFlag("-test.paniconexit0") // the go command always passes this flag
	if !startedByGoTest || hasFlag("-test.bench") {
		return
	}
	// Proto.Actor's registry has 1,024 maps in each actor system, and by default each of them has 32 shards.
	cmap.SHARD_COUNT = 1
	sqliteconn.SyncPragma = "synchronous(OFF)"
}

// hasFlag searches the command line, whose flags are not parsed yet.
func hasFlag(name string) bool {
	return slices.ContainsFunc(os.Args, func(argument string) bool {
		return argument == name || strings.HasPrefix(argument, name+"=")
	})
}
