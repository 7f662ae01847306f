package interop_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/everything"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/typescript"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
)

// server is a running third-party server. Only the test's goroutine may call Order, Stop and Start.
type server interface {
	Origin() string
	// Requests returns the requests received, across restarts, oldest first.
	Requests() []mcptest.Request
	// Ran returns how often a tool has run, across restarts.
	Ran(tool string) int
	// Order sends a command. "add NAME" and "remove NAME" change the tools and notify clients, "end" closes
	// the notification streams cleanly, and unknown commands do nothing. When it returns, Requests and Ran are
	// up to date.
	Order(order string)
	// CutStreams aborts the notification streams.
	CutStreams()
	// Stop kills the server, dropping its connections and state.
	Stop()
	// Start starts it again at the same address.
	Start()
}

// peer describes one configuration of a third-party server.
type peer struct {
	start     func(testing.TB) server
	path      string
	transport messages.Transport
	// revision is the protocol revision that must be negotiated.
	revision string
	// tools holds the names of its tools, sorted.
	tools string
	// echo returns the arguments and expected result of the "echo" tool for a text.
	echo func(text string) (arguments, result string)
	// slow names a tool that runs until the server stops.
	slow, slowArguments string
	// customTools is set if the server has this project's test tools; see package typescript.
	customTools bool
	// notifies is set if the server sends change notifications. closesStream is set if it can close the
	// notification stream cleanly.
	notifies, closesStream bool
	// sessions is set if the server issues sessions. sessionState is set if a tool can keep state in a
	// session.
	sessions, sessionState bool
	// resumes is set if a call's response stream can be resumed.
	resumes bool
	// unknown is the error kind for a call of an unknown tool.
	unknown failure.Kind
}

// testTools lists this project's test tools.
const testTools = "add counter echo fail gone grow slow whoami"

// customPeer returns a peer that serves this project's test tools.
func customPeer(start func(testing.TB) server, revision string, unknown failure.Kind) peer {
	return peer{
		start: start, path: "/mcp", transport: messages.TransportHTTP, revision: revision, tools: testTools,
		echo: func(text string) (string, string) { return fmt.Sprintf(`{"text":%q}`, text), text },
		slow: "slow", slowArguments: `{}`, customTools: true, unknown: unknown,
	}
}

// listens reports whether the peer opens a notification stream on request.
func (p peer) listens() bool { return p.notifies || p.sessions }

func (p peer) notifying() peer { p.notifies = true; return p }
func (p peer) closing() peer   { p.closesStream = true; return p }
func (p peer) stateful() peer  { p.sessions, p.sessionState = true, true; return p }

// scripted is a server implemented by a Node.js script.
type scripted struct{ *npm.Server }

func (s scripted) Ran(tool string) int { return s.Printed("ran " + tool) }

func typescriptServer(mode typescript.Mode) func(testing.TB) server {
	return func(t testing.TB) server { return scripted{typescript.Start(t, mode)} }
}

// reference is server-everything. It does not log tool executions, so Ran counts the calls received.
type reference struct{ *npm.Server }

func (r reference) Ran(tool string) int {
	count := 0
	for _, request := range r.Requests() {
		if request.About(mcptest.CallOf(tool)) {
			count++
		}
	}
	return count
}

func everythingIn(mode, path string, transport messages.Transport, revision string) peer {
	return peer{
		start: func(t testing.TB) server { return reference{everything.Serve(t, mode)} },
		path:  path, transport: transport, revision: revision,
		echo: func(text string) (string, string) { return fmt.Sprintf(`{"message":%q}`, text), "Echo: " + text },
		slow: "trigger-long-running-operation", slowArguments: `{"duration":60,"steps":1}`, sessions: true,
		resumes: transport == messages.TransportHTTP,
		tools: "echo get-annotated-message get-env get-resource-links get-resource-reference get-structured-content get-sum " +
			"get-tiny-image gzip-file-as-resource simulate-research-query toggle-simulated-logging toggle-subscriber-updates " +
			"trigger-long-running-operation",
	}
}

var peers = map[string]peer{
	"server-everything":           everythingIn(everything.StreamableHTTP, "/mcp", messages.TransportHTTP, "2025-11-25"),
	"server-everything, HTTP+SSE": everythingIn(everything.SSE, "/sse", messages.TransportSSE, "2025-11-25"),

	"TypeScript SDK 1, stateful":  customPeer(typescriptServer(typescript.FirstStateful), "2025-11-25", failure.KindMcpToolError).notifying().closing().stateful(),
	"TypeScript SDK 1, stateless": customPeer(typescriptServer(typescript.FirstStateless), "2025-11-25", failure.KindMcpToolError),
	"TypeScript SDK 1, HTTP+SSE":  overSSE(customPeer(typescriptServer(typescript.FirstSSE), "2025-11-25", failure.KindMcpToolError).notifying()),

	"TypeScript SDK 2, stateful": customPeer(typescriptServer(typescript.SecondStateful), "2025-11-25", failure.KindMcpProtocolError).notifying().closing().stateful(),
	"TypeScript SDK 2":           customPeer(typescriptServer(typescript.SecondModern), "2026-07-28", failure.KindMcpProtocolError).notifying(),
	"TypeScript SDK 2, streams":  customPeer(typescriptServer(typescript.SecondStream), "2026-07-28", failure.KindMcpProtocolError).notifying(),

	"Go SDK, stateless":       customPeer(goSDK(true, false), "2026-07-28", failure.KindMcpProtocolError).notifying(),
	"Go SDK, stateless, JSON": customPeer(goSDK(true, true), "2026-07-28", failure.KindMcpProtocolError).notifying(),
	"Go SDK, stateful":        customPeer(goSDK(false, false), "2025-11-25", failure.KindMcpProtocolError).notifying().stateful(),
	"Go SDK, stateful, JSON":  customPeer(goSDK(false, true), "2025-11-25", failure.KindMcpProtocolError).notifying().stateful(),

	"mcp-go":            customPeer(mcpGo(mcpGoModern), "2026-07-28", failure.KindMcpProtocolError).notifying(),
	"mcp-go, stateful":  customPeer(mcpGo(mcpGoStateful), "2025-11-25", failure.KindMcpProtocolError).notifying().stateful(),
	"mcp-go, stateless": customPeer(mcpGo(mcpGoStateless), "2025-11-25", failure.KindMcpProtocolError),

	"Python SDK 1, stateful":  customPeer(pythonSuite("mcp1", "sdk1_server.py", "http"), "2025-11-25", failure.KindMcpToolError).notifying().stateful(),
	"Python SDK 1, stateless": customPeer(pythonSuite("mcp1", "sdk1_server.py", "stateless"), "2025-11-25", failure.KindMcpToolError),
	"Python SDK 1, HTTP+SSE":  overSSE(customPeer(pythonSuite("mcp1", "sdk1_server.py", "sse"), "2025-11-25", failure.KindMcpToolError).notifying()),
	"Python SDK 2":            customPeer(pythonSuite("mcp2", "sdk2_server.py", "http"), "2026-07-28", failure.KindMcpToolError).notifying(),
	"Python FastMCP":          customPeer(pythonSuite("mcp2", "fastmcp_server.py", "http"), "2026-07-28", failure.KindMcpToolError).notifying(),
}

func overSSE(p peer) peer {
	p.path, p.transport, p.sessions, p.sessionState = "/sse", messages.TransportSSE, true, true
	return p
}
