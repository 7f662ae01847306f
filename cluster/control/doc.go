// Package control implements a node's status and drain endpoint, which accepts only
// clients with a cluster certificate.
//
// [Serve] exposes a [Node] over mutual TLS 1.3 (package mutualtls), and [Dial] returns a [Client] for it. Both
// use HTTP/1.1 and JSON:
//
//	GET  /readyz   200 or 503, a Readiness
//	GET  /cluster  200, a Cluster: the nodes, and what this one owns
//	POST /drain    200 when the node has drained; concurrent requests share one drain
//
// An error response is {"error": {"kind", "message"}}, with a kind from package failure. Requests have no
// body. The server limits header size and open connections, and disconnects slow clients. A drain continues if
// its caller disconnects, and is canceled when the server closes.
//
// The endpoint does not depend on actors; the Node supplies all status information.
package control
