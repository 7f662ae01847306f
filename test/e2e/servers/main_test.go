// Package servers_test tests whole Runs against MCP servers and A2A peers: OAuth, secrets, the network, stdio, tasks and tools.
package servers_test

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction(testenv.GossipThrottle))
}
