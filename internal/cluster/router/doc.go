// Package router forwards each request to the node that owns its connection, and delivers exactly one reply within a time
// limit.
//
// Each cluster node has one router, to which callers send the requests that a single process would send to its
// pool. A request for a local connection is forwarded to the pool. Any other is sent to the carrier on the
// owning node, and so is the repeat of a write whose node was lost.
//
// # States of a request
//
//	Seeking  queued: the owner is being looked up, or is silent
//	Carried  sent to a node, but not yet acknowledged
//	Taken    accepted by a node, which may have executed it
//
// # Messages in
//
// messages.GetCatalogue, messages.CallTool, messages.ListConnections, messages.Disconnect, messages.CancelCall
// and messages.ReleaseSession from callers; messages.Taken, messages.Refused, messages.Answered,
// messages.Heard, messages.Piece and messages.PieceTaken from carriers; MembersChanged, Moved and Unreachable
// from the node.
//
// # Messages out
//
// Responses to callers; local requests to the pool; messages.Carry, messages.Inquire, messages.Settled,
// messages.Piece and messages.PieceTaken to carriers.
//
// # At most once
//
// A request is assigned to one node at a time, and each attempt has a new ID. A request is sent again only if
// the node rejected the previous ID, which means that the ID will never run, or if repeating the request is
// harmless: a tool listing, or a call marked repeatable. Any other call whose node is lost fails with
// failure.OutcomeUnknown, and so does a write whose repeat fails.
//
// A node that has lost its lease (a fenced node) still reports results, so it does not count as lost for that
// reason alone. The router waits for its results until the node has been silent for [Deps.Budget], its link
// stays closed, or another process has joined at its address. While the router's own node has no lease, new
// requests fail immediately and are reported as not sent.
//
// A node that runs an earlier release rejects requests that it does not support, and the caller gets that
// error immediately.
//
// The router sends each node an Inquire every second, as a heartbeat and to query the requests that are taking
// long. A node that stops responding gets no new requests until it responds again or leaves the cluster, so
// few calls are sent to a dead node. The router's own carrier gets an Inquire only while it has a request, which it can
// lose in a restart. A request for every node, such as messages.Disconnect, is repeated each second under the same ID
// for the nodes that have not responded.
//
// # Limits
//
// A request fails after [Deps.Budget] if no owner is found or the owner is silent. For a Run's tool listing,
// the search for an owner also ends halfway to the deadline. For example, if a listing has 60 seconds and its node
// is lost after 36 seconds, it fails with messages.ErrOwnFault, and the Run starts a new one.
//
// The requests in flight to one node, and those queued for one connection, are limited; the excess fails with
// failure.Busy. One tenant cannot use all of a node's limit, and tenants take turns to look up owners and to
// send chunks. Other nodes' tool lists are cached up to a size limit, and the least recently used are evicted.
//
// # What is lost on restart
//
// Pending requests fail, and calls that were sent are reported as unknown. Late responses to them are
// acknowledged and dropped.
package router
