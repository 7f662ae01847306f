// Package servers_test tests whole Runs against MCP servers and A2A peers: OAuth, secrets, the network, stdio, tasks and tools.
package servers_test

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
