// Package mcpwire is an MCP tools client that isolates failures: a failed request returns a [Fault] and affects neither
// the session nor other calls.
//
// It supports Streamable HTTP (revisions 2026-07-28, 2025-11-25, 2025-06-18 and 2025-03-26),
// HTTP+SSE and stdio. [Connect] uses go-sdk only to negotiate the revision. Server data is
// size-limited, kept verbatim and treated as untrusted.
//
// A request that may have executed is never repeated; see [Fault.Sent].
//
// # Servers that misbehave
//
//   - If a server loses a session, the client opens one new session, and resends only requests that were provably not
//     executed.
//   - If a server responds with 400, 409 or 422, the client probes the session and keeps it if it works.
//   - If a server responds oddly to the 2026-07-28 probe, the client falls back to initialize. It remembers the
//     revision for a day, unless an outage could explain the response, as with a 503.
//   - If a server responds to notifications/initialized with an HTTP error, the client sends it again before each
//     listing, until it is accepted.
//   - If a server refuses or ends its notification stream, the client reopens it with backoff and lists tools again; no
//     call waits for it.
//   - If a server cuts a response after an event ID, the client resumes it if the revision allows.
//   - If a server cuts a response that cannot be resumed, the client sends a request that changes nothing, such as
//     tools/list, up to twice more; a tools/call is unknown. With HTTP+SSE, the connection repeats a listing once, in a
//     new session.
//   - If a server is a process that does not respond to the probe, the client pings it, and falls back to initialize
//     once it responds to that, or after half of the connect timeout, at most 15 s.
//   - If a server sends too much, compressed or not, the client stops reading at the response size limit and fails that
//     request.
package mcpwire
