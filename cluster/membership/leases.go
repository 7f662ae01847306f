package membership

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Member is a node of a cluster.
type Member struct {
	// ID identifies the process; it changes when the node restarts.
	ID string
	// Node is the node's name, which is unique among live members.
	Node string
	// Address is the host:port of actor traffic.
	Address string
	// Control is the host:port of its control endpoint; "" for none.
	Control string
	// Epoch increases with every join in the cluster. [Leases] assigns it, and never assigns
	// 0.
	Epoch int64
	// Draining marks a member that is about to leave and accepts no new work.
	Draining bool
	// Joined is the time of the join in UTC, by the store's clock.
	Joined time.Time
}

// Leases stores the membership of one cluster. Implementations must be safe for concurrent
// use by many processes, and return promptly when a context is done. After an error of a
// type not documented here, the change may or may not have been applied.
type Leases interface {
	// Join gives a member a lease, and returns it with Epoch and Joined set. It ignores those fields and
	// Draining in m. It fails with [*Taken] if another live member has the name or the ID. Repeating a Join
	// with a live member's ID and name renews the lease and returns the original Epoch.
	Join(ctx context.Context, m Member, lease time.Duration) (Member, error)
	// Renew extends a lease by the duration given to Join, and returns all live members in
	// epoch order. It fails with [*Lost] if the lease has expired; such a lease is never
	// revived.
	Renew(ctx context.Context, id string, lease time.Duration) ([]Member, error)
	// Members returns all live members in epoch order.
	Members(ctx context.Context) ([]Member, error)
	// Drain marks a live member as draining. It is idempotent, and fails with [*Lost] if the
	// lease has expired.
	Drain(ctx context.Context, id string) error
	// Leave releases a member's lease immediately. It is idempotent.
	Leave(ctx context.Context, id string) error
	// Watch calls changed once at the start and whenever the members may have changed. It is
	// best effort: an expiry may be reported late. The callback must not block. Watch returns
	// nil when ctx is done; after an error, the caller should watch again.
	Watch(ctx context.Context, changed func()) error
	// Close closes the store without releasing any lease. Other methods then fail with
	// [ErrClosed].
	Close() error
}

// Rejoinable is an optional interface of [Leases]. A node whose lease has ended joins again with the same ID.
// With a Rejoinable store, the node retries until it succeeds. With any other store, it stops retrying once
// Join has kept failing for one and a half lease durations while Members succeeded.
type Rejoinable interface {
	// AcceptsExpiredIDs declares that Join gives an expired ID a new lease and a new Epoch.
	// It is never called.
	AcceptsExpiredIDs()
}

// ErrClosed is returned by a closed store.
var ErrClosed = errors.New("the membership store is closed")

// Taken means that a live member already has the requested name or ID.
type Taken struct {
	// Node is the requested name.
	Node string
	// By is the ID of the conflicting member.
	By string
}

func (t *Taken) Error() string {
	return fmt.Sprintf("the cluster already has a live node %.80q with ID %.80q; stop it, choose another name, or wait for its lease to expire if it was killed", t.Node, t.By)
}

// Lost means that a lease has expired, or was released or revoked.
type Lost struct{ ID string }

func (l *Lost) Error() string {
	return fmt.Sprintf("the lease of node %.80q has expired or was revoked", l.ID)
}

// Fenced means that a member did not renew its lease in time.
type Fenced struct {
	ID string
	// Cause is the last renewal error; nil if the process was paused instead.
	Cause error
}

func (f *Fenced) Error() string {
	message := fmt.Sprintf("node %.80q did not renew its lease in time", f.ID)
	if f.Cause != nil {
		return message + ": " + f.Cause.Error()
	}
	return message
}

func (f *Fenced) Unwrap() error { return f.Cause }

// Isolated means that a member reached too few peers for longer than a lease.
type Isolated struct {
	ID string
	// Reached counts the reachable members, including this one, and Members counts all.
	Reached, Members int
}

func (i *Isolated) Error() string {
	return fmt.Sprintf("node %.80q is isolated: it reaches only %d of %d members, including itself", i.ID, i.Reached, i.Members)
}
