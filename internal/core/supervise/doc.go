// Package supervise restarts failed actors with backoff, stops those that keep failing, and ensures that every pending
// request gets a reply.
//
// An actor with children embeds [Restarts], which restarts a failed child after an exponential backoff with
// jitter, and stops it after too many failures in a minute. An actor that serves requests uses [Answering],
// which tracks pending requests in a [Ledger] and fails them if the actor panics or stops. [NewSystem] returns
// an actor system that never logs message contents.
package supervise
