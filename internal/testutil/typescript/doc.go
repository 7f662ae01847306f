// Package typescript runs MCP servers on loopback that are built with the official TypeScript SDKs: version 1
// (@modelcontextprotocol/sdk) and version 2 (@modelcontextprotocol/server and /node). Both are pinned by
// package-lock.json.
//
// # Tools
//
//	echo {text}   returns the text
//	add {a, b}    returns {"sum": …} as structured content only
//	fail          returns an error
//	slow          blocks until the release command
//	counter       counts its calls in the session
//	whoami        returns the request's Authorization header
//	grow {name}   adds a tool and notifies clients
//	gone          exists for tests to remove
//
// A tool prints "ran NAME" when it runs.
//
// # Commands
//
// The server returned by [Start] accepts these commands. The last two need a stateful mode.
//
//	add NAME      adds a tool and notifies clients
//	remove NAME   removes a tool and notifies clients
//	release       unblocks slow
//	end           closes the notification streams gracefully
//	forget        deletes the sessions but leaves their streams open
package typescript
