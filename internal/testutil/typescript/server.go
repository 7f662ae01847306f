package typescript

import (
	"embed"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/npm"
)

// Mode selects a server's SDK version and transport.
type Mode string

// The modes.
const (
	// FirstStateful uses SDK version 1 with Streamable HTTP and sessions.
	FirstStateful Mode = "first stateful"
	// FirstStateless uses SDK version 1 with Streamable HTTP and without sessions.
	FirstStateless Mode = "first stateless"
	// FirstTasks is FirstStateful with tools that use tasks, progress and elicitation.
	FirstTasks Mode = "first tasks"
	// FirstSSE uses SDK version 1 with HTTP+SSE.
	FirstSSE Mode = "first sse"
	// FirstTasksSSE is FirstSSE with the tools of FirstTasks.
	FirstTasksSSE Mode = "first tasks sse"
	// SecondStateful uses SDK version 2 with sessions, as in revisions before 2026-07-28.
	SecondStateful Mode = "second stateful"
	// SecondModern uses SDK version 2 with protocol revision 2026-07-28.
	SecondModern Mode = "second modern"
	// SecondStream is like SecondModern, but sends each response as an event stream.
	SecondStream Mode = "second stream"
)

// modes holds the script of each mode, and the script's argument.
var modes = map[Mode]struct{ sdk, how string }{
	FirstStateful:  {"first", "stateful"},
	FirstStateless: {"first", "stateless"},
	FirstTasks:     {"first", "tasks"},
	FirstSSE:       {"first", "sse"},
	FirstTasksSSE:  {"first", "tasks-sse"},
	SecondStateful: {"second", "stateful"},
	SecondModern:   {"second", "auto"},
	SecondStream:   {"second", "sse"},
}

var (
	//go:embed package.json package-lock.json
	packages embed.FS
	//go:embed first.mjs second.mjs tasks.mjs tools.mjs
	scripts embed.FS
)

// Start runs a server until the test ends; its endpoint is /mcp, or /sse in mode
// [FirstSSE]. See package npm for what happens on a machine without Node.js.
func Start(tb testing.TB, mode Mode) *npm.Server {
	tb.Helper()
	sdk := modes[mode].sdk
	how := modes[mode].how
	if sdk == "" {
		tb.Fatalf("there is no mode %q", mode)
	}
	directory := npm.Install(tb, "typescript", packages)
	return npm.Serve(tb, directory, npm.Scripts(tb, directory, scripts)+"/"+sdk+".mjs", how)
}

// StdioCommand returns the command of a stdio server with the tools of [FirstTasks]. Its tasks finish without
// the "release" command.
func StdioCommand(tb testing.TB) []string {
	tb.Helper()
	directory := npm.Install(tb, "typescript", packages)
	return []string{"node", directory + "/" + npm.Scripts(tb, directory, scripts) + "/first.mjs", "tasks-stdio"}
}
