// Package leaseholder keeps one node's lease in a [membership.Leases]. [Start] joins, renews the lease and reports each new
// list of live members.
//
// Check [Membership.Valid] before any action that only an owner may take. A member for which Valid is false is
// called fenced. Valid becomes false two thirds of a lease after the last successful renewal was sent, by the
// process's monotonic clock, even if all goroutines are paused. The store expires a lease one full lease after
// it executed the renewal, by its own clock.
//
// The holder is therefore fenced a third of a lease before the lease expires, despite delays, pauses and
// partitions, provided that both clocks run at about the same rate and neither jumps forward by more than a
// third of a lease. This does not hold if the host freezes its monotonic clock, as in system sleep or VM
// migration. In that case, owned data is protected only if its store compares epochs on each write.
//
// # States
//
//	joining   the lease is held, and no member list has arrived yet
//	member    the lease is renewed
//	draining  like member, but peers assign it no new work
//	fenced    the lease is lost; this Membership no longer renews it
//	left      the lease was released
//
// # Losing membership
//
// A member is lost when it fails to renew in time ([*membership.Fenced]), when the store reports that its lease expired
// or was revoked ([*membership.Lost]), or when it has reached too few peers for longer than a lease ([*membership.Isolated]). Too
// few means less than half of the members, counting itself, or exactly half if that half excludes the oldest
// member. An isolated member releases its lease, so that the others need not wait for it to expire. A lost
// member stops its work, and may call [Start] again.
package leaseholder
