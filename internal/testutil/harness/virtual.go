package harness

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// Virtual runs test in a testing/synctest bubble with its own in-memory network. The mcptest
// servers and the runtimes from [Start] that are given its t use that network. Virtual fails
// if a goroutine is still blocked after the cleanups.
//
// Servers with [mcptest.TLS] cannot run in a bubble: golang.org/x/net/http2 pools channels
// for the whole process.
func Virtual(t *testing.T, test func(t testing.TB)) {
	t.Helper()
	nettest.Virtual(t, test)
}
