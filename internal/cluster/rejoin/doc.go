// Package rejoin keeps a process in its cluster across lost leases.
//
// A [leaseholder.Membership] ends with its lease. A [Member] then starts another under the
// same ID, so peers can still fetch the results of calls that the process holds. In between,
// the member is fenced: [Member.Valid] is false.
//
// A fenced member rejoins once the lease store responds and it reaches a majority of the
// current members. It gives up only if the store was closed, another process keeps its name,
// the other members have a different identity key, or a store that is not [membership.Rejoinable] keeps rejecting it.
// A draining member does not rejoin.
package rejoin
