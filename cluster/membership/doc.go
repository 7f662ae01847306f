// Package membership defines the store in which the nodes of a cluster hold their leases ([Leases]). Only leases decide
// membership; heartbeats between nodes do not.
//
// A node stops acting as a member two thirds of a lease after it sent its last successful renewal. The store expires the
// lease one full lease after it executed that renewal, by its own clock. So the node has stopped before its peers can
// consider it dead, provided that both clocks run at about the same rate.
//
// A node loses its membership if it fails to renew in time ([*Fenced]), if the store reports that its lease expired or was
// revoked ([*Lost]), or if it has reached too few peers for longer than a lease ([*Isolated]).
//
// The subpackages memory, postgres and etcd implement stores. Test other implementations with package
// membershiptest.
package membership
