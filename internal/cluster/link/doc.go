// Package link secures the transport between nodes. It accepts only valid messages from nodes of the same cluster;
// anything else closes the sender's stream.
//
// [Configure] sets up Proto.Actor's remote package with mutual TLS 1.3 (package mutualtls), size limits, and
// an interceptor at each end of a stream that validates every message first. Proto.Actor itself trusts its
// peers: an unknown type, an index out of range or a missing target crashes the process, and a peer can stop
// any actor. Only these messages are accepted:
//
//	message                                  target
//	cluster.ActivationRequest                the placement actor
//	cluster.ActivationResponse               a future
//	cluster.ActivationTerminated             the event stream
//	cluster.GossipRequest                    the gossip actor, with the content removed
//	cluster.GossipResponse                   a future, with the content removed
//	actor.Watch, Unwatch, Terminated         addressable actors
//	actor.DeadLetterResponse                 futures and addressable actors
//	[Options.Types]                          futures and addressable actors
//
// Addressable actors are those that the placement actor started, and those that [Options.Targets] allows.
// Anything else is rejected: the stream closes with a status that gives the reason, and [Refusals] counts it.
// Logs are rate-limited and contain no peer-supplied text except a type name. A batch is accepted or rejected
// as a whole, and other streams are not affected.
//
// A peer cannot impersonate another: its certificate must cover its address, and every sender, watcher and
// activation in its messages must be at that address. Only the peer that received a request may respond, once;
// late responses are dropped. Gossip is emptied on arrival, because Proto.Actor would evict any member that a
// peer reports as having left. Only leases decide membership.
//
// Outgoing messages are checked too, so that a local mistake drops and logs one message instead of closing a
// stream. Only futures and addressable actors may send to peers, and only addressable actors may watch remote
// actors. While [Options.Valid] is false, a node neither sends nor receives.
//
// This package does not limit the number of requests from a peer; the receiving actors do.
package link
