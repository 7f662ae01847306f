// Package carrier executes other nodes' requests on local connections. Each request runs at most once, and its sender can
// query the outcome.
//
// Each cluster node has one carrier. It accepts requests from the routers of all nodes, passes them to the
// local pool, and stores each response until the router acknowledges it.
//
// # States of a request
//
//	open      passed to the pool
//	answered  the response is stored until the router acknowledges it
//	refused   rejected; it has not run and never will
//	over      passed to the pool, but the response is no longer stored
//
// # Messages in
//
// messages.Carry, messages.Inquire, messages.Settled, messages.Piece and
// messages.PieceTaken from routers; messages.Catalogue, messages.CallDone,
// messages.Connections and messages.Disconnected from the pool; Disowned
// from the node.
//
// # Messages out
//
// messages.Taken, messages.Refused, messages.Answered, messages.Heard, messages.Piece and messages.PieceTaken
// to routers; the accepted requests, messages.CancelCall and messages.Retire to the pool.
//
// # At most once
//
// A duplicate request gets the same reply as the first. If an inquiry or cancellation names a request that has
// not arrived, the carrier permanently rejects that ID, so the router can safely retry under a new ID. A
// request is also rejected if it is for another instance of the node or for a connection that the node does
// not own, or if this release does not support it. A node that has lost its lease (a fenced node) rejects new
// requests for connections, but still responds to inquiries and delivers the results of calls in flight.
//
// # Limits
//
// Each node may have a limited number of open requests; the excess is rejected as busy. Unacknowledged
// responses and the records of finished requests expire after five minutes, or sooner, oldest first, if there
// are too many. Package chunks limits chunked messages.
//
// # What is lost on restart
//
// The results of open requests; their routers are notified immediately. The repeatable calls among them are
// cancelled, because their routers send them again. Incomplete chunked messages are sent again.
package carrier
